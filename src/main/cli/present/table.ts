/**
 * Tables: one line an object, columns in a fixed order and as wide as their widest cell. Nothing is
 * cut: on a terminal that is too narrow, columns without a word are left out, others wrap, and long texts stand
 * below their line.
 */
import { singleLine } from '../terminal/terminal-text.ts';
import { padded, piecesOf, widthOf } from './text-width.ts';

export type Column<Row> = {
  readonly title: string;
  readonly cell: (row: Row) => string;
  /** Replaces `cell` in a table, but not in a `--format` template. */
  readonly shown?: (row: Row) => string;
  /**
   * The cell may be longer than the terminal is wide. It wraps in its column, or stands below its line where
   * there is little room: so do texts that say by themselves what they are.
   */
  readonly wraps?: 'in column' | 'below';
};

const GAP = '   ';
/** A column that may be long is not made narrower than this before others give way. */
const WRAP_WIDTH_MIN = 28;
const INDENT = '    ';
/** A short id stays whole. */
const WIDTH_MIN = 12;

/** A longer cell does not widen its column: every other row would be padded to it. */
const WIDTH_MAX = 1000;

/** The text in lines of at most `width` columns, broken between words where that is possible. */
export function wrap(text: string, width: number): readonly string[] {
  const lines: string[] = [];
  let line = '';
  let used = 0;
  for (const piece of text.split(' ').flatMap((word) => piecesOf(word, width))) {
    const columns = widthOf(piece);
    if (line !== '' && used + 1 + columns > width) {
      lines.push(line);
      line = '';
    }
    [line, used] = line === '' ? [piece, columns] : [`${line} ${piece}`, used + 1 + columns];
  }
  return [...lines, line];
}

const total = (widths: readonly number[]): number =>
  widths.reduce((sum, width) => sum + width + GAP.length, -GAP.length);

/**
 * Widths at which a line fits: whichever is widest gives way. What is narrow already stays, and a terminal
 * that is too narrow for that wraps by itself.
 */
function fitted(widths: readonly number[], columns: number): readonly number[] {
  const fits = [...widths];
  for (let surplus = total(fits) - columns; surplus > 0; surplus -= 1) {
    const widest = Math.max(...fits);
    if (widest <= WIDTH_MIN) break;
    fits[fits.indexOf(widest)] = widest - 1;
  }
  return fits;
}

type Layout = {
  readonly widths: readonly number[];
  /** The column whose texts stand below their lines; -1 for none. */
  readonly below: number;
};

function layoutOf(
  natural: readonly number[],
  shape: readonly Pick<Column<never>, 'wraps'>[],
  columns: number,
): Layout {
  const surplus = total(natural) - columns;
  const long = shape.findLastIndex(({ wraps }) => wraps !== undefined);
  const width = natural[long] ?? 0;
  if (surplus <= 0 || width <= WRAP_WIDTH_MIN)
    return { widths: fitted(natural, columns), below: -1 };
  const room = width - surplus;
  if (room >= WRAP_WIDTH_MIN) return { widths: natural.with(long, room), below: -1 };
  if (shape[long]?.wraps === 'in column') {
    return { widths: fitted(natural.with(long, WRAP_WIDTH_MIN), columns), below: -1 };
  }
  const others = natural.filter((_, at) => at !== long);
  return { widths: fitted(others, columns), below: long };
}

/**
 * The whole table, with its header; `columns` is the width of the terminal, if there is one.
 *
 * @param after lines that follow a row, outside the columns
 */
export function tableOf<Row>(
  rows: readonly Row[],
  shape: readonly Column<Row>[],
  columns: number | undefined,
  after: (row: Row) => readonly string[] = () => [],
): string {
  const cells = rows.map((row) =>
    shape.map(({ cell, shown = cell }) => singleLine(shown(row)).trim()),
  );
  const titles = shape.map(({ title }) => title.toUpperCase());
  // No spread: there may be a million rows.
  const natural = titles.map((title, at) =>
    Math.min(
      WIDTH_MAX,
      cells.reduce((width, line) => Math.max(width, widthOf(line[at] ?? '')), widthOf(title)),
    ),
  );
  const isUsed = (_: unknown, at: number): boolean => cells.some((line) => line[at] !== '');
  if (columns !== undefined && total(natural) > columns && cells.length > 0) {
    const used = shape.filter(isUsed);
    if (used.length < shape.length) return tableOf(rows, used, columns, after);
  }
  const { widths, below } =
    columns === undefined ? { widths: natural, below: -1 } : layoutOf(natural, shape, columns);
  const linesOf = (row: readonly string[]): readonly string[] => {
    const parts = row
      .filter((_, at) => at !== below)
      .map((cell, at) => (columns === undefined ? [cell] : wrap(cell, widths[at] ?? WIDTH_MIN)));
    const height = Math.max(...parts.map(({ length }) => length));
    return Array.from({ length: height }, (_, line) =>
      parts
        .map((part, at) => padded(part[line] ?? '', widths[at] ?? 0))
        .join(GAP)
        .trimEnd(),
    );
  };
  const belowOf = (row: readonly string[]): readonly string[] => {
    const text = row[below] ?? '';
    if (text === '') return [];
    const width = Math.max(WIDTH_MIN, (columns ?? 0) - INDENT.length);
    return wrap(text, width).map((line) => `${INDENT}${line}`);
  };
  const body = rows.flatMap((row, at) => [
    ...linesOf(cells[at] ?? []),
    ...belowOf(cells[at] ?? []),
    ...after(row),
  ]);
  return [...linesOf(titles), ...body].map((line) => `${line}\n`).join('');
}
