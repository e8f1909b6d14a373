/** Large files in a mirror. The tests read the process's I/O counters, so they run one by one. */
import assert from 'node:assert/strict';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { TEST_SEED } from '../../../../test/support/seed.ts';
import { Random } from '../../../shared/kit/random.ts';
import { CaptureDirectory } from './capture-directory.ts';
import { Directory } from '../directories.ts';
import { FakeEngine, whyNoDisk } from '../testing/fake-engine.ts';
import { describeTree, shell, whyNoCopies } from '../testing/trees.ts';

const MIB = 1 << 20;

/** `put FILE OFFSET LENGTH [SOURCE]` overwrites a part of a file. */
const PUT =
  'put() { head -c $3 ${4:-/dev/urandom} | dd of=$1 seek=$2 oflag=seek_bytes conv=notrunc status=none; }';

/** Of this process and the programs that it has run. */
const counter = (name: 'rchar' | 'wchar'): number =>
  Number(new RegExp(`${name}: (\\d+)`).exec(readFileSync('/proc/self/io', 'utf8'))?.[1]);

async function setUp(t: TestContext, script: string) {
  const engine = await FakeEngine.start('ext4');
  t.after(() => engine[Symbol.dispose]());
  const { path } = await engine.create('data');
  const open = async (id: string): Promise<CaptureDirectory> =>
    await CaptureDirectory.open(await Directory.open(engine, 'data', id));
  const change = (commands: string): string => shell(path, `${PUT}\n${commands}`);
  const mirror = await open('mirror');
  change(script);
  await mirror.prepare(path, t.signal);
  /** The part of a capture from the pause on. */
  const finish = async (into = mirror): Promise<void> => {
    await into.finish(path, [], t.signal);
    await into.verify(t.signal);
    assert.equal(describeTree(into.directory.path), describeTree(path));
  };
  return { path, copy: mirror.directory.path, mirror, open, change, finish };
}

describe('changed blocks', { skip: whyNoCopies() || whyNoDisk('ext4') }, () => {
  test('[VND17] [VND15] the pause reads a large file once, and writes only the pages that have changed', async (t) => {
    const { path, copy, mirror, change } = await setUp(t, 'head -c 16M /dev/urandom >table');
    mirror.takeWrittenBytes();
    change('put table 8192 8192');
    await mirror.prepare(path, t.signal);
    assert.equal(mirror.takeWrittenBytes(), 8192);
    change('put table 262100 100; put table 1M 4096 /dev/zero; put table 16M 10');
    const [read, written] = [counter('rchar'), counter('wchar')];
    await mirror.finish(path, [], t.signal);
    assert.ok(counter('rchar') - read < 20 * MIB, `read ${counter('rchar') - read} bytes`);
    assert.ok(counter('wchar') - written < MIB, `wrote ${counter('wchar') - written} bytes`);
    assert.equal(mirror.takeWrittenBytes(), 3 * 4096 + 10);
    await mirror.verify(t.signal);
    assert.equal(describeTree(copy), describeTree(path));
  });

  test(`[VND17] [VND1] [VND2] a large file keeps its content, holes and attributes, seed ${TEST_SEED}`, async (t) => {
    const { path, copy, mirror, change, finish } = await setUp(
      t,
      'put dense 0 3M; put image 63M 2M; setfattr -n user.old -v 1 dense',
    );
    const random = new Random(TEST_SEED);
    const at = (): number => MIB + random.below(2 * MIB);
    for (const commands of [
      `put dense ${at()} 300000; put image 67108000 9000; chown 7:8 dense; chmod 4750 dense`,
      `truncate -s ${at()} dense; setfattr -x user.old dense; setfacl -m u:42:r image`,
      `truncate -s 4M dense; put dense ${at()} 1; put image ${at()} 5000`,
      `touch -r dense time; put dense ${at()} 1; touch -r time dense; fallocate -p -o 63M -l 1M image`,
      `truncate -s ${at()} dense; truncate -s 4M dense; mv image other; mv dense image; mv other dense`,
    ]) {
      change(commands);
      if (random.below(2) === 0) await mirror.prepare(path, t.signal);
      await finish();
      for (const name of ['dense', 'image']) {
        const [theirs, ours] = [statSync(join(path, name)), statSync(join(copy, name))];
        assert.ok(ours.blocks <= theirs.blocks + 64, `${name} has lost holes: ${commands}`);
      }
    }
  });

  test('[VND45] [VND12] a file that has another name is replaced, and never written to', async (t) => {
    const { path, copy, mirror, open, change, finish } = await setUp(
      t,
      'put table 0 2M; put left 0 2M; ln left right',
    );
    change('cp right new; mv new right; put left 0 1; put table 0 1');
    await finish();
    const frozen = describeTree(copy);
    const second = await open('second');
    await second.linkTo(mirror, t.signal);
    change('put table 4096 100; chmod 600 left');
    await second.prepare(path, t.signal);
    second.takeWrittenBytes();
    change('put table 8192 100');
    await finish(second);
    assert.deepEqual([describeTree(copy), second.takeWrittenBytes()], [frozen, 4096]);
  });

  test('[VND17] [VND11] a wrong byte in a block that was not written fails the capture, and the next repairs it', async (t) => {
    const { path, copy, mirror, change, finish } = await setUp(t, 'yes | head -c 2M >table');
    change('put table 0 100');
    await mirror.finish(path, [], t.signal);
    change(`put ${copy}/table 1M 1 /dev/zero`);
    await assert.rejects(mirror.verify(t.signal), /differs from the original in file "table"/);
    await mirror.prepare(path, t.signal);
    await finish();
  });

  test('[VND45] a symbolic link in the mirror leads no write out of it', async (t) => {
    const { copy, change, finish } = await setUp(t, 'mkdir db; put db/table 0 2M');
    const outside = join(copy, '../outside');
    change(`mv ${copy}/db ${outside}; ln -s ../outside ${copy}/db; put db/table 0 100`);
    const before = describeTree(outside);
    await finish();
    assert.equal(describeTree(outside), before);
  });
});
