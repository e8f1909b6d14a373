import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Journal } from '../../../shared/host/tasks/process-journal.ts';
import { headersIn } from './block.ts';
import { EXPIRE_EVERY_MS } from './log-store.ts';
import { RATE } from './rate-limit.ts';
import { LIVE_BYTES_MAX } from './search.ts';
import { SEARCHES } from './searches.ts';
import { processSource, type Source } from './sources.ts';
import { record, recordedTask, START_MS, StoreBench } from './testing/store-bench.ts';

const web1 = recordedTask('aaaaaaaaaaaa1111', 'shop_web.1');
const web2 = recordedTask('bbbbbbbbbbbb2222', 'shop_web.2');
const db = recordedTask('cccccccccccc3333', 'db.1');

const range = (count: number, from = 0): number[] =>
  Array.from({ length: count }, (_, index) => from + index);

test('[LST1] lines of files and of memory are merged in time order, and selected', async () => {
  await using bench = new StoreBench();
  await bench.run(web1, [record('a', 1), record('d error', 4, { stream: 'stderr' })]);
  await bench.run(db, [record('c error', 3), record('f', 6)]);
  await bench.write(web2, [record('b', 2), record('e', 5, { goesOn: true }), record('e', 5)]);
  const found = async (request: Parameters<StoreBench['search']>[0]): Promise<string> =>
    (await bench.search(request)).lines.join();
  const of = (...references: string[]) => found({ selector: { references } });
  assert.equal(await found({}), 'a,b,c error,d error,ee,f');
  assert.equal(await of('shop_web'), 'a,b,d error,ee');
  assert.equal(await of('shop_web.2', 'id-of-db'), 'b,c error,ee,f');
  for (const reference of [web1.taskId, 'aaaaaaaaaaaa', 'shop_web.1.aaaaaaaaaaaa']) {
    assert.equal(await of(reference), 'a,d error');
  }
  assert.equal(await of('shop'), '');
  assert.equal(await found({ selector: { stack: 'shop', references: ['db'] } }), '');
  assert.equal(await found({ selector: { stack: 'shop' }, text: 'error' }), 'd error');
  const [sinceUs, untilUs] = [(START_MS + 2) * 1000, (START_MS + 4) * 1000];
  assert.equal(await found({ sinceUs, untilUs }), 'b,c error,d error');
  assert.equal(await found({ hasTail: true, tail: 3 }), 'd error,ee,f');
  assert.equal(await found({ hasTail: true, tail: 1, text: 'error' }), 'd error');
  assert.equal(await found({ hasTail: true, tail: 0 }), '');
  assert.equal(await found({ hasTail: true, tail: 99, untilUs }), 'a,b,c error,d error');
});

test('[LST1] the order holds across pages, blocks and files, also for equal times', async () => {
  await using bench = new StoreBench({ bytesMax: 4 << 20 });
  const noise = range(18_000).map(() => randomBytes(40).toString('hex'));
  const text = (at: number): string => `${at} ${noise[at]}`;
  for (const [index, task] of [web1, web2, db].entries()) {
    const own = range(18_000).filter((at) => Math.floor(at / 10) % 3 === index);
    await bench.run(
      task,
      own.map((at) => record(text(at), Math.floor(at / 30))),
    );
  }
  assert.ok(bench.files.length > 2);
  assert.deepEqual((await bench.search()).lines, range(18_000).map(text));
  const { lines } = await bench.search({ hasTail: true, tail: 7005 });
  assert.deepEqual(lines, range(7005, 18_000 - 7005).map(text));
});

test('[LST2] files hold no plain text, and another key reads nothing', async () => {
  await using bench = new StoreBench();
  await bench.run(web1, [record('password=hunter2', 1)]);
  const [file = ''] = bench.files;
  assert.doesNotMatch(file + readFileSync(file, 'latin1'), /hunter2|shop_web|aaaaaaaaaaaa/);
  assert.equal(statSync(file).mode & 0o777, 0o600);
  await bench.restart({ key: Buffer.alloc(32, 2) });
  assert.deepEqual((await bench.search()).lines, []);
});

