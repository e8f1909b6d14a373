/** The tables that the benchmarks of task assignment print. */
import { median, ratios } from '../kit/stats.ts';
import { sentBytes } from './figures.ts';
import { type Costs, PAIRS } from './ratios.ts';

export type Row = {
  readonly work: string;
  /** Rows with the same conditions share a heading. */
  readonly conditions: string;
  readonly sides: ReadonlyMap<string, readonly Costs[]>;
};

const HEAD = ['Work', 'Manager', 'Rounds', 'Time', "Managers' CPU", 'Sent'];

/** The footer of a table whose figures have up to this many rounds. */
export const footOf = (rounds: number): string =>
  (rounds > 1 ? 'Medians, with the range of the rounds. ' : '') +
  'The workers are simulated, and start no containers.\n--verbose prints every figure.';

const mostRounds = (works: readonly Row['sides'][]): number =>
  Math.max(...works.flatMap((sides) => Array.from(sides.values(), ({ length }) => length)));

const METRICS = {
  time: ({ wallMs }: Costs) => wallMs / 1000,
  "manager's CPU": ({ cpuMs }: Costs) => cpuMs / 1000,
};
const SECONDS = Object.values(METRICS);

/** Rounds a number for display, keeping at least two significant digits. */
const rounded = (value: number): string =>
  value >= 10 ? Math.round(value).toLocaleString('en') : value.toPrecision(2);

export function cell(samples: readonly number[], unit: string): string {
  const range = ` (${rounded(Math.min(...samples))} to ${rounded(Math.max(...samples))})`;
  return `${rounded(median(samples))} ${unit}${samples.length > 1 ? range : ''}`;
}

function linesOf({ work, sides }: Row): string[][] {
  const measured = Array.from(sides, ([side, rounds]) => [
    side,
    String(rounds.length),
    ...SECONDS.map((of) => cell(rounds.map(of), 's')),
    `${rounded(median(rounds.map((round) => sentBytes(round) / 1e6)))} MB`,
  ]);
  const compared = PAIRS.flatMap(([over, under]) => {
    const [above, below] = [sides.get(over), sides.get(under)];
    if (above === undefined || below === undefined) return [];
    const cells = SECONDS.map((of) => cell(ratios(above.map(of), below.map(of)), 'x'));
    return [[`${over} / ${under}`, '', ...cells]];
  });
  return [...measured, ...compared].map((cells, i) => [i === 0 ? `  ${work}` : '', ...cells]);
}

/** Pads a line's cells to the widths of the columns in `all`. */
export function alignerOf(
  all: readonly (readonly string[])[],
): (cells: readonly string[]) => string {
  const widthOf = (column: number): number =>
    Math.max(...all.map((cells) => cells[column]?.length ?? 0));
  return (cells) =>
    cells
      .map((text, column) => text.padEnd(widthOf(column)))
      .join('  ')
      .trimEnd();
}

export function table(rows: readonly Row[]): string {
  const aligned = alignerOf([HEAD, ...rows.flatMap(linesOf)]);
  const body = [...Map.groupBy(rows, ({ conditions }) => conditions)].flatMap(
    ([conditions, own]) => [conditions, ...own.flatMap(linesOf).map(aligned)],
  );
  const foot = footOf(mostRounds(rows.map(({ sides }) => sides)));
  return ['', aligned(HEAD), ...body, '', foot].join('\n');
}

/**
 * Formats the headline table, with a column for each side. Skein's columns also show Docker's
 * figure as a multiple of their own, and their own as a multiple of an older version's.
 */
export function headlineTable(title: string, works: ReadonlyMap<string, Row['sides']>): string {
  const names = [...new Set(works.values().flatMap((sides) => sides.keys()))];
  const lines = [[title, ...names]];
  for (const [work, sides] of works) {
    for (const [metric, of] of Object.entries(METRICS)) {
      const samples = (name: string): number[] | undefined => sides.get(name)?.map(of);
      const ratio = (over: string, under: string): number[] | undefined => {
        const [above, below] = [samples(over), samples(under)];
        return above && below && over !== under ? ratios(above, below) : undefined;
      };
      const add = (label: string, unit: string, figure: typeof samples): void => {
        const cells = names.map(figure).map((values) => (values ? cell(values, unit) : ''));
        if (cells.some(Boolean)) lines.push([label, ...cells]);
      };
      add(`${work}: ${metric}`, 's', samples);
      add('  docker / skein', 'x', (name) => ratio('docker', name));
      add('  skein / base', 'x', (name) => ratio(name, name.replace('skein', 'base')));
    }
  }
  return ['', ...lines.map(alignerOf(lines)), '', footOf(mostRounds([...works.values()]))].join(
    '\n',
  );
}
