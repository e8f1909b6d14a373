/** Damage that would make LMDB return an earlier state, without an error of its own. */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { RaftMember } from '../../../../shared/wire/gen/raft.ts';
import { DamagedFileError } from '../../../base/kit/damaged-file.ts';
import { LmdbLog } from './lmdb-log.ts';
import { REMEDY } from './remedy.ts';
import { NEW_KEY, OLD_KEY, saveOf } from './testing/turn.ts';

const ENTRIES = 3;
const LAST_VOTE = 12;
/** Offsets in a meta page, and in a table's description. */
const META = { pageBytes: 48, mainFlags: 100, mainRoot: 136, lastPage: 144, transaction: 152 };
const TABLE_ROOT = 40;

const top = mkdtempSync(join(tmpdir(), 'skein-log-damage-'));
const newDirectory = (): string => mkdtempSync(join(top, 'log-'));
let good: Buffer;
let pageBytes: number;
/** The offset of the newest meta page. */
let meta: number;

before(async () => {
  const directory = newDirectory();
  {
    await using log = new LmdbLog(directory, OLD_KEY);
    for (let i = 1; i <= LAST_VOTE; i += 1) {
      await log.save({ ...saveOf(i), ...(i > ENTRIES && { entries: [] }) });
    }
  }
  good = readFileSync(join(directory, 'log.mdb'));
  pageBytes = good.readUInt32LE(META.pageBytes);
  const [first, second] = [META.transaction, pageBytes + META.transaction];
  meta = good.readUInt32LE(first) > good.readUInt32LE(second) ? 0 : pageBytes;
});
after(() => rmSync(top, { recursive: true }));

/** The offset of a table's name in the current list of tables. */
const nameOf = (table: string): number =>
  good.indexOf(`${table}\0`, good.readUInt32LE(meta + META.mainRoot) * pageBytes);

function assertRefused(what: string, damage: (bytes: Buffer) => unknown, file = good): void {
  const directory = newDirectory();
  const path = join(directory, 'log.mdb');
  const bytes = Buffer.from(file);
  damage(bytes);
  writeFileSync(path, bytes);
  assert.throws(
    () => new LmdbLog(directory, OLD_KEY),
    (error) =>
      error instanceof DamagedFileError && error.path === path && error.message.includes(REMEDY),
    what,
  );
}

test('[LOG18] a damaged newest meta page is refused, not replaced by the older one', () => {
  assertRefused('erased', (bytes) => bytes.fill(0, meta, meta + 512));
  const older = pageBytes - meta;
  assertRefused('overwritten', (bytes) => bytes.copy(bytes, meta, older, older + pageBytes));
  for (const at of [META.transaction, META.mainFlags, META.lastPage + 4]) {
    for (let bit = 0; bit < 8; bit += 1) {
      assertRefused(`byte ${at}, bit ${bit}`, (bytes) => (bytes[meta + at]! ^= 1 << bit));
    }
  }
});

test('[LOG18] a root that names any other page is refused, also an outdated copy of itself', () => {
  const roots = ['state', 'entries'].map((table) => nameOf(table) + table.length + 1 + TABLE_ROOT);
  for (const at of [meta + META.mainRoot, ...roots]) {
    for (let page = 0; page < good.length / pageBytes; page += 1) {
      if (page === good.readUInt32LE(at)) continue;
      assertRefused(`page ${page} at ${at}`, (bytes) => bytes.writeUInt32LE(page, at));
    }
  }
});

test('[LOG18] a table with a damaged name is refused, not created again', () => {
  for (const table of ['state', 'entries', 'pieces']) {
    assertRefused(table, (bytes) => (bytes[nameOf(table) + 2]! ^= 1));
  }
});

test('[LOG18] the only entry and the hard state are not dropped because of a damaged key', async () => {
  const directory = newDirectory();
  {
    await using log = new LmdbLog(directory, OLD_KEY);
    await log.save(saveOf(1));
  }
  const file = readFileSync(join(directory, 'log.mdb'));
  // The key 1 precedes the record, which starts with the mark of the data key.
  const mark = file.subarray(file.indexOf('hard-state') + 'hard-state'.length).subarray(0, 4);
  const key = file.indexOf(Buffer.concat([Buffer.of(0x13, 0xff, 0, 0), mark]));
  assert.ok(key > 0);
  for (let byte = 0; byte < 0x13; byte += 1) {
    assertRefused(`first byte ${byte}`, (bytes) => (bytes[key] = byte), file);
    assertRefused('hard state', (bytes) => (bytes[file.indexOf('hard-state')] = byte), file);
  }
  for (let bit = 0; bit < 32; bit += 1) {
    assertRefused(`bit ${bit}`, (bytes) => (bytes[key + (bit >> 3)]! ^= 1 << (bit % 8)), file);
  }
});

test('[LOG6] a wrong key is refused when the log has only its member', async () => {
  const directory = newDirectory();
  {
    await using log = new LmdbLog(directory, OLD_KEY);
    await log.saveMember(RaftMember.create({ raftId: 1n }));
  }
  assert.throws(() => new LmdbLog(directory, NEW_KEY), DamagedFileError);
});
