/**
 * Shapes: what a file may say in a place. A shape reads a tree into typed values, and tells everything
 * that is wrong with it at once, each thing where it stands.
 */
import { nearest } from '../../spec/syntax/words.ts';
import { choiceSchema, type JsonSchema, keysSchema, patternSchema, SCALAR } from './json-schema.ts';
import { needsQuotes } from './syntax.ts';
import type { SourcePosition, Problem, Text, Tree } from './tree.ts';

/** What is read: the key that it stands behind, if any, and where to tell problems. */
export type Spot = {
  readonly name: string;
  readonly place: SourcePosition;
  readonly problems: Problem[];
};

export type Shape<T> = {
  /** The value; undefined when it is of another kind, which is then among the problems. */
  readonly read: (tree: Tree, spot: Spot) => T | undefined;
  /** For editors. It allows everything that `read` accepts, and may allow more. */
  readonly schema: JsonSchema;
};
export type Output<S> = S extends Shape<infer T> ? T : never;

const SHOWN_MAX = 200;

/** Errors quote this, because a variable's value may be a password (VAL2). */
export const asWritten = (tree: Text): string => tree.written ?? tree.text;

function described(tree: Exclude<Tree, { kind: 'wrong' }>): string {
  if (tree.kind === 'text') {
    const all = asWritten(tree);
    return JSON.stringify(all.length > SHOWN_MAX ? `${all.slice(0, SHOWN_MAX)}...` : all);
  }
  return { nothing: 'nothing', list: 'a list', entries: 'a mapping' }[tree.kind];
}

/** `image:nginx`, where keys with values were expected. */
export function colonHint(text: string, known?: readonly string[]): string | undefined {
  const [, key = '', value] = /^([\w.-]+):(\S.*)$/s.exec(text) ?? [];
  const isMeant = key !== '' && (known === undefined || known.includes(key));
  return isMeant ? `put a space after the colon: "${key}: ${value}"` : undefined;
}

/** Where a text was expected, `#hunter2` was probably one. */
function commentHint(tree: Tree): string | undefined {
  if (tree.kind !== 'nothing' || tree.comment === undefined) return undefined;
  return `YAML reads ${tree.comment} as a comment; ${needsQuotes(tree.comment)}`;
}

function refuse(
  { name, place, problems }: Spot,
  expected: string,
  tree: Tree,
  hint = commentHint(tree),
): undefined {
  if (tree.kind === 'wrong') {
    if (tree.problem !== undefined) problems.push({ ...tree.place, text: tree.problem });
    return;
  }
  const what = name === '' ? '' : `"${name}": `;
  const text = `${what}expected ${expected}, not ${described(tree)}`;
  problems.push({ ...place, text: hint === undefined ? text : `${text}; ${hint}` });
}

/** Where keys with values were expected. */
const refuseEntries = (spot: Spot, expected: string, tree: Tree): undefined =>
  refuse(spot, expected, tree, tree.kind === 'text' ? colonHint(asWritten(tree)) : undefined);

/** A text as it is written, with whatever `read` makes of it. */
export function written<T>(
  expected: string,
  read: (text: string) => T | undefined,
  schema = SCALAR,
): Shape<T> {
  return {
    schema,
    read: (tree, spot) => {
      const value = tree.kind === 'text' ? read(tree.text) : undefined;
      return value ?? refuse(spot, expected, tree);
    },
  };
}

/** Every text, also one that YAML would read as a number, a date or a flag. */
export const text = (expected = 'a string'): Shape<string> => written(expected, (value) => value);

export const matching = (pattern: RegExp, expected: string): Shape<string> =>
  written(expected, (value) => (pattern.test(value) ? value : undefined), patternSchema(pattern));

/** One of the words. */
export const word = <const W extends string>(...words: readonly W[]): Shape<W> =>
  written(
    words.join(', ').replace(/, ([^,]+)$/, ' or $1'),
    (value) => words.find((each) => each === value),
    choiceSchema(words),
  );

const FLAG = /^(?:true|True|TRUE|false|False|FALSE)$/;

export const flag: Shape<boolean> = written(
  'true or false',
  (value) => (FLAG.test(value) ? value.toLowerCase() === 'true' : undefined),
  choiceSchema([true, false], FLAG),
);

/** A number in digits, whichever of YAML's ways it is written in; another text, such as `64m`, stays. */
export const amount: Shape<string> = written('a number', (value) => {
  const number = /^[-+.\d]/.test(value) ? Number(value) : Number.NaN;
  return Number.isSafeInteger(number) || (/^[-+.\d]+e/i.test(value) && Number.isFinite(number))
    ? String(number)
    : value;
});

/** A list; an item that is wrong is undefined, so that the others keep their places. */
export const list = <T>(
  item: Shape<T>,
  expected = 'a list',
): Shape<readonly (T | undefined)[]> => ({
  schema: { type: ['array', 'null'], items: item.schema },
  read: (tree, spot) => {
    if (tree.kind === 'nothing') return [];
    if (tree.kind !== 'list') return refuse(spot, expected, tree);
    return tree.items.map((each) => item.read(each, { ...spot, place: each.place }));
  },
});

export type Names<T> = ReadonlyMap<string, T | undefined>;

export const isNames = <T>(value: unknown): value is Names<T> => value instanceof Map;

