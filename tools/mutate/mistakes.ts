/** The mistakes that can be planted in a source file. */
import { readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { type Expression, parseSync, type Span, Visitor } from 'oxc-parser';
import type { LineRange } from '../test-runner/changed-paths.ts';

export type Mistake = {
  readonly line: number;
  readonly diff: string;
  /** The whole file with the mistake. */
  readonly code: () => string;
  /** What the probes of `hook.ts` record in a test that executes the place, and in one that the mistake can affect. */
  readonly records: { readonly reached: string; readonly affected: string };
};

/** `probed` is the file's code with a probe around each expression that has a mistake. */
type Mutations = { readonly mistakes: readonly Mistake[]; readonly probed: string };

const OPERATORS = { '<': '<=', '<=': '<', '>': '>=', '>=': '>', '+': '-', '-': '+' };
const METHODS = { some: 'every', every: 'some', min: 'max', max: 'min' };
const SWAPS = new Map(Object.entries({ ...OPERATORS, ...METHODS }));
const REMOVABLE = new Set(['filter', 'slice', 'toSorted', 'toReversed']);

export function mistakesIn(file: string, ranges: readonly LineRange[]): Mutations {
  const source = readFileSync(file, 'utf8');
  // This leaves all other code at its position.
  const code = stripTypeScriptTypes(source);
  const mistakes: Mistake[] = [];
  const sites = new Map<Expression, string>();
  function add(site: Expression, text: string, { start, end }: Span = site): void {
    const above = source.slice(0, start).split('\n');
    const line = above.length;
    if (!ranges.some(([first, last]) => first <= line && line <= last)) return;
    const [old, [rest]] = [source.slice(start, end), source.slice(end).split('\n', 1)];
    const show = (part: string) => `${above.at(-1)}${part}${rest}`.replaceAll(/\s+/g, ' ').trim();
    const reached = sites.getOrInsert(site, `${file} ${sites.size}`);
    // A forced condition is still evaluated, so nothing changes in a test where it has that value anyway.
    const isForced = text === 'true' || text === 'false';
    const planted = isForced ? `(${code.slice(start, end)}, ${text})` : text;
    mistakes.push({
      line,
      diff: `  - ${show(old)}\n  + ${show(text)}`,
      code: () => code.slice(0, start) + planted + code.slice(end),
      records: { reached, affected: isForced ? `${reached} not ${text}` : reached },
    });
  }
  function force(condition: Expression, ...values: boolean[]): void {
    if (!sites.has(condition)) for (const value of values) add(condition, String(value));
  }
  // The operands of `&&` and `||` get mistakes of their own.
  const branch = ({ test }: { test: Expression }): void =>
    test.type === 'LogicalExpression' ? force(test, false) : force(test, true, false);
  new Visitor({
    IfStatement: branch,
    ConditionalExpression: branch,
    LogicalExpression(node) {
      if (node.operator === '??') add(node, '', { start: node.left.end, end: node.end });
      else for (const side of [node.left, node.right]) force(side, node.operator === '&&');
    },
    BinaryExpression(node) {
      const other = SWAPS.get(node.operator);
      if (other) add(node, ` ${other} `, { start: node.left.end, end: node.right.start });
      else if (node.operator.endsWith('==')) force(node, true, false);
    },
    Literal: (node) => typeof node.value === 'boolean' && force(node, !node.value),
    ExpressionStatement({ expression }) {
      if (!code.startsWith('super(', expression.start)) add(expression, 'undefined');
    },
    CallExpression(node) {
      const callee = code.slice(node.start, node.callee.end);
      // A probe inside an optional chain would end the chain.
      const [, name = ''] = callee.includes('?.') ? [] : (/\.(\w+)$/.exec(callee) ?? []);
      const [start, other] = [node.callee.end - name.length, SWAPS.get(name)];
      if (other) add(node, other, { start, end: node.callee.end });
      if (REMOVABLE.has(name)) add(node, '', { start: start - 1, end: node.end });
    },
  }).visit(parseSync(file, code, { lang: 'js', sourceType: 'module' }).program);
  const parts = code.split('');
  for (const [{ start, end }, id] of [...sites].toSorted(([a], [b]) => a.end - b.end)) {
    parts[start] = ` __probe(${JSON.stringify(id)})((${parts[start]}`;
    parts[end - 1] += '))';
  }
  return { mistakes, probed: parts.join('') };
}
