import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import { clusterOverLane } from '../lane-cluster.ts';
import { eventStream, SEND_MS, STREAMS_PER_TOKEN_MAX } from './event-stream.ts';
import { SharedView } from './shared-view.ts';

const cluster = clusterOverLane({ call: () => assert.fail('no call is expected') });

test('[CNS6] pages share one read, and a page that fell behind gets one patch', async () => {
  const closed = new AbortController();
  let [reads, count] = [0, 0];
  let change: (() => void) | undefined;
  const view = new SharedView(({ rerender }) => {
    change = () => ((count += 1), rerender());
    return { read: () => ((reads += 1), Promise.resolve(() => ({ count }))) };
  }, cluster);
  const join = () => view.join({ cluster, wake: () => undefined }, closed.signal);
  const [fast, slow] = [join(), join()];
  await turn();
  for (const page of [fast, slow]) assert.match(page.take(), /"view":\{"count":0\}/);
  for (const expected of [1, 2, 3]) {
    change?.();
    assert.match(fast.take(), new RegExp(`"fields":\\{"count":${expected}\\}`));
  }
  assert.equal(slow.take(), 'data: {"type":"patch","patch":{"fields":{"count":3},"lists":{}}}\n\n');
  closed.abort();
  assert.deepEqual([reads, view.ended.aborted], [1, true]);
});

function requestOf(id: string, signal: AbortSignal, disconnect = (): void => assert.fail()) {
  const token = ApiToken.create({ id });
  const tokens = { Identify: () => Promise.resolve({ token }) };
  return { token, signal, disconnect, cluster: { tokens }, headers: {}, onError: assert.ifError };
}

test('[CNS8] a reader that stops reading is disconnected', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const closed = new AbortController();
  const take = t.mock.fn(() => 'data: {}\n\n');
  const { body } = eventStream(
    requestOf('slow', closed.signal, () => closed.abort()),
    () => [{ take }],
  );
  assert.ok(Symbol.asyncIterator in body);
  await body[Symbol.asyncIterator]().next();
  t.mock.timers.tick(SEND_MS);
  assert.deepEqual([closed.signal.aborted, take.mock.callCount()], [true, 1]);
});

const open = ({ signal }: AbortController) => eventStream(requestOf('many', signal), () => []);

test('a token has a limited number of streams', () => {
  const streams = Array.from({ length: STREAMS_PER_TOKEN_MAX + 1 }, () => new AbortController());
  const extra = streams.pop() ?? assert.fail();
  streams.forEach(open);
  assert.throws(() => open(extra), { status: 429 });
  streams[0]?.abort();
  assert.equal(open(extra).status, 200);
});
