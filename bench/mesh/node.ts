/**
 * Runs one node's routing mesh in its own process. `Setup` says where its published port forwards
 * to.
 */
import { readIdentity } from '../../src/main/cluster/ca/security-context.ts';
import { silentLog } from '../../src/main/log.ts';
import { MeshThread } from '../../src/main/network/mesh/thread.ts';
import type { Credentials } from '../../src/main/cluster/rpc/listener.ts';
import { NO_PORT_OPTIONS } from '../../src/shared/model/networks/port-options.ts';
import { RouteChanges } from '../../src/shared/wire/gen/routes.ts';
import { freePort } from '../../test/support/cluster.ts';

export type Setup = {
  readonly credentials: Credentials;
  /** The port of the task, if it runs on this node. */
  readonly task?: number;
  /** The mesh address of the node that runs the task, if that is another node. */
  readonly far?: string;
};

async function serve({ credentials, task, far }: Setup): Promise<void> {
  const identity = readIdentity(credentials, Date.now());
  const served = Promise.withResolvers<void>();
  const pool = new MeshThread({
    publish: ['127.0.0.1'],
    listen: { host: '127.0.0.1', port: 0 },
    identity: () => identity,
    log: silentLog,
    onPorts: (ports) => ports.some(({ error }) => error === '') && served.resolve(),
  });
  await pool.start();
  process.once('disconnect', () => void pool.stop());
  if (task !== undefined) {
    const ports = [
      {
        target: 80,
        protocol: 0,
        host: '127.0.0.1',
        port: task,
        published: 0,
        options: NO_PORT_OPTIONS,
      },
    ];
    pool.open([{ taskId: 't', serviceId: 's', ports }]);
  }
  const published = await freePort();
  const tasks = far === undefined ? [] : [{ nodeId: 'far', count: 1 }];
  pool.routes(
    RouteChanges.create({
      complete: true,
      nodes: far === undefined ? [] : [{ id: 'far', peer: far }],
      services: [{ id: 's', ports: [{ published, target: 80 }], tasks }],
    }),
  );
  await served.promise;
  process.send?.({ port: published, peer: `127.0.0.1:${await pool.port()}` });
}

process.once('message', (setup: Setup) => void serve(setup));
