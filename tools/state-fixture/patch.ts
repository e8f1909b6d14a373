/** What the cluster stores while it moves work off a server, as for `cluster patch`. */
import { join } from 'node:path';
import { connect } from '../../src/main/api.ts';
import { findNode } from '../../src/shared/client/lookup.ts';
import { LABELS } from '../../src/shared/model/labels/table.ts';
import { HOME, type StoredHost } from '../../test/support/stored-host.ts';
import { expectStored } from './expected.ts';

export async function drainForPatch(a: StoredHost, name: string): Promise<void> {
  const mark = `${LABELS.patching.key}=${new Date().toISOString()}`;
  await a.sh(`skein node update --label-add ${mark} ${name}`);
  using cluster = connect(join(HOME, 'a/control.sock'));
  const { id: nodeId } = await findNode(cluster.control, name);
  await cluster.volumes.Drain({ nodeId, leaveVolumes: true, keepAddresses: true });
}

/** A task with a host port that keeps waiting for `b`, because the node has lost its label. `b` must have no other task. */
export async function addKeptAddress(a: StoredHost): Promise<void> {
  await a.sh(`
    skein node update --label-add addressed=yes b
    skein service create -q --name addressed --resolve-image never --stop-grace-period 1s \\
      --constraint node.labels.addressed==yes --publish mode=host,published=8199,target=80 busybox httpd -f`);
  await drainForPatch(a, 'b');
  await a.sh(
    `skein node update --label-rm addressed --label-rm ${LABELS.patching.key} --availability active b`,
  );
  await expectStored(a, 'a kept address');
}

/** A task that a drain has started, and whose route had to work first. */
export async function addMovedRoute(a: StoredHost): Promise<void> {
  const web = `{ image: busybox, command: [httpd, -f], stop_grace_period: 1s, x-skein: { routes: ["shifted.localhost:80,tls=off"] } }`;
  await a.sh(`
    skein node update --availability pause a
    echo 'services: { web: ${web} }' | skein stack deploy --resolve-image never -c - shifted
    skein node update --availability active a
    skein node drain b
    skein node update --availability active b`);
  await expectStored(a, 'a port whose route must work');
}
