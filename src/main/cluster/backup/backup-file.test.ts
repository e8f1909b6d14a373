import assert from 'node:assert/strict';
import {
  mkdtemp,
  mkdtempDisposable,
  readdir,
  readFile,
  rm,
  stat,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, mock, test } from 'node:test';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { BackupHeader, BackupSeal } from '../../../shared/wire/gen/operations.ts';
import { BackupFile, writeBackup } from './backup-file.ts';
import { newEncryption } from './encryption.ts';
import { BackupError, FIRST_LINE, RecordKind, RecordWriter } from './records.ts';

const PIECES = ['the key of the root', 'a secret', ''].map((text) => Buffer.from(text));
const HEADER = BackupHeader.create({ clusterId: 'cluster1', index: 77, term: 3 });
const PASSPHRASE = Buffer.from('correct horse');

async function* pieces(): AsyncIterable<Uint8Array> {
  yield* PIECES;
}

const content = (): { header: BackupHeader; pieces: AsyncIterable<Uint8Array> } => ({
  header: HEADER,
  pieces: pieces(),
});

async function* failing(): AsyncIterable<Uint8Array> {
  yield Buffer.from('some');
  throw new Error('the manager is gone');
}

const readAll = (file: string, passphrase?: Uint8Array): string[] => {
  using backup = new BackupFile(file, ...(passphrase ? [passphrase] : []));
  assert.deepEqual(backup.header, HEADER);
  return [...backup.pieces()].map(String);
};

describe('backup file', () => {
  let directory: string;
  let path: string;
  let encrypted: string;
  let scratch: string;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'skein-backup-'));
    path = join(directory, 'plain');
    encrypted = join(directory, 'sealed');
    scratch = join(directory, 'scratch');
    await writeBackup(path, content());
    // A backup stores the cost of its key, and the real cost is half a second for each attempt.
    const seal = { ...newEncryption(false), cost: 2 };
    const cheap = mock.method(BackupSeal, 'create', () => seal);
    await writeBackup(encrypted, content(), { passphrase: PASSPHRASE }).finally(() =>
      cheap.mock.restore(),
    );
  });
  after(() => rm(directory, { recursive: true }));

  const refused = async (bytes: Uint8Array, words: RegExp, passphrase?: Uint8Array) => {
    await writeFile(scratch, bytes);
    assert.throws(
      () => readAll(scratch, passphrase),
      (error) => {
        assert.ok(error instanceof BackupError, String(error));
        assert.match(error.message, words);
        return true;
      },
    );
  };

  test('[BAK1] it comes back as it was, is for its user alone, and leaves nothing beside it', async () => {
    assert.deepEqual(readAll(path), PIECES.map(String));
    assert.equal((await stat(path)).mode & 0o777, 0o600);
    assert.deepEqual(
      (await readdir(directory)).filter((f) => f.startsWith('plain')),
      ['plain'],
    );
  });

  test('[BAK1] a file that is there stays, unless it is to be replaced', async () => {
    const old = join(directory, 'old');
    await writeFile(old, 'something else');
    await assert.rejects(writeBackup(old, content()), { code: 'EEXIST' });
    assert.equal(await readFile(old, 'utf8'), 'something else');
    await writeBackup(old, content(), { overwrite: true });
    assert.equal(readAll(old).length, 3);
  });

  test('[BAK1] a source that fails leaves no file', async () => {
    const target = join(directory, 'failed');
    await assert.rejects(
      writeBackup(target, { header: HEADER, pieces: failing() }),
      /the manager is gone/,
    );
    assert.deepEqual(
      (await readdir(directory)).filter((f) => f.startsWith('failed')),
      [],
    );
  });

  test('[BAK2] a file cut at any byte is refused', async () => {
    const whole = await readFile(path);
    for (let bytes = 0; bytes < whole.length; bytes += 1) {
      const words =
        bytes < 15 ? /^(is not a Skein backup|has backup format)/ : /^is truncated or damaged/;
      await refused(whole.subarray(0, bytes), words);
    }
    await refused(
      Buffer.concat([whole, Buffer.from('x')]),
      /unexpected data after the last record/,
    );
  });

  test('[BAK2] a file with any bit changed is refused', async () => {
    const whole = await readFile(path);
    // A step of 7 reaches every byte, and every place in a byte.
    for (let bit = 0; bit < whole.length * 8; bit += RUNS_LONG ? 1 : 7) {
      const changed = Buffer.from(whole);
      changed[bit >> 3]! ^= 1 << (bit & 7);
      await refused(
        changed,
        /^(is not a Skein backup|has backup format|is damaged|is truncated or damaged)/,
      );
    }
  });

  test('[BAK2] the error tells apart a foreign file, a newer format and a damaged backup', async () => {
    await refused(Buffer.from('-----BEGIN CERTIFICATE-----'), /^is not a Skein backup$/);
    const next = Buffer.from('skein backup 2\n and whatever follows');
    await refused(next, /^has backup format "2", but this version reads only format 1$/);
    const text = await readFile(path);
    const header = FIRST_LINE.length + 5 + text.readUInt32LE(FIRST_LINE.length + 1) + 32;
    // The first piece left out: all that follows is in its place no more.
    const piece = 5 + text.readUInt32LE(header + 1) + 32;
    const without = Buffer.concat([text.subarray(0, header), text.subarray(header + piece)]);
    await refused(without, /^is damaged in the \d+ bytes after offset \d+$/);
  });

  test('[BAK3] an encrypted file opens only with its passphrase', async () => {
    const bytes = await readFile(encrypted);
    assert.ok(!bytes.includes('secret'));
    assert.ok((await readFile(path)).includes('secret'));
    assert.deepEqual(readAll(encrypted, PASSPHRASE), PIECES.map(String));
    await refused(bytes, /^is encrypted; use --passphrase-file to name .* the passphrase$/);
    await refused(bytes, /^cannot be decrypted: wrong passphrase$/, Buffer.from('incorrect horse'));
  });

  test('[BAK3] a key that was derived with less memory opens the file too', async () => {
    await using other = await mkdtempDisposable(join(tmpdir(), 'skein-backup-'));
    const file = join(other.path, 'small');
    await writeBackup(file, content(), { passphrase: PASSPHRASE, isLowMemory: true });
    assert.deepEqual(readAll(file, PASSPHRASE), PIECES.map(String));
    await refused(await readFile(file), /wrong passphrase$/, Buffer.from('incorrect horse'));
    const [usual, small] = [newEncryption(false), newEncryption(true)];
    assert.equal(128 * small.cost * small.blockSize, 16 << 20);
    assert.equal(small.cost * small.parallelization, usual.cost * usual.parallelization);
  });

  test('[BAK3] an encrypted file that is truncated or damaged is reported as such', async () => {
    const whole = await readFile(encrypted);
    await refused(whole.subarray(0, -1), /^is truncated/, PASSPHRASE);
    const changed = Buffer.from(whole);
    changed[whole.length - 40]! ^= 1;
    await refused(changed, /^is damaged/, PASSPHRASE);
  });

  test('[BAK3] a file that asks for the memory of a large machine is refused', async () => {
    const writer = new RecordWriter();
    const greedy = BackupSeal.encode(BackupSeal.create({ cost: 1 << 30, blockSize: 8 }));
    const parts = [
      FIRST_LINE,
      ...writer.record(RecordKind.HEADER, BackupHeader.encode(HEADER)),
      ...writer.record(RecordKind.SEAL, greedy),
    ];
    await refused(Buffer.concat(parts), /^needs more memory/, PASSPHRASE);
  });
});
