import type { Admin } from "../../../client/admin/admin.ts";
import type { LogSettings } from "../../../common/log-settings.ts";
import { LogError } from "../../../common/errors.ts";
import { randomInteger } from "../../../common/platform.ts";
import { drawShortSegments } from "../options.ts";
import type { ClientEvent } from "../rare-states/list.ts";
import { Program, type Run } from "./program.ts";

const PAUSE_MS_MAX = 6000;

/** Trims the log, takes snapshots, rolls segments and changes settings. */
export class Operator extends Program {
  protected async main({ client, host }: Run): Promise<void> {
    const { operations } = this;
    for (;;) {
      await host.sleep(randomInteger(this.random, 200, PAUSE_MS_MAX));
      if (operations.stopped) return;
      try {
        operations.report(await this.#command(client.admin));
      } catch (thrown) {
        const { code, outcome } = LogError.from(thrown);
        operations.report(outcome === "unknown" ? "operator.unknown" : "operator.refused");
        if (code === "CLUSTER_MISMATCH") throw thrown;
      }
    }
  }

  /** Runs a random admin command, and resolves with the event to report. */
  async #command(admin: Admin): Promise<ClientEvent> {
    const draw = this.random.next();
    if (draw < 0.25) return admin.trim(this.#drawTrim()).then(() => "operator.trimmed");
    if (draw < 0.5) return admin.triggerSnapshot().then(() => "operator.snapshot");
    if (draw < 0.7) return admin.roll().then(() => "operator.rolled");
    return admin
      .changeSettings(this.#drawSettings(), { confirmDeletion: true })
      .then(() => "operator.settings");
  }

  /**
   * Draws the offset of a trim. It is usually in the first half of the log, and sometimes anywhere
   * up to its end.
   */
  #drawTrim(): number {
    const { acknowledgedEnd, nowMs, trims } = this.operations;
    const all = this.random.next() < 0.1;
    const most = all ? acknowledgedEnd + 20 : Math.floor(acknowledgedEnd / 2);
    const beforeOffset = Math.min(randomInteger(this.random, 0, most), acknowledgedEnd);
    trims.push({ invokedMs: nowMs, beforeOffset });
    return beforeOffset;
  }

  #drawSettings(): Partial<LogSettings> {
    const { random } = this;
    const { keyIndex, keys, segmentBytes, settings } = this.operations.simulation.options;
    if (settings?.segmentRecords !== undefined && random.next() < 0.5) {
      return drawShortSegments(random);
    }

    const draw = random.next();
    if (draw < 0.3) return { segmentBytes: segmentBytes << randomInteger(random, 0, 2) };
    if (draw < 0.6) return { retentionBytes: segmentBytes * randomInteger(random, 1, 8) };
    if (draw < 0.75) return { snapshotMaxRecordBytes: 1024 * randomInteger(random, 1, 8) };
    if (keys === undefined || keyIndex !== undefined) {
      return { retentionMs: randomInteger(random, 1500, 8000) };
    }
    const cleanupPolicy = random.next() < 0.5 ? "compact,delete" : "compact";
    if (cleanupPolicy === "compact,delete") return { cleanupPolicy };
    return { cleanupPolicy, retentionBytes: null, retentionMs: null };
  }
}
