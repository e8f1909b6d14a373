import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ListEntryNodesResponse } from '../../../shared/wire/gen/edge.ts';
import { Cluster, Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { openControlSocket } from '../../cli/testing/control-socket.ts';
import { implement } from '../../cluster/rpc/service.ts';
import { run, useCluster } from '../testing/typed.ts';

useCluster();

test('maintenance warns about an entry node that is not connected', async () => {
  await using socket = await openControlSocket({
    cluster: Cluster.create({ id: 'c', spec: { annotations: { name: 'default' } } }),
    nodes: [NodeStatusState.READY, NodeStatusState.DOWN].map((state, at) =>
      Node.create({ id: `n${at}`, status: { state }, description: { hostname: `h${at}` } }),
    ),
    services: [implement('Edge', { ListEntryNodes: () => ListEntryNodesResponse.create() })],
  });
  await run('service:create', ['-d', '--route', 'shop.test:80', 'web'], undefined, socket);
  const { stdout, stderr } = await run('route:maintenance', ['shop.test', 'on'], undefined, socket);
  assert.equal(stdout, 'shop.test: maintenance is on\n');
  assert.match(stderr, /^Warning: node h1 is not connected;.* without this change .*\n$/);
});
