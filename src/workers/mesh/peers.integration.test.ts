import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { createSecureContext } from 'node:tls';
import { TestMesh } from '../../../test/support/mesh.ts';
import { testCluster } from '../../main/ca/testing/identities.ts';
import { Role } from '../../main/rpc/authorise.ts';
import { Peers } from '../../shared/host/peers/peers.ts';

test('a session that is given up as it connects does not crash the thread', async () => {
  const cluster = await testCluster();
  await using peer = new TestMesh([]);
  await peer.identify(cluster, 'peer');
  const { certificatePem: cert, keyPem: key, rootPem: ca } = await cluster.member('a', Role.WORKER);
  const context = createSecureContext({ cert, key, ca });
  const peers = new Peers(() => ({ clusterId: cluster.organization, context }));
  const { http } =
    peers.session({ nodeId: 'peer', address: await peer.address() }) ?? assert.fail();
  http.prependOnceListener('connect', () => http.destroy());
  await assert.doesNotReject(once(http, 'close'));
});