test('[LST3] wherever the file is torn, a restart loses and repeats no line', async () => {
  await using bench = new StoreBench();
  // Many lines share a time, the streams are slightly out of order, and some lines come in two pieces.
  const records = range(6000).flatMap((at) => {
    const stream = at % 3 === 0 ? 'stderr' : 'stdout';
    const ms = Math.floor(at / 700) * 1500 - (stream === 'stderr' ? 1 : 0);
    if (at % 5 > 0) return [record(String(at), ms, { stream })];
    return [record(String(at), ms, { stream, goesOn: true }), record('', ms, { stream })];
  });
  await bench.run(web1, records);
  const [file = ''] = bench.files;
  const whole = readFileSync(file);
  const headers = headersIn(whole);
  assert.ok(headers.length >= 3);
  const cuts = headers.flatMap(({ offset, length }) => [offset, offset + 9, offset + length - 1]);
  for (const cut of [...cuts, whole.length]) {
    for (const padding of [0, 5000]) {
      await bench.restart({}, () => {
        for (const path of bench.files) rmSync(path);
        writeFileSync(file, Buffer.concat([whole.subarray(0, cut), Buffer.alloc(padding)]));
      });
      await bench.run(web1);
      assert.deepEqual((await bench.search()).lines, range(6000).map(String), `cut at ${cut}`);
    }
  }
});

test('[LST3] a running task continues after a restart, in the middle of a line', async () => {
  await using bench = new StoreBench();
  await bench.write(web1, [record('one', 1), record('tw', 1, { goesOn: true })]);
  await bench.restart();
  await bench.run(web1, [record('o', 1), record('no line end', 2, { goesOn: true })]);
  assert.deepEqual((await bench.search()).lines, ['one', 'two', 'no line end']);
});

test('[LST4] a damaged block is skipped and reported', async () => {
  await using bench = new StoreBench();
  for (const at of range(4))
    await bench.run(recordedTask(`t${at}`, 'web.1'), [record(`${at}`, at)]);
  await bench.restart({}, () => {
    const [file = ''] = bench.files;
    const bytes = readFileSync(file);
    const [first, , third] = headersIn(bytes);
    for (const at of [(first?.offset ?? 0) + 5, (third?.offset ?? 0) + 60]) {
      bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
    }
    writeFileSync(file, bytes);
  });
  const { lines, notes } = await bench.search();
  assert.deepEqual(lines, ['1', '3']);
  assert.match(notes.join(), /damaged log files/);
});

test('[LST5] a noisy service loses its oldest lines, and a quiet one none', async () => {
  const bytesMax = 4 << 20;
  await using bench = new StoreBench({ bytesMax });
  await bench.run(db, [record('quiet', 0)]);
  const noise = range(12_000).map((at) => `${at} ${randomBytes(600).toString('base64')}`);
  await bench.run(
    web1,
    noise.map((text, at) => record(text, at + 1)),
  );
  const used = (): number => bench.files.reduce((sum, file) => sum + statSync(file).size, 0);
  assert.ok(used() <= bytesMax && used() > bytesMax / 2, `${used()} bytes`);
  const [quiet, ...rest] = (await bench.search()).lines;
  assert.equal(quiet, 'quiet');
  assert.ok(rest.length < noise.length);
  assert.deepEqual(rest, noise.slice(-rest.length));
  await bench.restart({ bytesMax: bytesMax / 4 });
  assert.ok(used() <= bytesMax / 4);
});

test('[LST5] expired lines are not returned, and their files are deleted', async (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] });
  let nowMs = START_MS;
  await using bench = new StoreBench({ nowMs: () => nowMs });
  bench.store.setKeep(60_000);
  await bench.run(web1, [record('old', 0)]);
  nowMs += 50_000;
  await bench.run(web2, [record('new', 50_000)]);
  nowMs += 20_000;
  assert.deepEqual((await bench.search()).lines, ['new']);
  assert.equal(bench.files.length, 2);
  t.mock.timers.tick(EXPIRE_EVERY_MS);
  assert.equal(bench.files.length, 1);
});

