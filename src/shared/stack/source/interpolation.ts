/** Variables in the values of a file, as the Compose Specification has them: `${HOST:-localhost}`. */
import { SyntaxProblem } from '../../spec/syntax/problem.ts';
import type { Problem, Text, Tree } from './tree.ts';

export type Variables = {
  readonly valueOf: (name: string) => string | undefined;
  /**
   * What stands for a variable that is not set and has no default.
   *
   * @throws SyntaxProblem where that is an error
   */
  readonly missing: (name: string) => string;
  /** How to set a variable that `${NAME:?}` misses. */
  readonly hintFor?: (name: string) => string | undefined;
  /** Called for a variable that is not set and whose default is empty, as in `${NAME:-}`. */
  readonly onOmitted?: (name: string) => void;
  /** Called for a variable that decides a text: by its value, or by the `fallback` that replaces it. */
  readonly onUse?: (name: string, fallback?: string) => void;
  /**
   * Compose's files also have `$NAME`, and `$$` for a dollar sign. Without them only `${` begins a variable,
   * `$${` is that text itself, and every other dollar sign stays.
   */
  readonly hasShortForm: boolean;
};

const SHORT = /\$(?:(?<dollar>\$)|(?<name>[A-Za-z_]\w*)|(?=\{))/y;
const BRACES_ONLY = /\$(?:(?<dollar>\$)(?=\{)|(?=\{))/y;

/** `${NAME}`, or with `other`, which applies when it is not set (`-`, `?`), is set (`+`) or, with a colon, is empty. */
export type Reference = {
  readonly name: string;
  readonly colon: string;
  readonly sign: string;
  readonly other: string;
};

/** The literal pieces of a text, and its variables. @throws SyntaxProblem for what is no variable */
export function* partsOf(text: string, hasShortForm: boolean): Iterable<string | Reference> {
  const pattern = hasShortForm ? SHORT : BRACES_ONLY;
  let at = 0;
  for (let dollar = text.indexOf('$'); dollar !== -1; dollar = text.indexOf('$', at)) {
    yield text.slice(at, dollar);
    pattern.lastIndex = dollar;
    const match = pattern.exec(text);
    at = dollar + (match?.[0].length ?? 1);
    if (match === null || match.groups?.['dollar'] !== undefined) yield '$';
    else if (match.groups?.['name'] !== undefined) yield referenceOf(match.groups['name']);
    else {
      at = closingBrace(text, dollar) + 1;
      yield referenceOf(text.slice(dollar + 2, at - 1));
    }
  }
  yield text.slice(at);
}

/** @throws SyntaxProblem for what is no variable, and for a required one that is not set */
export function interpolated(text: string, variables: Variables): string {
  let result = '';
  for (const part of partsOf(text, variables.hasShortForm))
    result += typeof part === 'string' ? part : valueOf(part, variables);
  return result;
}

/** These do not quote the text, which may be part of a password. */
const NOT_VARIABLE =
  '"${" does not begin a valid variable; use ${NAME}, or $${ for the literal text';
const NOT_CLOSED = '"${" has no closing brace; use $${ for the literal text';

const DEPTH_MAX = 50;

/**
 * The end of the variable that begins at `start`. Pairs of braces in a default belong to it: `${A:-{}}`. If a brace
 * has no partner, the last closing brace ends the variable, as in Compose.
 */
function closingBrace(text: string, start: number): number {
  let depth = 0;
  for (let at = start; at < text.length; at += 1) {
    if (text[at] === '{') {
      depth += 1;
      if (depth > DEPTH_MAX) {
        throw new SyntaxProblem(`variables are nested deeper than the limit of ${DEPTH_MAX}`);
      }
    } else if (text[at] === '}') {
      depth -= 1;
      if (depth === 0) return at;
    }
  }
  const last = text.lastIndexOf('}');
  if (last > start) return last;
  throw new SyntaxProblem(NOT_CLOSED);
}

function referenceOf(inside: string): Reference {
  const match = /^(?<name>[A-Za-z_]\w*)(?:(?<colon>:?)(?<sign>[-?+])(?<other>[^]*))?$/.exec(inside);
  if (match === null) throw new SyntaxProblem(NOT_VARIABLE);
  const { name = '', colon = '', sign = '', other = '' } = match.groups ?? {};
  return { name, colon, sign, other };
}

function valueOf({ name, colon, sign, other }: Reference, variables: Variables): string {
  const value = variables.valueOf(name);
  // An empty value, or the default itself, is not missed later.
  if (value && (sign !== '-' || value !== other)) variables.onUse?.(name);
  if (value === undefined && (sign !== '-' || other === '')) variables.onUse?.(name, '');
  if (sign === '') return value ?? variables.missing(name);
  const isThere = value !== undefined && (colon === '' || value !== '');
  if (value === undefined && (sign === '+' || other === '')) variables.onOmitted?.(name);
  if (sign === '+') return isThere ? interpolated(other, variables) : '';
  if (isThere) return value;
  if (sign === '-') {
    const fallback = interpolated(other, variables);
    if (other !== '') variables.onUse?.(name, fallback);
    return fallback;
  }
  const why = interpolated(other, variables);
  const problem = `the variable ${name} is required${why === '' ? '' : `: ${why}`}`;
  const hint = value === undefined ? variables.hintFor?.(name) : undefined;
  throw new SyntaxProblem(hint === undefined ? problem : `${problem}; ${hint}`);
}

export type Treatment = {
  /** Texts that stay as they are. */
  readonly kept: ReadonlySet<Tree>;
  /** What becomes of a text that is wrong; without an answer it is an error where a shape reads it. */
  readonly otherwise?: (text: Text, problem: string) => Tree | undefined;
};

/** The tree with variables in its values; keys stay. */
export function withVariables(
  tree: Tree,
  variables: Variables | ((text: Text) => Variables),
  treatment: Treatment,
): Tree {
  const { kept, otherwise } = treatment;
  const inside = (value: Tree): Tree => withVariables(value, variables, treatment);
  if (kept.has(tree) || tree.kind === 'nothing' || tree.kind === 'wrong') return tree;
  if (tree.kind === 'list') return { ...tree, items: tree.items.map(inside) };
  if (tree.kind === 'entries') {
    const entries = [...tree.entries].map(
      ([key, entry]) => [key, { ...entry, value: inside(entry.value) }] as const,
    );
    return { ...tree, entries: new Map(entries) };
  }
  if (!tree.text.includes('$')) return tree;
  try {
    const here = typeof variables === 'function' ? variables(tree) : variables;
    return { ...tree, text: interpolated(tree.text, here), written: tree.text };
  } catch (error) {
    if (!(error instanceof SyntaxProblem)) throw error;
    const { place } = tree;
    return otherwise?.(tree, error.message) ?? { kind: 'wrong', place, problem: error.message };
  }
}

/**
 * Where only braces begin a variable: the texts that may have been meant to hold one all the same.
 *
 * @param isSet whether there is such a variable; `pa$word` is no mistake
 */
export function shortFormsIn(
  tree: Tree,
  kept: ReadonlySet<Tree>,
  isSet: (name: string) => boolean,
): readonly Problem[] {
  if (kept.has(tree) || tree.kind === 'nothing' || tree.kind === 'wrong') return [];
  const inner = tree.kind === 'entries' ? [...tree.entries.values()].map(({ value }) => value) : [];
  if (tree.kind !== 'text') {
    return (tree.kind === 'list' ? tree.items : inner).flatMap((each) =>
      shortFormsIn(each, kept, isSet),
    );
  }
  return [...tree.text.matchAll(/(?<!\$)\$([A-Za-z_]\w*)/g)]
    .filter(([, name = '']) => isSet(name))
    .map(([written, name]) => ({
      ...tree.place,
      text: `${written} is not interpolated; use \${${name}} for the variable`,
    }));
}
