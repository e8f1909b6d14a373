import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { errorWithCode } from '../../../shared/kit/why.ts';
import { Code, DialError, RpcError } from '../../../shared/rpc/errors.ts';
import { testCluster } from '../ca/testing/identities.ts';
import { Role } from '../rpc/authorise.ts';
import { dial } from '../rpc/connection.ts';
import { X509Certificate } from 'node:crypto';
import { verifyChain } from '../../base/x509/chains.ts';
import { unreached } from './unreached.ts';

const AT = '10.0.0.3:2377';
const dialError = (cause: unknown) => new DialError([{ place: AT, reason: 'any text' }], cause);

test('network and RPC errors are translated into the reason why a manager is unreachable', () => {
  const rows = [
    [dialError(errorWithCode('EHOSTUNREACH', '')), 'is unreachable: no route to host'],
    [dialError(errorWithCode('ENOTFOUND', '')), 'is unreachable: cannot resolve its name'],
    [dialError(errorWithCode('ETIMEDOUT', '')), 'did not respond in time'],
    [new RpcError(Code.DEADLINE_EXCEEDED, 'Deadline exceeded'), 'did not respond in time'],
    [new RpcError(Code.UNIMPLEMENTED, 'unknown service'), 'is not a manager'],
    [
      new RpcError(Code.FAILED_PRECONDITION, 'not yet'),
      'is running, but has not joined the raft group yet',
    ],
    [
      new RpcError(Code.PERMISSION_DENIED, 'node n1 was removed from swarm'),
      'does not respond: node n1 was removed from swarm',
    ],
  ] as const;
  for (const [error, words] of rows) assert.equal(unreached(AT, error), `${AT} ${words}`);
});

test('the reason for an unreachable manager tells a closed connection from a refused one', async () => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const bound = server.address();
  assert.ok(typeof bound === 'object' && bound !== null);
  const target = { to: 'anyone', address: `127.0.0.1:${bound.port}` } as const;
  const why = () =>
    dial(target, new AbortController().signal).catch((error: unknown) => unreached(AT, error));
  assert.equal(await why(), `${AT} closed the connection`);
  await once(server.close(), 'close');
  assert.equal(await why(), `${AT} refused the connection`);
});

test("the reason for an unreachable manager tells another cluster's certificate from an expired one", async () => {
  const { certificatePem } = await (await testCluster()).member('m', Role.MANAGER);
  for (const [nowMs, words] of [
    [Date.now(), 'belongs to another cluster'],
    [0, 'presented an expired certificate, or a clock is wrong'],
  ] as const) {
    assert.throws(
      () => verifyChain([new X509Certificate(certificatePem)], [], nowMs),
      (error) => unreached(AT, dialError(error)) === `${AT} ${words}`,
    );
  }
});
