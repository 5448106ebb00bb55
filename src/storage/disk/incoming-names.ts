/**
 * The steps of a directory in `logs` that receives the files of a restored or copied log. The step
 * is part of its name, so that a rename changes it atomically.
 */
export type IncomingStep = "receiving" | "completing" | "staged";

/** The ending of a file that has not arrived completely. */
export const PART_SUFFIX = ".part";

const NAME = /^([0-9a-f]{32})\.(receiving|completing|staged)$/;

export function incomingName(key: string, step: IncomingStep): string {
  return `${key}.${step}`;
}

/** Returns undefined if this is not the name of such a directory. */
export function parseIncomingName(
  name: string,
): { readonly key: string; readonly step: IncomingStep } | undefined {
  const [, key, step] = NAME.exec(name) ?? [];
  return key === undefined ? undefined : { key, step: step as IncomingStep };
}
