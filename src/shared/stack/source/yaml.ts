/**
 * Parses YAML into a tree of strings with source positions. A tag or anchor that was probably meant as text is an
 * error, because YAML would silently drop it from the value.
 */
import {
  type Alias,
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  parseAllDocuments,
  parseDocument,
  type ParsedNode,
  type YAMLMap,
} from 'yaml';
import {
  countText,
  FILE_BYTES_MAX,
  FILE_TOKENS_MAX,
  FILE_TOO_LARGE,
  NESTING_MAX,
  TEXT_MAX,
  VALUES_MAX,
} from './limits.ts';
import { needsQuotes, syntaxProblems, taken } from './syntax.ts';
import type { Entry, MergeTag, SourcePosition, Problem, Tree } from './tree.ts';
import { sizeText } from '../../kit/size-text.ts';

/** Tags that only state a value's standard type. */
const HARMLESS_TAGS = ['str', 'int', 'float', 'bool', 'null', 'map', 'seq'].map(
  (name) => `tag:yaml.org,2002:${name}`,
);

export type Parsed = {
  readonly tree: Tree;
  /** The documents after the first, without the empty ones. */
  readonly later: readonly Tree[];
  /** True after a syntax error; the tree is then the parser's best guess. */
  readonly isBroken: boolean;
  readonly problems: readonly Problem[];
};

/** For a file of one document. @param file the file's name, for source positions */
export const treeOf = (text: string, file: string): Parsed =>
  parsed(text, file, [], (options) => [parseDocument(text, options)]);

/** For a Compose file, which may have merge tags and several documents. They share their anchors and the limits. */
export const documentsOf = (text: string, file: string): Parsed =>
  parsed(text, file, ['!reset', '!override'], (options) => parseAllDocuments(text, options));

function parsed(
  text: string,
  file: string,
  marks: readonly MergeTag[],
  parse: (options: Parameters<typeof parseDocument>[1]) => readonly Document.Parsed[],
): Parsed {
  const excess = excessIn(text, file);
  if (excess !== undefined) return refused(excess);
  const lines = new LineCounter();
  const placeAt = (offset: number): SourcePosition => {
    const { line, col } = lines.linePos(offset);
    return { file, line: Math.max(1, line), column: Math.max(1, col) };
  };
  const documents = parse({
    lineCounter: lines,
    prettyErrors: false,
    schema: 'core',
    uniqueKeys: false,
  });
  const broken = documents.values().map((document) => syntaxProblems(document, text, marks));
  const syntax = (broken.find(({ length }) => length > 0) ?? []).map(
    ({ offset, text: problem }) => ({
      ...placeAt(offset),
      text: problem,
    }),
  );
  const planting = new Planting(text, placeAt, marks);
  const [tree = planting.tree(null, 0), ...later] = documents
    .map(({ contents }) => planting.tree(contents, 0))
    .filter(({ kind }) => kind !== 'nothing' || documents.length === 1);
  if (syntax.length > 0) return { tree, later, isBroken: true, problems: syntax };
  if (planting.excess !== undefined) return refused(planting.excess);
  planting.reportUnusedAnchors();
  return { tree, later, isBroken: false, problems: planting.problems };
}

const refused = (problem: Problem): Parsed => ({
  tree: { kind: 'wrong', place: problem },
  later: [],
  isBroken: true,
  problems: [problem],
});

/** A shorter text cannot keep the parser busy, and is not scanned twice. */
const UNCHECKED_MAX = 100_000;

/** A limit that has to be checked before the parser builds anything. */
function excessIn(text: string, file: string): Problem | undefined {
  if (text.length > FILE_BYTES_MAX) return { file, line: 1, column: 1, text: FILE_TOO_LARGE };
  if (text.length <= UNCHECKED_MAX) return undefined;
  let [tokens, line, brackets] = [0, 1, 0];
  const here = (problem: string): Problem => ({ file, line, column: 1, text: problem });
  for (const token of new Lexer().lex(text)) {
    tokens += 1;
    if (token === '[' || token === '{') brackets += 1;
    else if (token === ']' || token === '}') brackets = Math.max(0, brackets - 1);
    for (let at = token.indexOf('\n'); at !== -1; at = token.indexOf('\n', at + 1)) line += 1;
    if (brackets > NESTING_MAX) {
      return here(`the file exceeds the limit of ${NESTING_MAX} levels of nesting here`);
    }
    if (tokens > FILE_TOKENS_MAX) {
      const limit = `the file exceeds the limit of ${countText(FILE_TOKENS_MAX)} YAML tokens here`;
      return here(`${limit}; split it with include`);
    }
  }
  return undefined;
}