/** Names that the file chooses, with a value each; one whose value is wrong keeps its name. */
export const names = <T>(value: Shape<T>, expected = 'NAME: VALUE'): Shape<Names<T>> => ({
  schema: { type: ['object', 'null'], additionalProperties: value.schema },
  read: (tree, { problems, ...spot }) => {
    if (tree.kind === 'nothing') return new Map();
    if (tree.kind !== 'entries') return refuseEntries({ ...spot, problems }, expected, tree);
    return new Map(
      [...tree.entries].map(([name, entry]) => [
        name,
        value.read(entry.value, { name, place: entry.place, problems }),
      ]),
    );
  },
});

/** The value, or null where there is nothing behind the key. */
export const orNothing = <T>(value: Shape<T>): Shape<T | null> => ({
  schema: { anyOf: [value.schema, { type: 'null' }] },
  read: (tree, spot) =>
    tree.kind === 'nothing' && tree.comment === undefined ? null : value.read(tree, spot),
});

/** Where an empty value would do harm. */
export const something = <T>(value: Shape<T>, expected: string): Shape<T> => ({
  schema: { ...value.schema, not: { type: 'null' } },
  read: (tree, spot) =>
    tree.kind === 'nothing' ? refuse(spot, expected, tree) : value.read(tree, spot),
});

/**
 * An item of a list that people also write as `KEY: VALUE`, which is something else to YAML.
 *
 * @param known keys that may really stand there
 * @param meant what to write instead
 */
export const notPair = <T>(
  item: Shape<T>,
  meant: (key: string, value: string) => string,
  known: readonly string[] = [],
): Shape<T> => ({
  schema: item.schema,
  read: (tree, spot) => {
    const [[key, entry] = [], ...others] = tree.kind === 'entries' ? tree.entries : [];
    if (key === undefined || others.length > 0 || known.includes(key)) return item.read(tree, spot);
    if (entry?.value.kind !== 'text') return item.read(tree, spot);
    spot.problems.push({ ...spot.place, text: meant(key, asWritten(entry.value)) });
    return undefined;
  },
});

/**
 * Alternatives, which differ by kind; nothing is an empty list or no keys, where one of them may stand.
 * Give the result a name of its own: inside another shape TypeScript takes the missing ways for unknown.
 */
export function either<T = never, L = never, E = never>(
  forms: {
    readonly text?: Shape<T>;
    readonly list?: Shape<L>;
    readonly entries?: Shape<E>;
  },
  expected: string,
): Shape<T | L | E> {
  const nothing = forms.list ?? forms.entries;
  return {
    // If no form fits, editors show the first one's errors, and those of a mapping name the key.
    schema: {
      anyOf: [forms.entries, forms.list, forms.text].flatMap((form) => form?.schema ?? []),
    },
    read: (tree, spot) => {
      const kind = tree.kind === 'wrong' ? 'text' : tree.kind;
      const form: Shape<T | L | E> | undefined = kind === 'nothing' ? nothing : forms[kind];
      if (form !== undefined) return form.read(tree, spot);
      return (forms.entries === undefined ? refuse : refuseEntries)(spot, expected, tree);
    },
  };
}

type Parts = Readonly<Record<string, Shape<unknown>>>;
export type Keyed<P extends Parts> = Shape<{
  readonly [K in keyof P]?: Output<P[K]> | undefined;
}> & { readonly parts: P };

/** An error lists up to this many valid keys. Only a cluster file's service has more. */
const LISTED_MAX = 30;

const EXAMPLE_KEYS = 8;

export const isReserved = (key: string): boolean => /^x-skein/i.test(key);

/** A key of the file's own, which Skein does not read. */
export const isExtension = (key: string): boolean => key.startsWith('x-') && !isReserved(key);

/** Keys that the shape chooses, and extensions. */
export function keys<P extends Parts>(
  parts: P,
  needed: readonly (keyof P & string)[] = [],
): Keyed<P> {
  const read = (tree: Tree, spot: Spot): Output<Keyed<P>> | undefined => {
    if (tree.kind !== 'entries' && tree.kind !== 'nothing') {
      const some = Object.keys(parts).slice(0, EXAMPLE_KEYS).join(', ');
      return refuseEntries(spot, `keys such as ${some}, with their values`, tree);
    }
    const values: { [K in keyof P]?: Output<P[K]> } = {};
    for (const [name, { place, value }] of tree.kind === 'entries' ? tree.entries : []) {
      if (isExtension(name)) continue;
      const part = Object.hasOwn(parts, name) ? parts[name] : undefined;
      const inner = { name, place, problems: spot.problems };
      if (part === undefined) unknownKey(inner, Object.keys(parts));
      else Object.assign(values, { [name]: part.read(value, inner) });
    }
    const found = tree.kind === 'entries' ? [...tree.entries.keys()] : [];
    for (const name of needed) {
      if (found.some((key) => key === name || key.startsWith(`${name}:`))) continue;
      spot.problems.push({ ...spot.place, text: `"${name}" is missing` });
    }
    return values;
  };
  return { parts, read, schema: keysSchema(parts, needed) };
}

function unknownKey({ name, place, problems }: Spot, known: readonly string[]): void {
  const colon = colonHint(name, known);
  if (colon !== undefined) {
    problems.push({ ...place, text: colon });
    return;
  }
  const meant = nearest(name, known);
  const all =
    known.length > LISTED_MAX
      ? 'see docs/reference/cluster-file.md for the valid keys'
      : `valid keys: ${known.join(', ')}`;
  const guess = meant === undefined ? all : `did you mean "${meant}"?`;
  const hint = isReserved(name)
    ? 'only a Compose file has "x-skein". Rename a key of your own'
    : guess;
  problems.push({ ...place, text: `unknown key "${name}"; ${hint}` });
}
