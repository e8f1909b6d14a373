import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { BackupHeader, BackupSeal } from '../../../shared/wire/gen/operations.ts';
import { BackupFile, writeBackup } from '../../cluster/backup/backup-file.ts';
import { credentialsOf, targetPassphraseOf } from '../backup/secrets.ts';
import { newPassphraseOf, passphrasesOf } from './passphrase.ts';
import { pemFile } from './secret-file.ts';

const utf16 = (text: string): Buffer => Buffer.from(`\uFEFF${text}\r\n`, 'utf16le');

const formsOf = (text: string): readonly Buffer[] => [
  Buffer.from(text),
  Buffer.from(`\uFEFF${text}\n`),
  Buffer.from(`${text}\n\n`.replaceAll('\n', ' \t\r\n')),
];

test('a secret file means the same however an editor has saved it', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-secret-'));
  const path = join(directory.path, 'secret');
  for (const [text, read, expected] of [
    ['two wörds', () => targetPassphraseOf(path), 'two wörds'],
    ['two wörds', async () => String(await newPassphraseOf(path)), 'two wörds'],
    ['-----A-----\nQQ==', () => pemFile('key', path), '-----A-----\nQQ==\n'],
    ['[default]\nregion = eu', () => credentialsOf(path), { AWS_DEFAULT_REGION: 'eu' }],
  ] as const) {
    for (const bytes of formsOf(text)) {
      await writeFile(path, bytes);
      assert.deepEqual(await read(), expected);
    }
    for (const bytes of [utf16(text), utf16(text).swap16()]) {
      await writeFile(path, bytes);
      await assert.rejects(read(), /secret: it is not UTF-8 text; save it as UTF-8/);
    }
  }
  const random = Buffer.from([0x20, 0x00, 0xff, 0x0d, 0x0a, 0x80, 0x20]);
  await writeFile(path, random);
  assert.deepEqual(await passphrasesOf(path), [random]);
  assert.deepEqual(await newPassphraseOf(path), random);
  await writeFile(path, ' \r\n');
  await assert.rejects(newPassphraseOf(path), /is empty/);
  assert.deepEqual(await passphrasesOf(path), [Buffer.from(' ')], 'an old backup still opens');
});

test("a backup opens with the exact bytes of the passphrase's file, or with its text", async (t) => {
  // A backup stores the cost of its key, and the real cost is half a second for each attempt.
  const seal = BackupSeal.create({ cost: 2, blockSize: 1, parallelization: 1 });
  t.mock.method(BackupSeal, 'create', () => ({ ...seal }));
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-secret-'));
  const [path, backup] = [join(directory.path, 'secret'), join(directory.path, 'backup')];
  await writeFile(path, '\uFEFFopen sesame \r\n\r\n');
  const reread = async (written: string): Promise<string> => {
    const content = {
      header: BackupHeader.create(),
      pieces: Readable.from([Buffer.from('state')]),
    };
    const options = { passphrase: Buffer.from(written), overwrite: true };
    await writeBackup(backup, content, options);
    using file = new BackupFile(backup, ...(await passphrasesOf(path)));
    return [...file.pieces()].join();
  };
  assert.equal(await reread('\uFEFFopen sesame \r\n'), 'state');
  assert.equal(await reread('open sesame'), 'state');
  await assert.rejects(reread('open barley'), /wrong passphrase/);
  await writeFile(path, utf16('open sesame').swap16());
  assert.equal(await reread('open sesame'), 'state', 'a backup of 0.7 still opens');
});
