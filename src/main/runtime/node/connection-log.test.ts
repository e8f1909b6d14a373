import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '../../log.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { ConnectionLog } from './connection-log.ts';

const ADDRESS = '192.0.2.1:2377';

function setUp(identity: { role?: Role; notBeforeMs?: number; notAfterMs?: number } = {}) {
  const lines: string[] = [];
  const add = (fields: object, text: string): void =>
    void lines.push(`${text} ${JSON.stringify(fields)}`);
  let nowMs = 0;
  const connection = new ConnectionLog({
    log: { ...silentLog, info: add, warn: add },
    nowMs: () => nowMs,
    identity: () => ({ role: Role.WORKER, notBeforeMs: 0, notAfterMs: Infinity, ...identity }),
  });
  /** One failed attempt a second. */
  const fail = (attempts: number, reason: string): void => {
    for (let at = 0; at < attempts; at += 1) {
      nowMs += 1000;
      connection.failed(ADDRESS, new Error(reason));
    }
  };
  return { connection, fail, lines };
}

test('[NODE31] each outage is one warning and one line at its end; a short gap is none', () => {
  const { connection, fail, lines } = setUp();
  fail(2, 'refused');
  connection.opened(ADDRESS);
  assert.equal(lines.length, 0);
  for (let outage = 0; outage < 2; outage += 1) {
    fail(100, 'refused');
    fail(100, 'timed out');
    connection.opened(ADDRESS);
    assert.deepEqual(lines.splice(0), [
      `cannot reach a manager; running tasks are not stopped, retrying {"address":"${ADDRESS}","reason":"refused"}`,
      `connected to a manager again {"address":"${ADDRESS}"}`,
    ]);
  }
});

test('[NODE31] a cause that the operator must fix is named once', () => {
  const cases = [
    [{}, 'node n was removed from swarm', /was removed.*must join again/],
    [{}, 'node not found', /unknown to it.*must join again/],
    [{}, 'certificate signed by unknown authority', /root CA.*must join again/],
    [{}, 'certificate (a - b) is not valid at c', /clock.*"clock":"1970/],
    [{ notBeforeMs: 1e9 }, 'closed', /clock.*"clock":"1970/],
    [{ notAfterMs: 1 }, 'closed', /expired.*clock.*must join again: run "skein node add /],
    [{ notAfterMs: 1, role: Role.MANAGER }, 'closed', /^cannot reach/],
  ] as const;
  for (const [identity, reason, expected] of cases) {
    const { fail, lines } = setUp(identity);
    fail(100, reason);
    assert.equal(lines.length, 1, reason);
    assert.match(lines.join(), expected);
  }
});
