import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { test } from 'node:test';
import { TaskState, TaskStatus } from '../../../shared/wire/gen/types.ts';
import type { StatusUpdate } from './tasks.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { Random } from '../../../shared/kit/random.ts';
import { VirtualTime } from '../leader/testing/virtual-time.ts';
import { GATHERING } from './core/report-gathering.ts';
import { Reporter, type Send } from './reporter.ts';

const { PREPARING, READY, STARTING, RUNNING, COMPLETE, SHUTDOWN, FAILED } = TaskState;
const status = (state: TaskState): TaskStatus => TaskStatus.create({ state });
const brief = (updates: readonly StatusUpdate[]): string =>
  updates.map((u) => `${u.taskId}=${u.status.state}`).join(' ');

/** A manager that answers each call when the test says so. */
class Calls {
  readonly calls: { readonly text: string; readonly answer: PromiseWithResolvers<void> }[] = [];
  readonly send: Send = (updates) => {
    const answer = Promise.withResolvers<void>();
    this.calls.push({ text: brief(updates), answer });
    return answer.promise;
  };

  async settle(): Promise<void> {
    for (let i = 0; i < 5; i += 1) await nextTurn();
  }

  get texts(): string[] {
    return this.calls.map(({ text }) => text);
  }
}

test('[AGT7] what gathers goes in one call, one call at a time, the newest of each task', async () => {
  const calls = new Calls();
  const reporter = new Reporter(assert.ifError);
  reporter.report('a', status(PREPARING));
  reporter.open(calls.send);
  reporter.report('a', status(STARTING));
  reporter.report('b', status(STARTING));
  reporter.report('a', status(PREPARING));
  await calls.settle();
  assert.deepEqual(calls.texts, [`a=${STARTING} b=${STARTING}`]);
  reporter.report('b', status(RUNNING));
  reporter.report('c', status(RUNNING));
  reporter.forget('c');
  await calls.settle();
  assert.equal(calls.calls.length, 1, 'the first call is still under way');
  calls.calls[0]?.answer.resolve();
  await calls.settle();
  assert.deepEqual(calls.texts.slice(1), [`b=${RUNNING}`]);
});

test('[AGT7] statuses whose report failed are sent in the next session, unless newer ones replace them', async () => {
  const first = new Calls();
  const failures: unknown[] = [];
  const reporter = new Reporter((error) => void failures.push(error));
  reporter.open(first.send);
  reporter.report('a', status(STARTING));
  reporter.report('b', status(STARTING));
  await first.settle();
  reporter.report('a', status(RUNNING));
  first.calls[0]?.answer.reject(new RpcError(Code.UNAVAILABLE, 'gone'));
  await first.settle();
  assert.equal(failures.length, 1);
  assert.equal(first.calls.length, 1, 'nothing more in a session that failed');
  const second = new Calls();
  reporter.open(second.send);
  await second.settle();
  assert.deepEqual(second.texts, [`a=${RUNNING} b=${STARTING}`]);
});

test('[AGT7] a call of an old session that fails late does not harm the new one', async () => {
  const old = new Calls();
  const fresh = new Calls();
  const reporter = new Reporter(assert.ifError);
  reporter.open(old.send);
  reporter.report('a', status(RUNNING));
  await old.settle();
  reporter.close();
  reporter.open(fresh.send);
  await old.settle();
  old.calls[0]?.answer.reject(new RpcError(Code.CANCELLED, 'the connection was closed'));
  await fresh.settle();
  assert.deepEqual(fresh.texts, [`a=${RUNNING}`]);
});

test('[AGT7] a report that the manager answers with NotFound is not repeated', async () => {
  const calls = new Calls();
  const reporter = new Reporter(assert.ifError);
  reporter.open(calls.send);
  reporter.report('a', status(RUNNING));
  await calls.settle();
  calls.calls[0]?.answer.reject(new RpcError(Code.NOT_FOUND, 'node not registered'));
  await calls.settle();
  assert.equal(calls.calls.length, 1);
});

test('[AGT7] very many statuses go in several calls', async () => {
  const calls = new Calls();
  const reporter = new Reporter(assert.ifError);
  for (let i = 0; i < 4500; i += 1) reporter.report(`t${i}`, status(RUNNING));
  reporter.open(calls.send);
  for (let i = 0; i < 3; i += 1) {
    await calls.settle();
    calls.calls[i]?.answer.resolve();
  }
  await calls.settle();
  assert.deepEqual(
    calls.texts.map((text) => text.split(' ').length),
    [2000, 2000, 500],
  );
});

