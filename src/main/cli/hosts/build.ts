/** A build of Skein, as its `--version` describes it. */

export type Build = {
  readonly number: string;
  /** The number, with the commit if the build names one. */
  readonly version: string;
  /** Builds of one generation can start on each other's state directories. */
  readonly generation: number;
  readonly committedAt: string | undefined;
};

/** Undefined for another program's output. */
export function buildOf(line: string): Build | undefined {
  const number = /^skein\/(\d+\.\d+\.\d+[\w.-]*)(?: |$)/.exec(line)?.[1];
  if (number === undefined) return undefined;
  const state = / state-(\d+)/.exec(line)?.[1];
  const [, commit, committedAt] = / commit-([\w.-]+) ([\dT:-]+Z)/.exec(line) ?? [];
  const version = commit === undefined ? number : `${number}+${commit}`;
  return { number, version, generation: Number(state ?? 1), committedAt };
}

/** A pre-release sorts before its release. */
const sortKey = (number: string): string =>
  `${number.replaceAll(/\d+/g, (digits) => digits.padStart(10, '0'))}~`;

export const isOlderNumber = (a: string, b: string): boolean => sortKey(a) < sortKey(b);

/** False if the order is unknown. */
export function isOlder(a: Build, b: Build): boolean {
  if (a.number !== b.number) return isOlderNumber(a.number, b.number);
  return a.committedAt !== undefined && a.committedAt < (b.committedAt ?? '');
}
