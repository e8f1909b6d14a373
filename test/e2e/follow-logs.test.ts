/** `skein service logs --follow` while managers are killed, stopped and started again: each line once. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { test } from 'node:test';
import { Managers } from '../support/managers.ts';
import { killMarked } from '../support/programs.ts';
import { run } from '../support/run.ts';
import { Undo } from '../support/undo.ts';
import { SKEIN } from '../support/skein-command.ts';

/** Numbers its lines, many of one moment. */
const WRITER =
  'i=0; while true; do i=$((i + 1)); echo "$i"; [ $((i % 40)) = 0 ] && sleep 0.05; done';

/** The numbers that each task has written, as they were read. */
function byTask(text: string): ReadonlyMap<string, readonly number[]> {
  const lines = text.split('\n').slice(0, -1);
  const pairs = lines.map(
    (line) => /^(web\.\d)\.\w{12}@\S+ +\| (\d+)$/.exec(line) ?? assert.fail(line),
  );
  const groups = Map.groupBy(pairs, ([, task]) => task ?? '');
  return new Map([...groups].map(([task, all]) => [task, all.map(([, , n]) => Number(n))]));
}

test('logs are followed over a leader’s kill and an own manager’s restart, line by line', async () => {
  using undo = new Undo();
  const mark = `SKEIN_TEST_FOLLOW=${process.pid}`;
  undo.add('end the tasks, which outlive their workers', () => killMarked(mark));
  const managers = new Managers(undo);
  await managers.start(3);
  for (const name of ['w1', 'w2']) {
    await managers.addWorker(name, { executor: 'process', env: {} });
  }
  const leader = await managers.leader();
  const own = managers.all.find((manager) => manager !== leader) ?? assert.fail();
  const at = ['--socket', own.socketPath];
  const flags = ['--name=web', '--replicas=2', `--env=${mark}`];
  run(SKEIN, 'service', 'create', ...at, ...flags, 'none', 'sh', '-c', WRITER);

  const reader = spawn(SKEIN, ['service', 'logs', '--follow', ...at, 'web']);
  undo.add('end the reader', () => reader.kill('SIGKILL'));
  let [printed, complaints] = ['', ''];
  reader.stdout.on('data', (chunk) => (printed += String(chunk)));
  reader.stderr.on('data', (chunk) => (complaints += String(chunk)));
  const goesOn = async (): Promise<void> => {
    const before = byTask(printed);
    await managers.until('both tasks are heard of again', () => {
      assert.equal(reader.exitCode, null, complaints);
      const now = byTask(printed);
      const isReceived = (task: string): boolean =>
        (now.get(task)?.length ?? 0) > (before.get(task)?.length ?? 0) + 200;
      return Promise.resolve(isReceived('web.1') && isReceived('web.2'));
    });
  };
  await goesOn();
  await leader.daemon.kill();
  await goesOn();
  leader.daemon.start();
  await own.daemon.kill();
  own.daemon.start();
  await goesOn();
  // The one that leads now hands over. It stays down, unless it is the reader's only way in.
  const last = await managers.leader();
  await last.daemon.stop();
  if (last === own) own.daemon.start();
  await goesOn();

  const received = byTask(printed);
  assert.deepEqual([...received.keys()].toSorted(), ['web.1', 'web.2']);
  for (const [task, numbers] of received) {
    const wrong = numbers.findIndex((number, index) => number !== index + 1);
    assert.equal(
      wrong,
      -1,
      `${task} goes on with ${numbers.slice(wrong - 1, wrong + 2).join(', ')}`,
    );
  }
  reader.kill('SIGINT');
  const code = await new Promise((resolve) => reader.on('close', resolve));
  assert.equal(code, 0);
  // Where a manager takes long to come back, the reader is told.
  assert.match(complaints, /^(?:cannot read logs from a manager .*\n)*$/);
});