test('[LST6] a flood is cut to the rate, every line is accounted for, and the last ones stay', async () => {
  await using bench = new StoreBench();
  const count = 150_000;
  await bench.run(
    web1,
    range(count).map((at) => record(String(at), Math.floor(at / 50))),
  );
  const { lines } = await bench.search();
  const dropped = lines.flatMap((line) => /^\[skein: (\d+) lines/.exec(line)?.[1] ?? []);
  const kept = lines.length - dropped.length;
  assert.equal(kept + dropped.reduce((sum, each) => sum + Number(each), 0), count);
  assert.ok(kept >= RATE.burstLines && kept < RATE.burstLines + 4 * RATE.linesPerSecond, `${kept}`);
  assert.deepEqual(lines.slice(-100), range(100, count - 100).map(String));
});

test('[LST7] a full disk stops the writing, and the gap is counted', async () => {
  let freeBytes = 4;
  await using bench = new StoreBench({ diskSpace: () => ({ freeBytes, totalBytes: 100 }) });
  await bench.write(
    web1,
    range(9000).map((at) => record(String(at), at)),
  );
  assert.deepEqual(bench.files, []);
  assert.deepEqual(bench.warnings, ['cannot store task logs']);
  const during = await bench.search();
  assert.deepEqual(during.notes, ['cannot store logs: the disk is almost full']);
  assert.ok(during.lines.length < 2100, 'only one block waits in memory');
  freeBytes = 50;
  await bench.run(web1);
  const lost = 9000 - during.lines.length;
  const { lines, notes } = await bench.search();
  const gap = `[skein: ${lost} lines were not stored: the disk was full or failed]`;
  assert.deepEqual([lines, notes], [[gap, ...during.lines], []]);
});

test('[LST7] a directory that cannot be written does not hold a task back', async () => {
  await using bench = new StoreBench();
  writeFileSync(join(bench.directory, 'file'), '');
  await bench.restart({ directory: join(bench.directory, 'file', 'logs') });
  await bench.run(web1, [record('lost', 1)]);
  assert.match((await bench.search()).notes.join(), /cannot store logs: not a directory/);
});

test('[LST8] following gets each line once, also when it is flushed during the search', async () => {
  await using bench = new StoreBench();
  await bench.write(web1, [record('past', 1)]);
  const search = bench.open({ follow: true, selector: { references: ['shop_web'] } });
  await bench.run(db, [record('other', 2)]);
  await bench.run(web1, [record('new', 3)]);
  assert.deepEqual(await bench.page(search), { lines: ['past'], notes: [], endOfPast: true });
  assert.deepEqual((await bench.page(search)).lines, ['new']);
  const waiting = bench.page(search);
  await bench.run(web2, [record('later task', 4)]);
  assert.deepEqual((await waiting).lines, ['later task']);
});

test('[LST8] a reader that does not read misses lines, and idle searches make room', async () => {
  await using bench = new StoreBench();
  const { search } = await bench.search({ follow: true });
  await bench.run(
    web1,
    range(20_000).map((at) => record('x'.repeat(1000), at)),
  );
  const { notes } = await bench.page(search);
  const skipped = Number(/skipped (\d+) new lines/.exec(notes.join())?.[1]);
  assert.ok((20_000 - skipped) * 1000 <= LIVE_BYTES_MAX, notes.join());
  assert.equal((await bench.search()).lines.length, 20_000);
  const others = range(SEARCHES.countMax).map(() => bench.open({}));
  await assert.rejects(bench.page(search), /too many log searches/);
  await assert.doesNotReject(bench.page(others[0] ?? 0));
});

test('[LST9] the task that ended last is known for each replica, even without output', async () => {
  let nowMs = START_MS;
  await using bench = new StoreBench({ nowMs: () => (nowMs += 1) });
  await bench.run(web1, [record('first', 0)]);
  await bench.run(recordedTask('silent', 'shop_web.1'));
  await bench.write(recordedTask('running', 'shop_web.1'), [record('still here', 0)]);
  await bench.run(web2, [record('second', 0)]);
  await bench.run(db, [record('other', 0)]);
  await bench.restart();
  const ended = await bench.store.endedTasks({ references: ['shop_web'], stack: '', nodeIds: [] });
  assert.deepEqual(ended.map(({ task }) => task.taskId).toSorted(), [web2.taskId, 'silent']);
});

test('[LST10] a journal is followed across rotations and a restart', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-journal-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const options = { sourceOf: () => processSource(directory) };
  await using bench = new StoreBench(options);
  const journal = new Journal(directory, 400);
  const append = (at: number): void =>
    journal.append('stdout', [Buffer.from(`${at}`)], START_MS + at);
  range(15).forEach(append);
  bench.store.put(web1);
  for (const at of range(60, 15)) {
    append(at);
    if (at === 40) await bench.restart(options).then(() => bench.store.put(web1));
    if (at % 7 > 0) continue;
    while (!(await bench.search()).lines.includes(`${at}`)) await nextTurn();
  }
  await bench.run(web1);
  assert.deepEqual((await bench.search()).lines, range(75).map(String));
});

test('[LST11] a reader that is too far behind skips to the last lines', async () => {
  const stalled = Promise.withResolvers<void>();
  const source: Source = async ({ tail, take, signal }) => {
    take(tail === 'all' ? record('first', 1) : record('last', 9));
    stalled.resolve();
    if (tail === 'all') await once(signal, 'abort');
    return { is: 'complete' };
  };
  await using bench = new StoreBench({ sourceOf: () => source });
  const drained = bench.run(web1);
  await stalled.promise;
  bench.store.hurry(web1.taskId);
  await drained;
  assert.match(
    (await bench.search()).lines.join(),
    /^first,\[skein: lines may be missing.*\],last$/,
  );
});
