/** Separates a difference between two versions from the noise of their rounds. */

/** Student's t for a 98 % interval, from 2 rounds on. Further rounds use the last value, which errs on the wide side. */
const STUDENT = [31.82, 6.97, 4.54, 3.75, 3.37, 3.14, 3, 2.9, 2.82, 2.76, 2.72, 2.68, 2.65, 2.62];
/** A smaller ratio is not reported as a change, however consistent it is. */
const NEGLIGIBLE = 1.05;
/** The verdict "not slower" needs the confidence interval to end at or below this ratio. */
const TOLERATED = 1.1;

export type Estimate = { readonly ratio: number; readonly low: number; readonly high: number };
export type Verdict = 'SLOWER' | 'faster' | 'not slower' | 'unclear';

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

/** The geometric mean of the rounds' ratios, and its confidence interval. */
export function estimate(ratios: readonly number[]): Estimate {
  const rounds = ratios.length;
  const logs = ratios.map((ratio) => Math.log(ratio));
  const mean = sum(logs) / rounds;
  const variance = sum(logs.map((log) => (log - mean) ** 2)) / (rounds - 1);
  const t = STUDENT[Math.min(rounds - 2, STUDENT.length - 1)];
  const margin = t === undefined ? Infinity : t * Math.sqrt(variance / rounds);
  return { ratio: Math.exp(mean), low: Math.exp(mean - margin), high: Math.exp(mean + margin) };
}

export function verdictOf({ ratio, low, high }: Estimate): Verdict {
  if (low > 1 && ratio > NEGLIGIBLE) return 'SLOWER';
  if (high < 1 && ratio < 1 / NEGLIGIBLE) return 'faster';
  return high <= TOLERATED ? 'not slower' : 'unclear';
}

export type Finding = Estimate & { readonly name: string };

/** A line for each finding, and the conclusion. */
export function summary(findings: readonly Finding[]): string[] {
  const lines = findings.map((finding) => {
    const { name, ratio, low, high } = finding;
    const range = high === Infinity ? 'one round' : `${low.toFixed(2)} to ${high.toFixed(2)}`;
    return `  ${name.padEnd(16)}${`${ratio.toFixed(2)} (${range})`.padEnd(22)} ${verdictOf(finding)}`;
  });
  const names = (verdict: Verdict): string =>
    findings.flatMap((finding) => (verdictOf(finding) === verdict ? finding.name : [])).join(', ');
  const slower = names('SLOWER');
  const unclear = names('unclear');
  if (slower !== '') lines.push(`Slower: ${slower}.`);
  if (unclear !== '')
    lines.push(`Too noisy to judge: ${unclear}. Use more --rounds or a quieter machine.`);
  if (slower === '' && unclear === '') lines.push('Nothing has become slower.');
  return lines;
}
