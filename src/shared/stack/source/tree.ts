/**
 * What a file says, before anybody asks what it means: texts, lists and keys with values, each with where
 * it stands. A text is what was written: `012`, `1.10` and `true` are texts until a shape wants a number
 * or a flag.
 */

/** Lines and columns count from 1. */
export type SourcePosition = {
  readonly file: string;
  readonly line: number;
  readonly column: number;
};

/** One thing that is wrong with a file, and what to write instead. */
export type Problem = SourcePosition & { readonly text: string };

export type Text = {
  readonly kind: 'text';
  readonly place: SourcePosition;
  readonly text: string;
  /** The text before its variables were replaced. */
  readonly written?: string;
};

/** Nothing behind a key, `null` or `~`. */
type Nothing = {
  readonly kind: 'nothing';
  readonly place: SourcePosition;
  /** What YAML took as a comment, and may have been meant as the value: `#hunter2`. */
  readonly comment?: string;
};

type Wrong = {
  readonly kind: 'wrong';
  readonly place: SourcePosition;
  /** Told when a shape reads it; otherwise it is among the problems already. */
  readonly problem?: string;
};

type List = {
  readonly kind: 'list';
  readonly place: SourcePosition;
  readonly items: readonly Tree[];
};

/** What a tag of Compose's says of a value in the file that goes over another: nothing stays, or this alone. */
export type MergeTag = '!reset' | '!override';

export type Entry = {
  /** That of the key. */
  readonly place: SourcePosition;
  readonly value: Tree;
  readonly mark?: MergeTag;
};

type Entries = {
  readonly kind: 'entries';
  readonly place: SourcePosition;
  readonly entries: ReadonlyMap<string, Entry>;
};

export type Tree = Text | Nothing | List | Entries | Wrong;

/** Keys and list positions from the top of a tree. */
export type Path = readonly (string | number)[];

/** Where the path, or as much of it as is there, stands: at the key of its last part. */
export function placeOf(tree: Tree, path: Path): SourcePosition {
  let { place } = tree;
  let at: Tree | undefined = tree;
  for (const part of path) {
    const next: Entry | undefined = inside(at, part);
    if (next === undefined) break;
    ({ place, value: at } = next);
  }
  return place;
}

/** The value that the path leads to, if it is there. */
export const treeAt = (tree: Tree, path: Path): Tree | undefined =>
  path.reduce<Tree | undefined>((at, part) => at && inside(at, part)?.value, tree);

function inside(tree: Tree, part: string | number): Entry | undefined {
  if (tree.kind === 'entries') return tree.entries.get(String(part));
  if (tree.kind !== 'list') return undefined;
  const item = tree.items[Number(part)];
  return item === undefined ? undefined : { place: item.place, value: item };
}
