/**
 * A node's *unfitness* is the set of problems that would make it a poor leader. Each problem is one
 * bit, and a worse problem has a higher bit. So the node with the lower number is the *fitter* one,
 * and a problem that two nodes share does not decide between them. The bits are part of the
 * protocol.
 */
export const UNFIT_CAUSES = {
  slowDisk: { bit: 1, text: "has a slow disk" },
  slowLink: { bit: 2, text: "has a slow link" },
  remoteStore: { bit: 4, text: "cannot use the remote storage" },
  corruption: { bit: 8, text: "has a corrupt or deleted file" },
  keyIndex: { bit: 16, text: "has not indexed all keys" },
  source: { bit: 32, text: "cannot read a log on which this one depends" },
  staleState: { bit: 64, text: "has not kept the state of its program up to date" },
  lowDisk: { bit: 128, text: "has a nearly full disk" },
  stopping: { bit: 256, text: "is stopping" },
} as const;

export type UnfitCause = keyof typeof UNFIT_CAUSES;

/** The unfitness of a node that has no problem. */
export const FIT = 0;

export function hasCause(unfitness: number, cause: UnfitCause): boolean {
  return (unfitness & UNFIT_CAUSES[cause].bit) !== 0;
}

/**
 * Adds the bit for low disk space to an unfitness. The core tracks disk space separately from the
 * other problems, because low space also limits replication.
 */
export function withLowDisk(unfitness: number, isLow: boolean): number {
  return isLow ? unfitness | UNFIT_CAUSES.lowDisk.bit : unfitness;
}

/**
 * Whether a leader may transfer its leadership to a follower. The follower's problems (`unfitness`)
 * must be no worse than the leader's (`ofLeader`), and less severe than a nearly full disk.
 */
export function mayTakeOver(unfitness: number, ofLeader: number): boolean {
  return unfitness <= ofLeader && unfitness < UNFIT_CAUSES.lowDisk.bit;
}

/** Describes a node's worst problem, in words that follow its name, such as "has a slow disk". */
export function unfitnessText(unfitness: number): string {
  const worst = Object.values(UNFIT_CAUSES).findLast(({ bit }) => (unfitness & bit) !== 0);
  return worst?.text ?? "is not fit to lead";
}
