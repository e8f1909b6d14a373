/** Builds the table of all goals, with each one's measurement and whether it is met. */
import type { GoalRow } from './bench.ts';
import { goalText, isKept, type FigureLine } from './lines.ts';
import { inUnit, short } from './stats.ts';

export type Judged = {
  readonly row: GoalRow;
  readonly result: 'met' | 'missed' | 'not measured';
  /** The decisive figure, formatted for the table. */
  readonly measured: string;
};

/** Compares a goal with the figures that it selects. */
export function judge(row: GoalRow, figures: readonly FigureLine[]): Judged {
  const about = valuesOf(row, figures);
  if (about.length < (row.figures ?? 1)) return { row, result: 'not measured', measured: '' };
  const values = about.map(({ value }) => value);
  const [least, greatest] = [Math.min(...values), Math.max(...values)];
  if (row.judge === 'spread') {
    const range = `${short(least)} to ${short(greatest)} ${row.unit}, ${about.length} sizes`;
    return judged(row, greatest / least, `${short(greatest / least)} x (${range})`);
  }
  const worst = 'atLeast' in row.goal ? least : greatest;
  const where = about.find(({ value }) => value === worst)?.scenario;
  const of = about.length === 1 ? '' : `, worst of ${about.length}: ${where}`;
  return judged(row, worst, `${inUnit(worst, row.unit)} ${row.unit}${of}`);
}

type Value = { readonly scenario: string; readonly value: number };

function valuesOf(row: GoalRow, figures: readonly FigureLine[]): Value[] {
  const about = figures.filter(
    (line) =>
      line.bench === row.bench &&
      row.scenario.test(line.scenario) &&
      line.unit === row.unit &&
      Number.isFinite(line.median) &&
      (row.side === undefined || line.side === row.side),
  );
  return about.flatMap(({ scenario, metric, median }) => {
    if (metric !== row.metric) return [];
    if (row.plus === undefined) return [{ scenario, value: median }];
    const other = about.find((line) => line.scenario === scenario && line.metric === row.plus);
    return other === undefined ? [] : [{ scenario, value: median + other.median }];
  });
}

function judged(row: GoalRow, value: number, measured: string): Judged {
  return { row, result: isKept(row.goal, value) ? 'met' : 'missed', measured };
}

/** Formats the judged goals as the lines of a Markdown table. */
export function goalTable(all: readonly Judged[]): string[] {
  const rows = all.map(({ row, result, measured }) => [
    row.work,
    `${goalText(row.goal, short)} ${row.judge === 'spread' ? 'x' : row.unit}`,
    measured,
    result === 'missed' ? '**missed**' : result,
    `\`npm run bench -- ${row.command}\``,
  ]);
  const columns = ['work', 'goal', 'measured', '', 'measured by'];
  return [columns, columns.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`);
}
