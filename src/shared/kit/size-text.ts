/** Prints sizes for people. */

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'] as const;

/** Each style writes the text before the unit. */
const STYLES = {
  /** `1.5GiB`: one word, for tables that scripts split. */
  compact: (value: number) => `${Number(value.toFixed(1))}`,
  /** `1.5 GiB`, `300 MiB`. */
  spaced: (value: number) => `${Number(value.toFixed(value < 100 ? 1 : 0))} `,
  /** `9.0 GiB`, for disk space. */
  fixed: (value: number) => `${value.toFixed(1)} `,
  /** `1.465GiB`, as Docker prints it. */
  docker: (value: number) => `${Number(value.toPrecision(4))}`,
} as const;

export function sizeText(bytes: number, style: keyof typeof STYLES = 'compact'): string {
  let [value, power] = [bytes, 0];
  for (; value >= 1023.95 && power < UNITS.length - 1; power++) value /= 1024;
  return STYLES[style](value) + UNITS[power];
}
