/**
 * Looks through a file of LMDB before LMDB does. LMDB maps its file and trusts it: where that was cut
 * short or changed, the process ends by a signal, or reads what nobody wrote.
 *
 * Every page that can be reached from the newest meta page is read, but for the insides of long values, and
 * what it says is held against what others say of it: numbers, sizes, order, and the counts of each tree.
 * No such page may be listed as free: a damaged page number could otherwise select an outdated copy of the page.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';

/** The file does not hold what LMDB has written. */
export class LmdbFileError extends Error {
  override readonly name = 'LmdbFileError';
}

const PAGE_HEAD = 24;
const NODE_HEAD = 8;
const TREE_BYTES = 48;
/** lmdb's ranges skip keys that start with a lower byte. No number or string does. */
const KEY_START_MIN = 5;
const META = { magic: 0xbe_ef_c0_de, version: 2, bytes: 152 } as const;
const PAGE = { branch: 1, leaf: 2, overflow: 4, meta: 8 } as const;
const NODE = { long: 1, tree: 2 } as const;
/** Pages that one transaction both takes and frees are not written, so the last page can be past the end. */
const UNWRITTEN_BYTES_MAX = 2 ** 30;
const NO_PAGE = 0xff_ff_ff_ff_ff_ff_ff_ffn;

/** What stands about a tree where its root is named. */
type Tree = {
  readonly flags: number;
  readonly depth: number;
  readonly branches: number;
  readonly leaves: number;
  readonly overflows: number;
  readonly entries: number;
  /** Undefined when it is empty. */
  readonly root: number | undefined;
};

type Meta = {
  readonly pageBytes: number;
  readonly free: Tree;
  readonly main: Tree;
  readonly lastPage: number;
  readonly transaction: number;
};

type Counts = { branches: number; leaves: number; overflows: number; entries: number };

/** A level of a tree; its leaves have depth 1. */
type Level = { readonly depth: number; readonly name: string; readonly counts: Counts };

function check(isSound: boolean, what: string): asserts isSound {
  if (!isSound) throw new LmdbFileError(what);
}

function numberAt(bytes: Buffer, at: number): number {
  const value = bytes.readBigUInt64LE(at);
  check(value <= Number.MAX_SAFE_INTEGER, `invalid number: ${value}`);
  return Number(value);
}

function treeAt(bytes: Buffer, at: number): Tree {
  return {
    flags: bytes.readUInt16LE(at + 4),
    depth: bytes.readUInt16LE(at + 6),
    branches: numberAt(bytes, at + 8),
    leaves: numberAt(bytes, at + 16),
    overflows: numberAt(bytes, at + 24),
    entries: numberAt(bytes, at + 32),
    root: bytes.readBigUInt64LE(at + 40) === NO_PAGE ? undefined : numberAt(bytes, at + 40),
  };
}

/**
 * Checks the file at `path`, which has only named tables, and which no process may be writing.
 * @returns the names of its tables
 * @throws LmdbFileError when it is damaged
 */
export function checkLmdbFile(path: string): readonly string[] {
  const file = openSync(path, 'r');
  try {
    return new FileCheck(file).run();
  } finally {
    closeSync(file);
  }
}

class FileCheck {
  readonly #file: number;
  readonly #bytes: number;
  readonly #tables: string[] = [];
  readonly #usedPages = new Set<number>();
  readonly #freeLists: Buffer[] = [];
  #pageBytes = 0;
  #lastPage = 0;
  #transaction = 0;

  constructor(file: number) {
    this.#file = file;
    this.#bytes = fstatSync(file).size;
  }

