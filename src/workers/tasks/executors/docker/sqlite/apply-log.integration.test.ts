/** Compares the result of applying a log with SQLite's own recovery. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test } from 'node:test';
import { applyLog } from './apply-log.ts';

const WAL = 'PRAGMA journal_mode=WAL';
const UPDATE = 'UPDATE t SET a=randomblob(3000)';

for (const [name, suffix, sql] of [
  ['a write-ahead log', '-wal', `${WAL}; ${UPDATE}; INSERT INTO t VALUES (1)`],
  ['a reused log', '-wal', `${WAL}; ${UPDATE}; PRAGMA wal_checkpoint; DELETE FROM t WHERE rowid>2`],
  ['a log that shrinks the file', '-wal', `${WAL}; DELETE FROM t WHERE rowid>9; VACUUM`],
  ['a hot journal', '-journal', ''],
  ['a journal without a record count', '-journal', 'PRAGMA synchronous=OFF'],
] as const) {
  test(`[DOC154] ${name} is applied as by SQLite, also if it is torn or applied twice`, async () => {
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
