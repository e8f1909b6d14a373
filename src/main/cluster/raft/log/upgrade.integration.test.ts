/** Logs that version 0.5, the last one with a journal, has written. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { longTest } from '../../../../../test/support/long.ts';
import { hasCommit, oldVersion } from '../../../../../test/support/old-version.ts';
import { Undo } from '../../../../../test/support/undo.ts';
import { REMEDY } from './remedy.ts';
import { LmdbLog } from './lmdb-log.ts';
import { NEW_KEY, OLD_KEY, saveOf, type Turn } from './testing/turn.ts';

const VERSION_0_5 = '3d72df65';
const NEW = join(import.meta.dirname, 'lmdb-log.ts');
const SAVES = 20;

function takeTurn(module: string, directory: string, turn: Turn): void {
  const args = [join(import.meta.dirname, 'testing/turn.ts'), module, directory];
  const ended = spawnSync(process.execPath, [...args, JSON.stringify(turn)], { encoding: 'utf8' });
  assert.equal(ended.signal, 'SIGKILL', ended.stderr);
}

function assertHolds(log: LmdbLog, last: number): void {
  assert.equal(log.lastIndex(), last);
  assert.deepEqual(log.initialState().hardState, saveOf(last).hardState);
  for (let index = 1; index <= last; index += 1) {
    const [entry] = log.entries(index, index + 1, Infinity) ?? [];
    assert.deepEqual([entry?.term, entry?.data?.[0]], [index, index]);
  }
}

const journalIn = (directory: string): string => join(directory, 'journal');

function changeJournal(directory: string, change: (bytes: Buffer, end: number) => void): void {
  const bytes = fs.readFileSync(journalIn(directory));
  change(bytes, bytes.subarray(0, 65_536).findLastIndex((byte) => byte !== 0) + 1);
  fs.writeFileSync(journalIn(directory), bytes);
}

const tear = (bytes: Buffer, end: number): void => void bytes.fill(0, end - 50, end);

/** Saves once more, and checks that the database alone then has everything. */
async function assertTakesOver(directory: string, last: number): Promise<void> {
  {
    await using log = new LmdbLog(directory, OLD_KEY);
    assertHolds(log, last);
    await log.save(saveOf(last + 1));
  }
  assert.equal(fs.existsSync(journalIn(directory)), false);
  await using log = new LmdbLog(directory, OLD_KEY);
  assertHolds(log, last + 1);
}

const skip = !hasCommit(VERSION_0_5) && `this checkout's history lacks ${VERSION_0_5}`;

describe('a log of version 0.5', { skip }, () => {
  const undo = new Undo();
  let old: string;
  let OldLog: typeof LmdbLog;
  let top: string;
  /** Has `SAVES` saves, all in the journal. */
  let written: string;

  function copyOf(directory: string): string {
    const copy = fs.mkdtempSync(join(top, 'log-'));
    fs.cpSync(directory, copy, { recursive: true });
    return copy;
  }

  before(async () => {
    const entry = oldVersion(VERSION_0_5, undo) ?? assert.fail();
    old = join(entry, '../../src/main/cluster/raft/log/lmdb-log.ts');
    const module: { LmdbLog: typeof LmdbLog } = await import(old);
    OldLog = module.LmdbLog;
    top = fs.mkdtempSync(join(tmpdir(), 'skein-upgrade-'));
    undo.add(`remove ${top}`, () => fs.rmSync(top, { recursive: true }));
    written = fs.mkdtempSync(join(top, 'log-'));
    takeTurn(old, written, { saves: SAVES });
  });
  after(() => undo[Symbol.dispose]());

  for (const rotates of [false, true]) {
    // With a rotation, the journal has records under both keys, and a torn one.
    const title = `[LOG20] loses nothing by a kill at any step of the takeover${rotates ? ' in a key rotation' : ''}`;
    longTest(title, async () => {
      const keys: [Uint8Array, Uint8Array?] = rotates ? [NEW_KEY, OLD_KEY] : [OLD_KEY];
      const start = copyOf(written);
      if (rotates) {
        takeTurn(old, start, { saves: 3, rotates });
        changeJournal(start, tear);
      }
      for (const killAtStep of [1, 2, 3, 4, 5]) {
        const killed = copyOf(start);
        takeTurn(NEW, killed, { saves: 1, rotates, killAtStep });
        assert.equal(fs.existsSync(journalIn(killed)), killAtStep < 5);
        const last = SAVES + (rotates ? 2 : 0) + (killAtStep === 1 ? 0 : 1);
        {
          await using log = new LmdbLog(killed, ...keys);
          assertHolds(log, last);
          await log.save(saveOf(last + 1));
        }
        {
          await using log = new LmdbLog(killed, ...keys);
          await Array.fromAsync(log.rekey(NEW_KEY));
        }
        assert.equal(fs.existsSync(journalIn(killed)), false);
        await using log = new LmdbLog(killed, NEW_KEY);
        assertHolds(log, last + 1);
      }
    });
  }

  test('[LOG20] is taken over with a rewound journal that replaces entries of the database', async () => {
    const directory = copyOf(written);
    {
      await using log = new OldLog(directory, OLD_KEY);
      // The third does not fit, and so goes into the database.
      for (let i = 1; i <= 3; i += 1) await log.save(saveOf(SAVES + i, 3_000_000));
      await log.save(saveOf(SAVES - 5));
    }
    await assertTakesOver(directory, SAVES - 5);
  });

  test('[LOG21] a torn last record is left out', async () => {
    const directory = copyOf(written);
    changeJournal(directory, tear);
    await assertTakesOver(directory, SAVES - 1);
  });

  test('[LOG18] one wrong byte is repaired and reported', async () => {
    const directory = copyOf(written);
    changeJournal(directory, (bytes) => void (bytes[700]! ^= 4));
    {
      await using log = new LmdbLog(directory, OLD_KEY);
      assert.equal(log.repaired, 1);
    }
    await assertTakesOver(directory, SAVES);
  });

  test('[LOG18] [LOG21] other damage is refused with the remedy, each time', () => {
    const damages: readonly (readonly [string, (directory: string) => void])[] = [
      ['journal', (directory) => changeJournal(directory, (bytes) => bytes.fill(0, 700, 750))],
      ['journal', (directory) => fs.truncateSync(journalIn(directory), 700)],
      ['journal', (directory) => fs.rmSync(journalIn(directory))],
      ['log.mdb', (directory) => fs.truncateSync(join(directory, 'log.mdb'))],
    ];
    for (const [file, damage] of damages) {
      const directory = copyOf(written);
      damage(directory);
      const isRefusal = ({ message }: Error): boolean =>
        message.includes(join(directory, file)) && message.includes(REMEDY);
      assert.throws(() => new LmdbLog(directory, OLD_KEY), isRefusal);
      assert.throws(() => new LmdbLog(directory, OLD_KEY), isRefusal);
    }
  });

  test('[LOG6] a wrong key is refused, and the journal stays', async () => {
    const directory = copyOf(written);
    assert.throws(() => new LmdbLog(directory, NEW_KEY), /wrong raft encryption key/);
    await assertTakesOver(directory, SAVES);
  });
});