type Anchor = {
  readonly name: string;
  readonly node: ParsedNode;
  readonly tree: Tree;
  /** How many values it expands to. */
  readonly size: number;
  /** The total length of its strings. */
  readonly length: number;
  /** How many levels it has. */
  readonly height: number;
  isUsed: boolean;
};

class Planting {
  readonly problems: Problem[] = [];
  readonly #text: string;
  readonly #placeAt: (offset: number) => SourcePosition;
  readonly #marks: readonly MergeTag[];
  readonly #anchors: Anchor[] = [];
  readonly #anchorOf = new Map<string, Anchor>();
  #count = 0;
  #length = 0;
  #depth = 0;
  /** The greatest depth reached below the current node. */
  #deepest = 0;
  /** The first limit that was exceeded. A few lines of aliases can expand to billions of values. */
  excess: Problem | undefined;
  /** Positive inside an `x-` key, whose values exist to be aliased. */
  #asides = 0;

  constructor(
    text: string,
    placeAt: (offset: number) => SourcePosition,
    marks: readonly MergeTag[],
  ) {
    this.#text = text;
    this.#placeAt = placeAt;
    this.#marks = marks;
  }

  #problem(offset: number, text: string): void {
    this.problems.push({ ...this.#placeAt(offset), text });
  }

  /**
   * @param above the position to use if `node` is null
   * @param mark the node's tag, if it has already been read
   */
  tree(node: ParsedNode | null, above: number, mark?: MergeTag): Tree {
    if (node === null) return { kind: 'nothing', place: this.#placeAt(above) };
    if (isAlias(node)) return this.#meantBy(node);
    const [count, length, deepest] = [this.#count, this.#length, this.#deepest];
    const [offset] = node.range;
    this.#deepest = 0;
    const own = { size: 1, length: isScalar(node) ? node.source.length : 0, height: 1 };
    if (!this.#fits(own, offset)) return { kind: 'wrong', place: this.#placeAt(offset) };
    this.#depth += 1;
    const tree = this.#content(node, mark);
    this.#depth -= 1;
    const height = this.#deepest - this.#depth;
    this.#deepest = Math.max(deepest, this.#deepest);
    const { anchor: name } = node;
    if (name !== undefined) {
      const extent = { size: this.#count - count, length: this.#length - length, height };
      const anchor = { name, node, tree, ...extent, isUsed: this.#asides > 0 };
      this.#anchors.push(anchor);
      this.#anchorOf.set(name, anchor);
    }
    return tree;
  }

  /** Counts a value, or all that an alias expands to. */
  #fits(
    { size, length, height }: Pick<Anchor, 'size' | 'length' | 'height'>,
    offset: number,
  ): boolean {
    if (this.excess !== undefined) return false;
    this.#count += size;
    this.#length += length;
    this.#deepest = Math.max(this.#deepest, this.#depth + height);
    let limit: string;
    if (this.#count > VALUES_MAX) limit = `${countText(VALUES_MAX)} values`;
    else if (this.#length > TEXT_MAX) limit = `${sizeText(TEXT_MAX, 'spaced')} of text`;
    else if (this.#deepest > NESTING_MAX) limit = `${NESTING_MAX} levels of nesting`;
    else return true;
    const text = `the file exceeds the limit of ${limit} here, with its aliases expanded`;
    this.excess = { ...this.#placeAt(offset), text };
    return false;
  }

  #content(node: Exclude<ParsedNode, Alias.Parsed>, mark: MergeTag | undefined): Tree {
    const [start, end] = node.range;
    const place = this.#placeAt(start);
    if (mark === undefined && this.#hasTag(node)) return { kind: 'wrong', place };
    if (isSeq(node)) {
      const items = node.items.map((item) => this.tree(item, start));
      return { kind: 'list', place, items };
    }
    if (isMap(node)) {
      const raw = this.#text.slice(start, end);
      if (!raw.startsWith('{{')) return { kind: 'entries', place, entries: this.#entries(node) };
      this.#problem(start, needsQuotes(raw));
      return { kind: 'wrong', place };
    }
    // The parser treats every value with an unknown tag as a string.
    const isNothing =
      node.value === null || (mark !== undefined && /^(?:null|~|)$/.test(node.source));
    if (!isNothing) return { kind: 'text', place, text: node.source };
    const [, comment] = /^[ \t]*(#\S.*)/.exec(this.#text.slice(start)) ?? [];
    return { kind: 'nothing', place, ...(comment !== undefined && { comment }) };
  }

  #entries({ items, range: [start] }: YAMLMap.Parsed): ReadonlyMap<string, Entry> {
    const entries = new Map<string, Entry>();
    const merged: Tree[] = [];
    for (const { key, value } of items) {
      const offset = key.range[0];
      if (!isScalar(key)) {
        this.#problem(offset, 'a key must be a string; quote this key');
        continue;
      }
      this.#length += key.source.length;
      const isAside = key.source.startsWith('x-');
      if (isAside) this.#asides += 1;
      const mark = this.#markOf(value);
      const tree = this.tree(value, offset, mark);
      if (isAside) this.#asides -= 1;
      const before = entries.get(key.source)?.place;
      if (key.source === '<<' && key.type === 'PLAIN') merged.push(tree);
      else if (before === undefined) {
        const entry = { place: this.#placeAt(offset), value: tree };
        entries.set(key.source, mark === undefined ? entry : { ...entry, mark });
      } else
        this.#problem(
          offset,
          `duplicate key "${key.source}", first defined on line ${before.line}`,
        );
    }
    for (const tree of merged) this.#merge(entries, tree, start);
    return entries;
  }

  #markOf(node: ParsedNode | null): MergeTag | undefined {
    const tag = node === null || isAlias(node) ? undefined : node.tag;
    return this.#marks.find((mark) => mark === tag);
  }

  /** Applies a merge key (`<<`). Of two entries with the same name, the first wins. */
  #merge(entries: Map<string, Entry>, from: Tree, offset: number): void {
    if (from.kind === 'list') {
      for (const item of from.items) this.#merge(entries, item, offset);
    } else if (from.kind === 'entries') {
      for (const [key, entry] of from.entries) if (!entries.has(key)) entries.set(key, entry);
    } else if (from.kind !== 'wrong') {
      const text = 'only a mapping can be merged with "<<", e.g. <<: *common';
      this.problems.push({ ...from.place, text });
    }
  }

  #meantBy(node: Alias.Parsed): Tree {
    const [offset] = node.range;
    const place = this.#placeAt(offset);
    const wrong: Tree = { kind: 'wrong', place };
    const anchor = this.#anchorOf.get(node.source);
    if (anchor === undefined) {
      const text = `*${node.source}`;
      this.#problem(
        offset,
        `the anchor &${node.source} is not defined above; define it, or ${needsQuotes(text)}`,
      );
      return wrong;
    }
    anchor.isUsed = true;
    return this.#fits(anchor, offset) ? anchor.tree : wrong;
  }

  /** Whether the node has a tag that changes its value. */
  #hasTag({ tag, range: [start, end] }: Exclude<ParsedNode, Alias.Parsed>): boolean {
    if (tag === undefined || HARMLESS_TAGS.includes(tag)) return false;
    const name = tag.replace('tag:yaml.org,2002:', '!!');
    this.#problem(start, taken(`${name} ${this.#text.slice(start, end)}`, 'a tag'));
    return true;
  }

  /** An unused anchor was probably meant as text, unless it precedes a list or a mapping. */
  reportUnusedAnchors(): void {
    for (const { name, node, tree, isUsed } of this.#anchors) {
      if (isUsed || tree.kind === 'list' || tree.kind === 'entries') continue;
      const [start, end] = node.range;
      this.#problem(start, taken(`&${name} ${this.#text.slice(start, end)}`, 'an anchor'));
    }
  }
}
