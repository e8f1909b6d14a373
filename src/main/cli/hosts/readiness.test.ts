import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterStatus } from '../../../shared/client/nodes/cluster-status.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { StatusResponse } from '../../../shared/wire/gen/operations.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { type Health, inRestartOrder, whyNotServing } from './readiness.ts';
import { whyQuorumNeeds } from '../restart-quorum.ts';

const nodeOf = (id: string): Node => Node.create({ id, status: { state: NodeStatusState.READY } });

/** The leader m1 with 1,000 entries, and followers from m2 on with these numbers of entries. */
function group(...logs: readonly (number | 'down')[]) {
  const peers = logs.map((lastIndex, at) => {
    const member = { nodeId: `m${at + 2}`, raftId: BigInt(at + 2) };
    return lastIndex === 'down'
      ? { member }
      : { member, manager: { ...member, leader: 1n, lastIndex } };
  });
  const manager = { nodeId: 'm1', raftId: 1n, leader: 1n, lastIndex: 1000 };
  return clusterStatus(StatusResponse.create({ manager, peers }));
}

test('[UPG2] a manager restarts only if the others keep the quorum, or never could', () => {
  for (const managers of [group(), group(1000), group(1000, 1000), group(1000, 1000, 1000, 'down')])
    assert.equal(whyQuorumNeeds(managers, nodeOf('m1')), undefined);
  const weak = group(1000, 'down');
  assert.match(whyQuorumNeeds(weak, nodeOf('m2')) ?? '', /would lose quorum.*: m3$/);
  for (const id of ['m3', 'worker']) assert.equal(whyQuorumNeeds(weak, nodeOf(id)), undefined);
  assert.match(whyQuorumNeeds(group('down'), nodeOf('worker')) ?? '', /^No quorum/);
  const hosts = ['worker', 'm1', 'm2', 'm3'].map((id) => ({ node: nodeOf(id) }));
  assert.deepEqual(
    inRestartOrder(hosts, weak).map(({ node }) => node.id),
    ['m3', 'm2', 'm1', 'worker'],
  );
});

test('[UPG2] a manager that has caught up still has to be ready and serve its ports', () => {
  const node = nodeOf('m2');
  const ports = [{ nodeId: 'm2', port: 443, kind: 'routes' } as const];
  const why = (change: Partial<Health>): string =>
    whyNotServing(
      { nodes: [node], managers: group(1000), ports, isUsed: () => true, ...change },
      node,
      ports,
    ) ?? '';
  assert.equal(why({}), '');
  assert.match(why({ managers: group(1) }), /not caught up/);
  assert.match(why({ nodes: [Node.create({ id: 'm2' })] }), /is unknown/);
  assert.match(why({ ports: [] }), /does not serve port 443/);
  assert.equal(why({ ports: [], isUsed: () => false }), '', 'the route was removed meanwhile');
});
