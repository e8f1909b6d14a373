import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LogSubscriptionOptions, SubscribeLogsMessage } from '../../wire/gen/logbroker.ts';
import { Code, RpcError } from '../../rpc/errors.ts';
import { noLeader, redirected, stopping } from '../../rpc/unavailable.ts';
import { LogReader } from './logs.ts';

const linesOf = (...seconds: readonly number[]): SubscribeLogsMessage =>
  SubscribeLogsMessage.create({ messages: seconds.map((at) => ({ timestamp: { seconds: at } })) });

/** The times of the lines that are read from a manager whose first answer ends with this error. */
function followOver(ending: RpcError): Promise<(number | undefined)[]> {
  let calls = 0;
  const logs = {
    async *SubscribeLogs() {
      calls += 1;
      yield await Promise.resolve(linesOf(1, 2));
      if (calls === 1) throw ending;
      yield linesOf(3);
    },
  };
  const request = { selector: {}, options: LogSubscriptionOptions.create({ follow: true }) };
  const { signal } = new AbortController();
  const clock = { nowMs: () => 0, sleep: () => Promise.resolve() };
  const parts = { signal, onOutage: assert.fail, before: () => Promise.resolve() };
  return Array.fromAsync(
    new LogReader({ logs, clock }, request, parts),
    (line) => line.timestamp?.seconds,
  );
}

for (const [what, error] of [
  ['its manager stops', stopping()],
  ['nobody leads', noLeader()],
  ['two managers differ on who leads', redirected('10.0.0.1:2377')],
] as const) {
  test(`a follower goes on with each line once when ${what}`, async () => {
    assert.deepEqual(await followOver(error), [1, 2, 3]);
  });
}

test('a log follower ends on an error that is no manager outage', async () => {
  await assert.rejects(followOver(new RpcError(Code.UNKNOWN, 'broken')), /broken/);
});