  run(): readonly string[] {
    // One that was made and not written yet.
    if (this.#bytes === 0) return [];
    const meta = this.#newestMeta();
    const unwritten = meta.lastPage * meta.pageBytes - this.#bytes;
    check(unwritten <= UNWRITTEN_BYTES_MAX, `page ${meta.lastPage} does not exist`);
    this.#lastPage = meta.lastPage;
    this.#transaction = meta.transaction;
    const newest = Math.max(this.#checkTree(meta.free, 'free'), this.#checkTree(meta.main, 'main'));
    check(
      newest === meta.transaction || meta.transaction === 0,
      'the latest transaction is missing',
    );
    for (const list of this.#freeLists) this.#checkFreeList(list);
    return this.#tables;
  }

  /** A list is a count and that many numbers: a page, 0 for none, or minus the length of a run and then its first page. */
  #checkFreeList(list: Buffer): void {
    const numberIn = (slot: number): number => {
      check(8 * slot + 8 <= list.length, 'a list of free pages is truncated');
      return Number(list.readBigInt64LE(8 * slot));
    };
    for (let slot = 1; slot <= numberIn(0); slot += 1) {
      const number = numberIn(slot);
      const [first, pages] = number < 0 ? [numberIn((slot += 1)), -number] : [number, 1];
      check(pages <= this.#lastPage, 'a run of free pages is too long');
      for (let i = 0; i < pages; i += 1) {
        check(!this.#usedPages.has(first + i), `page ${first + i} is both in use and free`);
      }
    }
  }

  /** The two meta pages are written in turn. */
  #newestMeta(): Meta {
    const first = this.#metaAt(0);
    this.#pageBytes = first.pageBytes;
    const second = this.#metaAt(first.pageBytes);
    check(second.pageBytes === first.pageBytes, 'the two meta pages differ');
    const [a, b] = [first.transaction, second.transaction];
    check(a % 2 === 0 && (b % 2 === 1 || b === 0), 'the meta pages are out of sequence');
    check(Math.abs(a - b) === 1 || b === 0, 'a meta page is missing');
    const [newest, older] = a > b ? [first, second] : [second, first];
    this.#lastPage = Math.max(newest.lastPage, older.lastPage);
    this.#checkAge(older);
    return newest;
  }

  /**
   * What the older head names is still there, since LMDB goes back to it after a crash. If it is younger than
   * that head says, the head is the newest one with a wrong number, and the last transaction would be lost.
   */
  #checkAge(older: Meta): void {
    this.#transaction = older.transaction;
    for (const { root } of [older.free, older.main]) {
      if (root !== undefined) this.#head(root, PAGE_HEAD);
    }
  }

  #metaAt(offset: number): Meta {
    const bytes = this.#read(offset, META.bytes + PAGE_HEAD);
    check((bytes.readUInt16LE(18) & PAGE.meta) !== 0, 'invalid meta page');
    const meta = bytes.subarray(PAGE_HEAD);
    check(meta.readUInt32LE(0) === META.magic, 'not an LMDB database');
    check(meta.readUInt32LE(4) === META.version, 'unsupported LMDB version');
    const pageBytes = meta.readUInt32LE(24);
    check(pageBytes >= 512 && pageBytes <= 65_536, 'invalid page size');
    return {
      pageBytes,
      free: treeAt(meta, 24),
      main: treeAt(meta, 72),
      lastPage: numberAt(meta, 120),
      transaction: numberAt(meta, 128),
    };
  }

  #read(offset: number, length: number): Buffer {
    check(offset + length <= this.#bytes, `truncated to ${this.#bytes} bytes`);
    const bytes = Buffer.allocUnsafe(length);
    check(readSync(this.#file, bytes, 0, length, offset) === length, 'the file is truncated');
    return bytes;
  }

  /** The page's head is in order, and so it is the page that is meant. */
  #head(page: number, length: number): Buffer {
    check(page > 1 && page <= this.#lastPage, `page ${page} does not exist`);
    const bytes = this.#read(page * this.#pageBytes, length);
    check(numberAt(bytes, 0) === page, `page ${page} has the wrong page number`);
    check(
      numberAt(bytes, 8) <= this.#transaction,
      `page ${page} is newer than the last transaction`,
    );
    return bytes;
  }

  /** Returns the number of the transaction that wrote its root. */
  #checkTree(tree: Tree, name: string): number {
    // Flags change the order of keys. Those of the free tree belong to the whole file.
    check(tree.flags === 0 || name === 'free', `the tree ${name} has unknown flags`);
    if (tree.root === undefined) {
      check(tree.entries === 0, `the tree ${name} has no root`);
      return 0;
    }
    const counts: Counts = { branches: 0, leaves: 0, overflows: 0, entries: 0 };
    this.#checkPage(tree.root, { depth: tree.depth, name, counts });
    for (const key of ['branches', 'leaves', 'overflows', 'entries'] as const) {
      check(counts[key] === tree[key], `the tree ${name} has the wrong number of ${key}`);
    }
    return numberAt(this.#head(tree.root, PAGE_HEAD), 8);
  }

  #checkPage(page: number, at: Level): void {
    const bytes = this.#head(page, this.#pageBytes);
    check(!this.#usedPages.has(page), `page ${page} is used twice`);
    this.#usedPages.add(page);
    const isLeaf = at.depth === 1;
    const isFree = at.name === 'free';
    const flags = bytes.readUInt16LE(18);
    check(flags === (isLeaf ? PAGE.leaf : PAGE.branch), `page ${page} has the wrong type`);
    const [lower, upper] = [bytes.readUInt16LE(20), bytes.readUInt16LE(22)];
    check(
      lower <= upper && upper + PAGE_HEAD <= this.#pageBytes,
      `page ${page} has invalid bounds`,
    );
    at.counts[isLeaf ? 'leaves' : 'branches'] += 1;
    let before: Buffer | undefined;
    for (let i = 0; i < lower / 2; i += 1) {
      const start = bytes.readUInt16LE(PAGE_HEAD + 2 * i) + PAGE_HEAD;
      check(start >= upper && start + NODE_HEAD <= bytes.length, `page ${page} is torn`);
      const node = bytes.subarray(start);
      const keyEnd = NODE_HEAD + node.readUInt16LE(6);
      check(keyEnd <= node.length, `page ${page} has a truncated key`);
      const key = node.subarray(NODE_HEAD, keyEnd);
      // The first key of a branch page stands for all that are lower.
      check(!isFree || key.length === 8 || (!isLeaf && i === 0), `page ${page} has an invalid key`);
      if (before !== undefined && (isLeaf || i > 1)) {
        check(isBefore(before, key, isFree), `page ${page} is out of order`);
      }
      before = key;
      if (isLeaf) this.#checkValue(node, keyEnd, at);
      else this.#checkPage(node.readUIntLE(0, 6), { ...at, depth: at.depth - 1 });
    }
  }

  #checkValue(node: Buffer, start: number, { name, counts }: Level): void {
    const isFree = name === 'free';
    counts.entries += 1;
    const length = node.readUInt32LE(0);
    const flags = node.readUInt16LE(4);
    check(name !== 'main' || flags === NODE.tree, 'the list of tables has another value');
    check(isFree || (node[NODE_HEAD] ?? 0) >= KEY_START_MIN, `the tree ${name} has a hidden key`);
    if (flags === NODE.long) {
      const pages = numberAt(node, start + 16);
      const page = numberAt(node, start);
      // More than it takes where it stands in the place of a longer one.
      check(pages * this.#pageBytes >= PAGE_HEAD + length, 'a value is truncated');
      const head = this.#head(page, PAGE_HEAD);
      check(head.readUInt16LE(18) === PAGE.overflow, `page ${page} is not an overflow page`);
      check(head.readUInt32LE(20) === pages, `page ${page} has the wrong length`);
      check((page + pages) * this.#pageBytes <= this.#bytes, `truncated to ${this.#bytes} bytes`);
      counts.overflows += pages;
      this.#usedPages.add(page);
      if (isFree) this.#freeLists.push(this.#read(page * this.#pageBytes + PAGE_HEAD, length));
      return;
    }
    check(flags === 0 || flags === NODE.tree, 'a value has an unknown type');
    check(start + length <= node.length, 'a value extends beyond its page');
    if (isFree) this.#freeLists.push(node.subarray(start, start + length));
    if (flags === NODE.tree) {
      check(length === TREE_BYTES, 'a table has the wrong length');
      const table = node.toString('latin1', NODE_HEAD, start).replace(/\0$/, '');
      this.#tables.push(table);
      this.#checkTree(treeAt(node, start), table);
    }
  }
}

/** Keys of the list of free pages are numbers of transactions. */
function isBefore(a: Buffer, b: Buffer, isFree: boolean): boolean {
  return isFree ? a.readBigUInt64LE(0) < b.readBigUInt64LE(0) : Buffer.compare(a, b) < 0;
}
