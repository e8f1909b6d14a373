import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import type { Succession } from '../../../../shared/model/services/succession.ts';
import { SuccessionWait } from './succession-wait.ts';

/** The simulated second in which the wait ends. */
async function endOf(
  succession: Partial<Succession>,
  openAt: (second: number) => number[] | undefined,
  labels: Record<string, string> = {},
): Promise<number> {
  const clock = { second: 0, now: (): number => clock.second * 1000 };
  const wait = new SuccessionWait(
    { ports: [80], httpPorts: [], isAnywhere: false, isRequired: false, ...succession },
    labels,
    clock,
  );
  for (; clock.second < 1000; clock.second += 1) {
    try {
      if (await wait.isOver('127.0.0.1', openAt(clock.second))) return clock.second;
    } catch (error) {
      if (!(error instanceof TemporaryError)) throw error;
    }
  }
  return Infinity;
}

test('[SVC92] a task waits for all ports, or for as many others', async () => {
  assert.equal(await endOf({ ports: [80, 90] }, (at) => (at < 40 ? [90] : [80, 90])), 40);
  assert.equal(await endOf({}, (at) => (at < 10 ? [] : [81])), 13);
  assert.equal(
    await endOf({ ports: [80, 41_000] }, (at) => (at < 20 ? [42_000] : [80, 42_000])),
    23,
  );
  assert.equal(await endOf({}, () => undefined), 3);
});

test('[SVC92] a release may drop a port, but not the last one while clients use it', async () => {
  assert.equal(await endOf({}, () => []), 60);
  assert.equal(await endOf({}, () => [], { 'com.skein.start-timeout': '10m' }), 600);
  assert.equal(await endOf({ ports: [80, 90], isRequired: true }, () => [80]), 60);
  assert.equal(await endOf({ isRequired: true }, (at) => (at < 200 ? [] : [80])), 200);
  await assert.rejects(
    endOf({ isRequired: true }, () => []),
    /port 80 accepted no connection within 5m/,
  );
});

test('[SVC92] the successor of an HTTP server must answer, and then last', async () => {
  const replies = ['', '', '', '-ERR unknown command\r\n', 'HTTP/1.1 400 Bad Request\r\n\r\n'];
  const requests: string[] = [];
  await using server = createServer((socket) =>
    socket.once('data', (data) => {
      requests.push(String(data));
      socket.end(replies.shift() ?? '');
    }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  assert.equal(
    await endOf({ ports: [address.port], httpPorts: [address.port] }, () => [address.port]),
    5,
  );
  assert.equal(requests.length, 5);
  assert.doesNotMatch(requests.join(''), /host:/i);
});
