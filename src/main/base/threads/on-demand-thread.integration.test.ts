import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { silentLog } from '../../log.ts';
import { OnDemandThread } from './on-demand-thread.ts';
import type { EchoData, FromEcho, ToEcho } from './testing/echo-entry.ts';

const WAIT_MS = 60_000;

test('[HTTP41] a use that races with the exit is served, by the old thread or by a new one', async (t) => {
  const questions: PromiseWithResolvers<boolean>[] = [];
  const values: unknown[] = [];
  let ends = 0;
  const thread = new OnDemandThread<ToEcho, FromEcho>({
    name: 'echo',
    entry: new URL('./testing/echo-entry.ts', import.meta.url),
    data: { mode: 'async' } satisfies EchoData,
    log: silentLog,
    idleMs: 1,
    onStart: () => undefined,
    onMessages: (messages) => void values.push(...messages.map(({ value }) => value)),
    onEnd: () => (ends += 1),
    onFailure: assert.ifError,
    isBusy: () => {
      const question = Promise.withResolvers<boolean>();
      questions.push(question);
      return question.promise;
    },
  });
  t.after(() => thread.stop());
  const nextQuestion = () => until('the idle time is over', WAIT_MS, () => questions.shift());

  const first = thread.wake();
  const outdated = await nextQuestion();
  thread.wake()?.send({ kind: 'echo', value: 'during the question' });
  outdated.resolve(false);
  (await nextQuestion()).resolve(true);
  await until('the thread answers', WAIT_MS, () => values.length === 1);
  assert.equal(thread.lane, first);

  const last = await nextQuestion();
  last.resolve(false);
  await last.promise;
  assert.equal(thread.isStarted, false);
  thread.wake()?.send({ kind: 'echo', value: 'during the exit' });
  await until('the next thread answers', WAIT_MS, () => values.length === 2 && first?.dropped);
  assert.equal(ends, 0, "the exit of the old thread must not fail the new one's work");
});