/** A reporter on a simulated clock, whose manager takes `answerMs` for each call. */
async function connected(answerMs = 0) {
  const time = new VirtualTime(new Random(1n));
  const reporter = new Reporter(assert.ifError, time.turns);
  const calls: string[] = [];
  reporter.open((updates) => {
    calls.push(brief(updates));
    return new Promise((resolve) => void time.after(answerMs, resolve));
  });
  await time.pass(1);
  const sentWithin = async (ms: number): Promise<string[]> => {
    await time.pass(ms);
    return calls.splice(0);
  };
  const beginBurst = async (): Promise<void> => {
    for (let i = 0; i < GATHERING.burstTasks; i += 1) reporter.report(`t${i}`, status(STARTING));
    await sentWithin(GATHERING.waitMs + 1);
  };
  return { time, reporter, sentWithin, beginBurst };
}

test('[AGT42] a single start is reported at once, without the states that lead to it', async () => {
  const { reporter, sentWithin } = await connected();
  const launched = TaskStatus.create({
    state: STARTING,
    runtimeStatus: { case: 'container', value: { pid: 7 } },
  });
  for (const awaited of [status(READY), launched, status(RUNNING)]) {
    reporter.report('a', status(awaited.state === READY ? PREPARING : STARTING));
    assert.deepEqual(await sentWithin(100), []);
    reporter.report('a', awaited);
    assert.deepEqual(await sentWithin(1), [`a=${awaited.state}`]);
  }
  assert.deepEqual(await sentWithin(1000), []);
});

test('[AGT42] later statuses do not extend the wait', async () => {
  const { reporter, sentWithin } = await connected();
  reporter.report('a', status(PREPARING));
  assert.deepEqual(await sentWithin(249), []);
  reporter.report('b', status(STARTING));
  assert.deepEqual(await sentWithin(2), [`a=${PREPARING} b=${STARTING}`]);
});

test('[AGT42] a wait that ends during a call is followed by the next call', async () => {
  const { reporter, sentWithin } = await connected(1000);
  reporter.report('a', status(READY));
  await sentWithin(1);
  reporter.report('a', status(STARTING));
  assert.deepEqual(await sentWithin(1000), [`a=${STARTING}`]);
});

test('[AGT42] in a burst, starts wait, but an error or an end does not', async () => {
  const retrying = TaskStatus.create({ state: PREPARING, err: 'no such image' });
  for (const urgent of [retrying, ...[COMPLETE, SHUTDOWN, FAILED].map(status)]) {
    const { reporter, sentWithin, beginBurst } = await connected();
    await beginBurst();
    reporter.report('a', status(RUNNING));
    assert.deepEqual(await sentWithin(100), []);
    reporter.report('b', urgent);
    assert.deepEqual(await sentWithin(1), [`a=${RUNNING} b=${urgent.state}`]);
  }
});

test('[AGT42] tasks that hang or are gone do not delay a start', async () => {
  const { time, reporter, sentWithin, beginBurst } = await connected();
  await beginBurst();
  await time.pass(GATHERING.burstMs);
  reporter.report('a', status(RUNNING));
  assert.deepEqual(await sentWithin(1), [`a=${RUNNING}`]);
  await beginBurst();
  reporter.forget('t0');
  reporter.report('b', status(RUNNING));
  assert.deepEqual(await sentWithin(1), [`b=${RUNNING}`]);
});

test('[AGT42] a hundred starts over three seconds share a few calls, and the last is not late', async () => {
  const { time, reporter, sentWithin } = await connected();
  for (let i = 1; i <= 100; i += 1) {
    reporter.report(`t${i}`, status(STARTING));
    time.after(30 * i, () => reporter.report(`t${i}`, status(RUNNING)));
  }
  const calls = await sentWithin(3001);
  const updates = calls.flatMap((call) => call.split(' '));
  assert.equal(updates.filter((update) => update.endsWith(`=${RUNNING}`)).length, 100);
  assert.ok(calls.length <= 16, `${calls.length} calls`);
});
