import { createHash } from "node:crypto";

const digest = (key, value) => createHash("sha1").update(`${key} `).update(value).digest("hex");

/** Knows what one log must hold, from nothing but what its clients have sent and heard. */
export class Oracle {
  acknowledged = 0;
  /** A client has asked to delete the records before this offset. */
  trimmedTo = 0;
  compacts;
  sent = new Set();
  promised = [];

  constructor(compacts) {
    this.compacts = compacts;
  }

  /** Appends a record, whose value must be unique. */
  async append(producer, key, value) {
    const hash = digest(key, value);
    this.sent.add(hash);
    const { offset } = await producer.append({ key, value });
    this.promised.push({ offset, key, hash });
    this.acknowledged++;
  }

  /** Returns what is wrong with a node's copy of the log. */
  faultsOf(records) {
    const hashes = new Map(records.map(({ offset, key, value }) => [offset, digest(key, value)]));
    const newest = new Map(records.map(({ offset, key }) => [String(key), offset]));
    const faults = [];

    for (const { offset, key, hash } of this.promised) {
      const mayBeGone = offset < this.trimmedTo || (this.compacts && newest.get(key) > offset);
      const isKept = hashes.has(offset) ? hashes.get(offset) === hash : mayBeGone;
      if (!isKept) faults.push(`the acknowledged record ${offset} is lost`);
    }

    const seen = new Set();
    for (const [offset, hash] of hashes) {
      if (!this.sent.has(hash)) faults.push(`nobody sent the record ${offset}`);
      if (seen.has(hash)) faults.push(`the record ${offset} is a duplicate`);
      seen.add(hash);
    }
    return faults;
  }
}
