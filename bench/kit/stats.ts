/** Statistics and number formatting for small sets of samples. */

export const sum = (values: Iterable<number>): number =>
  Iterator.from(values).reduce((all, value) => all + value, 0);

export function sorted(samples: readonly number[]): number[] {
  return samples.toSorted((a, b) => a - b);
}

/** The value below which a share (0 to 1) of the samples lies; NaN without samples. */
export function quantile(samples: readonly number[], share: number): number {
  const inOrder = sorted(samples);
  const at = Math.min(inOrder.length - 1, Math.floor(inOrder.length * share));
  return inOrder[at] ?? Number.NaN;
}

export function median(samples: readonly number[]): number {
  return quantile(samples, 0.5);
}

/** The ratio of two sides in each round. */
export function ratios(over: readonly number[], under: readonly number[]): number[] {
  if (over.length !== under.length) {
    throw new Error(`cannot compare ${over.length} rounds with ${under.length}`);
  }
  return over.map((value, round) => value / (under[round] ?? Number.NaN));
}

/** Formats a number compactly with three significant digits: `12.3M`, `850k`, `0.042`. */
export function short(value: number): string {
  if (!Number.isFinite(value)) return '-';
  const steps = [
    [1e9, 'G'],
    [1e6, 'M'],
    [1e3, 'k'],
  ] as const;
  for (const [size, letter] of steps) {
    if (Math.abs(value) >= size) return `${figures(value / size)}${letter}`;
  }
  return figures(value);
}

/** Like `short`, but writes the number out if the unit already has a prefix: `1,250` ms. */
export function inUnit(value: number, unit: string): string {
  const isWrittenOut = /^(?:[mun]s|[kKMG]i?B)\b/.test(unit) && Math.abs(value) >= 1000;
  return isWrittenOut ? Math.round(value).toLocaleString('en') : short(value);
}

function figures(value: number): string {
  const size = Math.abs(value);
  if (size >= 100 || Number.isInteger(value)) return value.toFixed(0);
  if (size >= 10) return value.toFixed(1);
  return size >= 1 ? value.toFixed(2) : value.toPrecision(2);
}
