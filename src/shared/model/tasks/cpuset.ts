/** Sets of CPUs as Linux writes them: `0-3,8`. */

/** The highest number that Docker Engine accepts. */
const CPU_MAX = 8191;
const LENGTH_MAX = 1000;

const rangesOf = (text: string): readonly (readonly [first: number, last: number])[] =>
  text.split(',').map((range) => {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(range) ?? [];
    return [Number(first), Number(last)];
  });

export function cpusetProblem(text: string): string | undefined {
  if (text.length > LENGTH_MAX) return `a set of CPUs is limited to ${LENGTH_MAX} characters`;
  return rangesOf(text).every(([first, last]) => first <= last && last <= CPU_MAX)
    ? undefined
    : `"${text}" is not a set of CPUs; use numbers up to ${CPU_MAX} and ranges, such as 0-3,8`;
}

/** @param available as the kernel prints it, with adjacent ranges merged */
export function hasCpus(available: string, wanted: string): boolean {
  const ranges = rangesOf(available);
  return rangesOf(wanted).every(([first, last]) =>
    ranges.some(([from, to]) => from <= first && last <= to),
  );
}
