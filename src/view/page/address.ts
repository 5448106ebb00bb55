import { DEFAULT_RUN, parseSkip, type RunOptions, skipText } from "../../sim/options.ts";
import { SANDBOX_VERBS, type SandboxAction, type Scenario, VARIANTS } from "../../sim/scenario.ts";

/** What the page shows, as the part of its address after `#` says it. */
export type Shown =
  | {
      readonly source: "sandbox";
      readonly scenario: Scenario;
      /** Absent: the page begins with the first election, and plays. */
      readonly atMs: number | undefined;
      readonly lesson: string | undefined;
    }
  /** A seed of `balsa sim run`, with its faults. */
  | {
      readonly source: "run";
      readonly options: RunOptions;
      readonly atMs: number | undefined;
      /** The text of the banner. Absent: the first violation that the checkers find. */
      readonly rule?: string | undefined;
      /** The entry that is selected. Absent: that of the first violation. */
      readonly entry?: { readonly node: string; readonly index: number } | undefined;
    }
  /** Running nodes, or a file, from the server that serves the page. */
  | { readonly source: "live" | "recording"; readonly atMs: number | undefined };

export function parseAddress(hash: string): Shown {
  const fields = new URLSearchParams(hash.replace(/^#/, ""));
  const number = (name: string): number | undefined => {
    const text = fields.get(name);
    return text === null || !/^\d{1,15}(\.\d+)?$/.test(text) ? undefined : Number(text);
  };
  const atMs = number("at");
  if (fields.has("live")) return { source: "live", atMs };
  if (fields.has("recording")) return { source: "recording", atMs };
  const seed = number("seed") ?? 1;
  if (fields.has("run")) {
    const options = {
      seed,
      nodes: number("nodes") ?? DEFAULT_RUN.nodes,
      faultsMs: number("duration") ?? DEFAULT_RUN.faultsMs,
      faults: fields.get("faults") ?? DEFAULT_RUN.faults,
      skip: parseSkip(fields.get("skip") ?? ""),
    };
    const [, node, index] = /^(.+)\.(\d{1,15})$/.exec(fields.get("entry") ?? "") ?? [];
    const entry = node === undefined ? undefined : { node, index: Number(index) };
    return { source: "run", options, atMs, rule: fields.get("rule") ?? undefined, entry };
  }
  const nodes = number("nodes") === 5 ? 5 : 3;
  const actions = (fields.get("do") ?? "").split(",").flatMap(parseAction);
  const lesson = fields.get("lesson") ?? undefined;
  const variant = VARIANTS.find((known) => known === fields.get("variant"));
  return { source: "sandbox", scenario: { seed, nodes, actions, variant }, atMs, lesson };
}

/** `5000.kill.n3`, `5100.cut.n1.n2`, `5200.append`; what is none of these is left out. */
function parseAction(text: string): readonly SandboxAction[] {
  const [time = "", name, node, to] = text.split(".");
  const verb = SANDBOX_VERBS.find((known) => known === name);
  if (verb === undefined || !/^\d{1,9}$/.test(time)) return [];
  return [{ atMs: Number(time), verb, node, to }];
}

/** The address of what is shown, to be shared: it never has a token. */
export function addressOf(shown: Shown, atMs: number | undefined): string {
  const fields: string[] = [];
  if (shown.source === "run") {
    const { seed, nodes, faultsMs, faults, skip } = shown.options;
    fields.push("run", `seed=${seed}`, `nodes=${nodes}`, `faults=${faults}`);
    fields.push(`duration=${faultsMs}`);
    if (skip.length > 0) fields.push(`skip=${skipText(skip)}`);
    if (shown.entry !== undefined) fields.push(`entry=${shown.entry.node}.${shown.entry.index}`);
    if (shown.rule !== undefined) fields.push(`rule=${encodeURIComponent(shown.rule)}`);
  } else if (shown.source === "sandbox") {
    const { seed, nodes, actions, variant } = shown.scenario;
    if (shown.lesson !== undefined) fields.push(`lesson=${shown.lesson}`);
    fields.push(`seed=${seed}`);
    if (nodes !== 3) fields.push(`nodes=${nodes}`);
    if (variant !== undefined) fields.push(`variant=${variant}`);
    if (actions.length > 0) fields.push(`do=${actions.map(actionText).join()}`);
  } else fields.push(shown.source);
  if (atMs !== undefined) fields.push(`at=${Math.ceil(atMs)}`);
  return `#${fields.join("&")}`;
}

function actionText({ atMs, verb, node, to }: SandboxAction): string {
  return [atMs, verb, node, to].filter((part) => part !== undefined).join(".");
}
