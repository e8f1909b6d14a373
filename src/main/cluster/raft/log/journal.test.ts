import assert from 'node:assert/strict';
import { mkdtemp, open, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, test } from 'node:test';
import { crc32 } from 'node:zlib';
import { RUNS_LONG } from '../../../../../test/support/long.ts';
import { JOURNAL_BYTES, JournalError, readJournal } from './journal.ts';

const START = { number: 0, offset: 0 };

let directory: string;
let path: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'skein-journal-'));
  path = join(directory, 'journal');
  await writeFile(path, Buffer.alloc(JOURNAL_BYTES));
});
afterEach(() => rm(directory, { recursive: true }));

/** Writes records after `mark`, in the format of versions up to 0.5. */
async function writeAfter(mark: typeof START, ...texts: string[]): Promise<void> {
  const records = texts.map((text, i) => {
    const record = Buffer.concat([Buffer.alloc(16), Buffer.from(text)]);
    record.writeUInt32LE(text.length, 4);
    record.writeDoubleLE(mark.number + 1 + i, 8);
    record.writeUInt32LE(crc32(record.subarray(4)), 0);
    return record;
  });
  await using file = await open(path, 'r+');
  await file.writev(records, mark.offset);
}

const write = (...texts: string[]): Promise<void> =>
  writeAfter(readJournal(path, START, () => true).end, ...texts);

const read = (mark = START, isGenuine = true): string[] =>
  readJournal(path, mark, () => isGenuine).contents.map((content) => content.toString());

/** Changes so many bytes. */
async function damage(at: number, length = 1): Promise<void> {
  await using file = await open(path, 'r+');
  const bytes = Buffer.alloc(length);
  await file.read(bytes, 0, length, at);
  await file.write(
    bytes.map((byte) => byte ^ 1),
    0,
    length,
    at,
  );
}

test('[LOG20] a journal returns its records in order, and is appended to after a restart', async () => {
  assert.deepEqual(read(), []);
  await write('a', 'b');
  await write('c');
  assert.deepEqual(read(), ['a', 'b', 'c']);
});

test('[LOG21] a last record that is torn is none, and is written over', async () => {
  await write('first', 'second');
  await damage(16 + 5 + 16 + 3, 3);
  assert.deepEqual(read(), ['first']);
  await write('2nd');
  assert.deepEqual(read(), ['first', '2nd']);
});

test('[LOG21] a record in the middle that is damaged is an error, and so is a journal that is gone', async () => {
  await write('first', 'second', 'third');
  await damage(16 + 2, 3);
  assert.throws(() => read(), JournalError);
  await rm(path);
  assert.throws(() => read(), /journal is missing/);
});

test('[LOG18] a byte that the disk has changed is put right, in any record and at any place', async () => {
  await write('first', 'second', 'last');
  const bytes = 3 * 16 + 'firstsecondlast'.length;
  // A step of 3 reaches each field of each record.
  for (let at = 0; at < bytes; at += RUNS_LONG ? 1 : 3) {
    await damage(at);
    assert.deepEqual(read(), ['first', 'second', 'last'], `byte ${at}`);
    await damage(at);
  }
  await damage(bytes - 1);
  assert.deepEqual(read(START, false), ['first', 'second']);
});

test('[LOG18] a journal that was cut is an error', async () => {
  await write('first');
  for (const length of [JOURNAL_BYTES - 1, 9900, 0]) {
    await truncate(path, length);
    assert.throws(() => read(), new RegExp(`it has ${length} bytes instead of 8388608`));
  }
});

test('[LOG21] a journal that was rewound does not return the records of earlier rounds', async () => {
  await write('first', 'second');
  const mark = { number: 2, offset: 0 };
  assert.deepEqual(read(mark), []);
  await writeAfter(mark, 'new');
  assert.deepEqual(read(mark), ['new']);
});
