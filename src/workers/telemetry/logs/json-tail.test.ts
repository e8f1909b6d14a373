/** The log store on the files of Docker's `json-file` driver. */
import assert from 'node:assert/strict';
import { appendFileSync, mkdtempSync, renameSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { engineClient } from '../../../shared/host/docker/client.ts';
import { type Gap, GAPS } from './reading.ts';
import { containerSource } from './sources.ts';
import { recordedTask, START_MS, StoreBench } from './testing/store-bench.ts';

const TASK = recordedTask('t1', 'web.1');
const marker = (gap: Gap): string => `[skein: lines may be missing here: ${GAPS[gap]}]`;

/** A store that has read the line `first`. */
async function open(t: TestContext, hasTty = false) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-json-log-'));
  const path = join(directory, 'c1-json.log');
  const docker = engineClient({ socketPath: join(directory, 'no-engine.sock') });
  const running = { id: 'c1', pid: 1, hasTty, jsonLog: { path, filesMax: 2 } };
  const losses: string[] = [];
  const options = {
    sourceOf: () => containerSource(docker, 'c1', running),
    onLoss: (_: string, cause: string) => void losses.push(cause),
  };
  const bench = new StoreBench(options);
  t.after(async () => {
    await bench[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  let atMs = START_MS;
  const write = (text: string, end = '\n'): void => {
    const time = new Date((atMs += 100)).toISOString();
    appendFileSync(path, `${JSON.stringify({ log: text + end, stream: 'stdout', time })}\n`);
  };
  const expected: string[] = [];
  const stored = async (): Promise<string[]> => (await bench.search()).lines;
  const gains = async (...lines: string[]): Promise<void> => {
    expected.push(...lines);
    await until(
      'the last line is stored',
      30_000,
      async () => (await stored()).at(-1) === lines.at(-1),
    );
    assert.deepEqual(await stored(), expected);
  };
  const restart = async (between: () => void): Promise<void> => {
    await bench.restart(options, between);
    bench.store.put(TASK);
  };
  write('first');
  bench.store.put(TASK);
  await gains('first');
  const rotate = (text: string): void => {
    renameSync(path, `${path}.1`);
    write(text);
  };
  return { path, losses, write, rotate, gains, restart };
}

test('[LST12] a truncated file is read again, also if it has already grown past the old end', async (t) => {
  const { path, losses, write, gains } = await open(t);
  for (const text of ['a', 'longer than all before it']) {
    truncateSync(path);
    write(text);
    await gains(marker('truncated'), text);
  }
  assert.deepEqual(losses, [GAPS.truncated, GAPS.truncated]);
});

test('[LST12] zeros and torn lines are skipped, and marked only once', async (t) => {
  const { path, write, gains, restart } = await open(t);
  for (const damage of [Buffer.alloc(100), Buffer.alloc((1 << 20) - 20), '{"log":"to', 'null\n']) {
    appendFileSync(path, damage);
    write(`after ${damage.length} {"log":"`);
    await gains(marker('damaged'), `after ${damage.length} {"log":"`);
  }
  await restart(() => write('last'));
  await gains('last');
});

test('[LST12] a rotation is marked only if a file may have been missed', async (t) => {
  const { write, rotate, gains, restart } = await open(t);
  write('a');
  rotate('b');
  await gains('a', 'b');
  write('c');
  for (const text of ['lost', 'd', 'e']) rotate(text);
  await gains('c', marker('rotated'), 'd', 'e');
  await restart(() => rotate('f'));
  await gains('f');
  await restart(() => ['lost', 'g', 'h'].forEach(rotate));
  await gains(marker('rotated'), 'g', 'h');
});

test("[LST12] a long log resumes at the right line, and a terminal's pieces are joined", async (t) => {
  const { write, gains, restart } = await open(t, true);
  const lines = Array.from({ length: 6000 }, (_, at) => `línea ${at}`);
  for (const half of [lines.slice(0, 4000), lines.slice(4000)]) {
    await restart(() => half.forEach((line) => write(line, '\r\n')));
    await gains(...half);
  }
  write('one ', '');
  write('line');
  await gains('one line');
});

test('[LST13] a truncation while the store was stopped is marked', async (t) => {
  const { path, write, gains, restart } = await open(t);
  await restart(() => truncateSync(path));
  write('next');
  await gains(marker('gone'), 'next');
});

test("[PRV30] the loss of a preview's lines is no problem of the node", async () => {
  const losses: string[] = [];
  await using bench = new StoreBench({
    sourceOf: () => () => Promise.reject(new Error('I/O error')),
    onLoss: (_, cause) => void losses.push(cause),
  });
  bench.store.put({ ...TASK, isPreview: true });
  await until('a search reports the loss', 30_000, async () =>
    (await bench.search()).notes.join().includes('cannot read the log of web.1'),
  );
  assert.deepEqual(losses, []);
});

test('[LST13] a log whose reads keep failing is reported', async () => {
  const lost = Promise.withResolvers<string>();
  await using bench = new StoreBench({
    sourceOf: () => () => Promise.reject(new Error('I/O error')),
    onLoss: (_, cause) => lost.resolve(cause),
  });
  bench.store.put(TASK);
  assert.equal(await lost.promise, 'cannot read the log of web.1: I/O error');
  assert.match((await bench.search()).notes.join(), /cannot read the log of web.1/);
});
