/** Compares the result of applying a log with SQLite's own recovery. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test } from 'node:test';
import { Random } from '../../../../../shared/kit/random.ts';
import { applyLog } from '../../../../../shared/host/sqlite-log.ts';

const WAL = 'PRAGMA journal_mode=WAL';
const UPDATE = 'UPDATE t SET a=randomblob(3000)';

for (const [name, suffix, sql] of [
  ['a write-ahead log', '-wal', `${WAL}; ${UPDATE}; INSERT INTO t VALUES (1)`],
  ['a reused log', '-wal', `${WAL}; ${UPDATE}; PRAGMA wal_checkpoint; DELETE FROM t WHERE rowid>2`],
  ['a log that shrinks the file', '-wal', `${WAL}; DELETE FROM t WHERE rowid>9; VACUUM`],
  [
    'a log that adds free pages',
    '-wal',
    `${WAL}; BEGIN; CREATE TABLE u AS SELECT zeroblob(900000); DROP TABLE u; COMMIT`,
  ],
  ['a log of the largest pages', '-wal', `PRAGMA page_size=65536; VACUUM; ${WAL}; ${UPDATE}`],
  ['a hot journal', '-journal', ''],
  ['a journal without a record count', '-journal', 'PRAGMA synchronous=OFF'],
] as const) {
  test(`[DOC154] [DOC172] ${name} is applied as by SQLite, also if it is torn or applied twice`, async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-sqlite-'));
    const at = (file: string): string => join(directory.path, file);
    using live = new DatabaseSync(at('live'));
    live.exec(`CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i+1 FROM n WHERE i<60) SELECT randomblob(1500) a FROM n;
      ${sql}; PRAGMA cache_size=5; BEGIN; ${UPDATE}`);
    const [before, whole] = [readFileSync(at('live')), readFileSync(at(`live${suffix}`))];
    const half = whole.length >> 1;
    for (const log of [
      whole,
      whole.subarray(0, half),
      Buffer.from(whole).fill(7, half, half + 600),
    ]) {
      for (const file of ['ours', 'theirs']) {
        writeFileSync(at(file), before);
        writeFileSync(at(file + suffix), log);
      }
      const theirs = new DatabaseSync(at('theirs'));
      theirs.exec('PRAGMA user_version');
      theirs.close();
      for (const round of ['once', 'twice']) {
        await applyLog(at(`ours${suffix}`), at('ours'));
        assert.ok(readFileSync(at('ours')).equals(readFileSync(at('theirs'))), round);
      }
      if (log === whole) assert.ok(!before.equals(readFileSync(at('ours'))));
    }
  });
}

/** Gives a write-ahead log valid checksums again. */
function resum(log: Buffer): void {
  let [first, second] = [0, 0];
  const add = (from: number, to: number): void => {
    for (let at = from; at < to; at += 8) {
      first = (first + log.readUInt32LE(at) + second) >>> 0;
      second = (second + log.readUInt32LE(at + 4) + first) >>> 0;
    }
  };
  add(0, 24);
  log.writeUInt32BE(second, log.writeUInt32BE(first, 24));
  for (let at = 32; at + 536 <= log.length; at += 536) {
    add(at, at + 8);
    add(at + 24, at + 536);
    log.writeUInt32BE(second, log.writeUInt32BE(first, at + 16));
  }
}

/** A database whose log has two transactions, or an unfinished one. */
function crashed(suffix: string) {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'skein-sqlite-'));
  const at = (file: string): string => join(directory.path, file);
  using live = new DatabaseSync(at('live'));
  live.exec(`PRAGMA page_size=512; CREATE TABLE t AS SELECT printf('%.9000c', 'a') a;
    ${suffix === '-wal' ? WAL : 'PRAGMA cache_size=2; BEGIN'};
    UPDATE t SET a=printf('%.9900c', 'b'); INSERT INTO t VALUES (zeroblob(900))`);
  const [before, whole] = [readFileSync(at('live')), readFileSync(at(`live${suffix}`))];
  async function apply(log: Buffer) {
    writeFileSync(at('db'), before);
    writeFileSync(at('log'), log);
    const fits = await applyLog(at('log'), at('db'));
    assert.ok(statSync(at('db')).size <= before.length + log.length + 65_536, 'the file has grown');
    const after = readFileSync(at('db'));
    if (!fits) assert.ok(after.equals(before));
    return after;
  }
  function bySqlite(log: Buffer): Buffer {
    writeFileSync(at('theirs'), before);
    writeFileSync(at(`theirs${suffix}`), log);
    const theirs = new DatabaseSync(at('theirs'));
    try {
      theirs.exec('PRAGMA user_version');
    } catch (error) {
      // A journal's checksum covers only every 200th byte, so SQLite too can restore a damaged page.
      assert.match(`${suffix} ${String(error)}`, /^-journal .*(?:not a database|malformed)/);
    }
    theirs.close();
    return readFileSync(at('theirs'));
  }
  return { before, whole, apply, bySqlite, [Symbol.dispose]: () => directory.remove() };
}

for (const suffix of ['-wal', '-journal']) {
  test(
    `[DOC172] a cut or bit-flipped ${suffix} file is applied as by SQLite, or not at all`,
    { timeout: 60_000 },
    async () => {
      using lab = crashed(suffix);
      const random = new Random(1n);
      for (let round = 0; round < 100; round++) {
        const at = random.below(round % 4 === 0 ? 32 : lab.whole.length);
        const log = Buffer.from(round % 2 === 0 ? lab.whole : lab.whole.subarray(0, at));
        if (at < log.length) log.writeUInt8(log.readUInt8(at) ^ (1 << random.below(8)), at);
        const after = await lab.apply(log);
        assert.ok(
          after.equals(lab.before) || after.equals(lab.bySqlite(log)),
          `round ${round}, byte ${at}`,
        );
      }
    },
  );

  test(
    `[DOC172] wrong sizes in a ${suffix} file neither cut the database nor inflate it`,
    { timeout: 60_000 },
    async () => {
      using lab = crashed(suffix);
      const last = lab.whole.length - 536;
      for (const at of suffix === '-wal' ? [8, 32, last, last + 4] : [8, 16, 20, 24, 512])
        for (const value of [0, 1, 32, 1024, 65_536, 2 ** 31, 2 ** 32 - 1]) {
          const log = Buffer.from(lab.whole);
          log.writeUInt32BE(value, at);
          if (suffix === '-wal') resum(log);
          const after = await lab.apply(log);
          assert.ok(
            after.length > 0 && after.length >= after.readUInt32BE(28) * 512,
            `${value} at ${at}`,
          );
        }
    },
  );
}
