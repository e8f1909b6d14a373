import assert from 'node:assert/strict';
import {
  linkSync,
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import tar, { type Header } from 'tar-stream';
import { unpack } from './unpack.ts';

function archive(...headers: readonly Header[]): PassThrough {
  const pack = tar.pack();
  for (const header of headers) pack.entry({ ...header }, header.type === 'file' ? 'new' : '');
  pack.finalize();
  return pack.pipe(new PassThrough());
}

const ROOT = { name: 'root/', type: 'directory', mode: 0o755 };
const file = (name: string): Header => ({ name, type: 'file' });
const link = (linkname: string): Header => ({ name: 'a', type: 'symlink', linkname });

/** A destination, and beside it a directory that must not change. */
function sandbox() {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'skein-unpack-'));
  const [target, outside] = [join(directory.path, 'target'), join(directory.path, 'outside')];
  mkdirSync(outside);
  const kept = join(outside, 'kept');
  writeFileSync(kept, 'old');
  const assertUntouched = (): void => {
    assert.deepEqual(
      readdirSync(directory.path).filter((name) => name !== 'target'),
      ['outside'],
    );
    assert.deepEqual(
      [readdirSync(outside), readFileSync(kept, 'utf8'), statSync(kept).nlink],
      [['kept'], 'old', 1],
    );
  };
  return { target, outside, kept, assertUntouched, [Symbol.dispose]: () => directory.remove() };
}

const ESCAPES: Readonly<Record<string, (outside: string) => readonly Header[]>> = {
  'a name with ..': () => [ROOT, file('root/../outside/kept')],
  'a first name with ..': () => [file('../outside/kept')],
  'an absolute name': (outside) => [ROOT, file(`${outside}/kept`)],
  'a second root': () => [ROOT, file('outside/kept')],
  'a path through a symbolic link': (linkname) => [
    ROOT,
    { name: 'root/l', type: 'symlink', linkname },
    file('root/l/kept'),
  ],
  'a root that is a symbolic link': (linkname) => [
    { name: 'root', type: 'symlink', linkname },
    file('root/kept'),
  ],
  'a directory over a symbolic link': (linkname) => [
    ROOT,
    { name: 'root/l', type: 'symlink', linkname },
    { name: 'root/l', type: 'directory' },
    file('root/l/kept'),
  ],
  'a symbolic link over a directory': (linkname) => [
    ROOT,
    { name: 'root/l', type: 'directory' },
    { name: 'root/l', type: 'symlink', linkname },
    file('root/l/kept'),
  ],
  'a hard link to an absolute name': (outside) => [
    ROOT,
    { name: 'root/h', type: 'link', linkname: `${outside}/kept` },
  ],
  'a hard link through a symbolic link': (linkname) => [
    ROOT,
    { name: 'root/l', type: 'symlink', linkname },
    { name: 'root/h', type: 'link', linkname: 'root/l/kept' },
  ],
};

for (const [title, headers] of Object.entries(ESCAPES)) {
  test(`[ACC5] ${title} is refused`, async () => {
    using box = sandbox();
    await assert.rejects(
      unpack(archive(...headers(box.outside)), box.target),
      /outside the destination|exists and is not/,
    );
    box.assertUntouched();
  });
}

test('[ACC5] links in the destination are replaced, not written through', async () => {
  using box = sandbox();
  mkdirSync(box.target);
  symlinkSync(box.kept, join(box.target, 'soft'));
  linkSync(box.kept, join(box.target, 'hard'));
  await unpack(archive(ROOT, file('root/soft'), file('root/hard')), box.target);
  assert.equal(readFileSync(join(box.target, 'soft'), 'utf8'), 'new');
  box.assertUntouched();
});

test('[ACC9] a link that is the destination stays, and so does its target', async () => {
  using box = sandbox();
  symlinkSync(box.kept, box.target);
  for (const header of [file('a'), link('other')]) {
    await assert.rejects(unpack(archive(header), box.target), /is a symbolic link to .*kept/);
  }
  await unpack(archive(link(box.kept)), box.target);
  assert.equal(readlinkSync(box.target), box.kept);
  box.assertUntouched();
});

test('[ACC9] a name that is not UTF-8, and two names of one file, stop the copy', async () => {
  using box = sandbox();
  const latin1 = Buffer.concat(await archive(ROOT, file('root/é')).toArray());
  latin1.set([0xe9, 0x61], latin1.indexOf('é'));
  await assert.rejects(unpack(new PassThrough().end(latin1), box.target), /not UTF-8/);
  assert.deepEqual(readdirSync(box.target), []);
  await assert.rejects(
    unpack(archive(ROOT, file('root/a'), file('root/a')), box.target),
    /same file/,
  );
});

test('[ACC10] only a regular file can be printed', async () => {
  let text = '';
  const print = async (chunk: Buffer): Promise<void> => void (text += chunk.toString());
  await unpack(archive(file('a')), print);
  await assert.rejects(unpack(archive(ROOT, file('root/a')), print), /not a regular file/);
  assert.equal(text, 'new');
});

test('[ACC4] hard links are kept; setuid bits and devices are not', async () => {
  using box = sandbox();
  const entries = [
    { ...file('root/a'), mode: 0o4755 },
    { name: 'root/b', type: 'link', linkname: 'root/a' },
    { name: 'root/disk', type: 'block-device' },
  ];
  assert.deepEqual(await unpack(archive(ROOT, ...entries), box.target), {
    entries: 3,
    bytes: 3,
    skipped: 1,
  });
  const { mode, nlink } = statSync(join(box.target, 'b'));
  assert.deepEqual([mode & 0o7777, nlink, readdirSync(box.target)], [0o755, 2, ['a', 'b']]);
});

test('[ACC5] a truncated archive and an oversized header are errors', async () => {
  using box = sandbox();
  const whole = Buffer.concat(await archive(ROOT, file('root/a')).toArray());
  await assert.rejects(
    unpack(new PassThrough().end(whole.subarray(0, 1025)), box.target),
    /end of data/,
  );
  const long = Buffer.concat(await archive(file('x'.repeat(5 << 20))).toArray());
  async function* pieces(): AsyncGenerator<Buffer> {
    for (let at = 0; at < long.length; at += 65_536) yield long.subarray(at, at + 65_536);
  }
  await assert.rejects(unpack(pieces(), box.target), /oversized header/);
});

for (const ending of ['fails', 'ends early']) {
  test(`a copy that ${ending} within a file keeps the old file and leaves no partial one`, async () => {
    using box = sandbox();
    const whole = Buffer.concat(await archive(file('kept')).toArray());
    async function* interrupted(): AsyncGenerator<Buffer> {
      yield whole.subarray(0, 513);
      if (ending === 'fails') throw new Error('the connection was lost');
    }
    await assert.rejects(unpack(interrupted(), box.kept));
    box.assertUntouched();
  });
}
