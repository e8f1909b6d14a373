/** `--format`: a table, JSON, or a template of Go's as Docker's users write it, with or without `table` before it. */
import { growing, separators } from '../../../shared/template/budget.ts';
import { fault, TemplateError } from '../../../shared/template/error.ts';
import { Template } from '../../../shared/template/template.ts';
import {
  integerOf,
  isList,
  isMap,
  type TemplateFunction,
  type TemplateRecord,
  type TemplateValue,
  textOf,
} from '../../../shared/template/values.ts';
import { SyntaxProblem } from '../../../shared/spec/syntax/problem.ts';
import { tableOf } from './table.ts';

export type Format =
  | { readonly kind: 'table' | 'json' }
  | { readonly kind: 'template'; readonly template: Template; readonly isTable: boolean };

/** @throws SyntaxProblem for what is no format, or a template with a mistake */
export function formatOf(text: string): Format {
  if (text === 'table' || text === 'json') return { kind: text };
  const [, table, rest = ''] = /^(table\s+)?(.*)$/s.exec(text) ?? [];
  if (!rest.includes('{{')) {
    throw new SyntaxProblem(
      `"${text}" is not a format; use table, json or a template such as "{{.ID}}"`,
    );
  }
  const source = rest.replaceAll(String.raw`\t`, '\t').replaceAll(String.raw`\n`, '\n');
  try {
    const template = new Template(source, { functions: FUNCTIONS });
    return { kind: 'template', template, isTable: table !== undefined };
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw new SyntaxProblem(error.message, { cause: error });
  }
}

const OUTPUT_BASE = 64 * 2 ** 20;
const OUTPUT_PER_RECORD = 1024;
const COLUMNS_MAX = 100;

/** As in Go's `strings.Title`, a word starts after white space, or after ASCII other than letters, digits and `_`. */
const WORD_START = /(?<=^|[[\p{ASCII}--\w]\p{White_Space}])\p{Lowercase}/gv;

/** A line for each record; as a table, tabs make columns, and `titles` stand over them. */
export function expanded(
  { template, isTable }: Extract<Format, { readonly kind: 'template' }>,
  records: readonly TemplateRecord[],
  titles: TemplateValue,
): string {
  const most = OUTPUT_BASE + records.length * OUTPUT_PER_RECORD;
  let length = 0;
  const lines = records.map((record) => {
    const line = template.expand(record);
    length += line.length;
    if (length > most) throw fault('the list expands to more than 64 MiB plus 1 KiB per row');
    return line;
  });
  if (!isTable) return lines.map((line) => `${line}\n`).join('');
  const heads = template.expand(titles).split('\t');
  if (heads.length > COLUMNS_MAX) throw fault(`a table can have at most ${COLUMNS_MAX} columns`);
  const shape = heads.map((title, at) => ({
    title,
    cell: (cells: readonly string[]) => cells[at] ?? '',
  }));
  return tableOf(
    lines.map((line) => line.split('\t', heads.length)),
    shape,
    undefined,
  );
}

/** What is empty is left out of records, as Docker's clients leave it out. */
function plain(value: TemplateValue): unknown {
  if (isMap(value)) return Object.fromEntries([...value].map(([key, item]) => [key, plain(item)]));
  if (isList(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.entries(value).filter(([, item]) => !isEmpty(item));
  return Object.fromEntries(fields.map(([key, item]) => [key, plain(item)]));
}

const isEmpty = (value: TemplateValue): boolean =>
  value === null ||
  value === undefined ||
  value === '' ||
  typeof value === 'function' ||
  (isList(value) && value.length === 0);

const spaces = (count: TemplateValue): number => Math.max(0, integerOf(count, 'pad'));

const FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  json: (value) => JSON.stringify(plain(value)) ?? 'null',
  join: growing(
    (items, separator) => {
      if (!isList(items)) throw fault('join takes a list and a separator');
      return items.map((item) => textOf(item, 'join')).join(textOf(separator, 'join'));
    },
    (items, separator) => separators(isList(items) ? items.length : 0, separator),
  ),
  split: (text, separator) => textOf(text, 'split').split(textOf(separator, 'split')),
  lower: (text) => textOf(text, 'lower').toLowerCase(),
  upper: (text) => textOf(text, 'upper').toUpperCase(),
  title: (text) => textOf(text, 'title').replaceAll(WORD_START, (char) => char.toUpperCase()),
  pad: growing(
    (text, before, after) =>
      text === ''
        ? ''
        : ' '.repeat(spaces(before)) + textOf(text, 'pad') + ' '.repeat(spaces(after)),
    (text, before, after) => (text === '' ? 0 : spaces(before) + spaces(after)),
  ),
  truncate: (text, length) => textOf(text, 'truncate').slice(0, integerOf(length, 'truncate')),
};
