import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Code } from '../../../shared/rpc/errors.ts';
import { linked } from '../../cluster/link/testing/linked.ts';
import { silentLog } from '../../log.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { implement } from '../../cluster/rpc/service.ts';
import { open } from '../../cluster/store/testing/store-kit.ts';
import { StoredLogs } from './stored-logs.ts';

test('[REC8] a demoted manager gets no more logs', async () => {
  let isDemoted = false;
  const { store } = open();
  const hasLostAccess = (nodeId: string): boolean => isDemoted && nodeId === 'other';
  const options = { store, clusterId: 'c', nowMs: () => 0, hasLostAccess, log: silentLog };
  await using bench = await linked({}, (links) => new StoredLogs({ ...options, links }).services);
  const identity = await bench.cluster.member('other', Role.MANAGER);
  const { address } = bench.listener;
  using channel = new Channel({ to: 'manager', address, rootPem: identity.rootPem, identity });
  const logs = channel.service('StoredLogs');
  const following = logs.SearchLogs({ follow: true })[Symbol.asyncIterator]();
  await following.next();
  assert.partialDeepStrictEqual((await following.next()).value, { endOfPast: true });

  isDemoted = true;
  const denied = { code: Code.PERMISSION_DENIED, message: /other is no longer a manager/ };
  await assert.rejects(Array.fromAsync(logs.SearchLogs({})), denied);
  await assert.rejects(Array.fromAsync(logs.SearchRequests({})), denied);
  await assert.rejects(logs.ListEndedTasks({}), denied);
  // The open search would announce this node.
  const nodeLogs = implement('NodeLogs', {
    SearchNodeLogs: () => assert.fail('the node was searched'),
    SearchNodeRequests: () => assert.fail('the node was searched'),
    ListNodeEndedTasks: () => assert.fail('the node was asked'),
    SetLogRetention: () => ({}),
  });
  await bench.add('a', [nodeLogs]);
  await assert.rejects(following.next(), denied);
});
