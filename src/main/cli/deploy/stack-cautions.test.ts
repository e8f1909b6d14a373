import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { readCompose, withFiles } from '../../../shared/stack/testing/compose.ts';
import { withCluster } from '../connection.ts';
import { openPorts, socketNotes } from '../../../shared/client/deploy/warnings/cautions.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { openControlSocket } from '../testing/control-socket.ts';

const status = { state: NodeStatusState.READY, addr: '10.0.0.1' };
const node = (id: string, plugins: Readonly<Record<string, string>>): Node => {
  const list = Object.entries(plugins).map(([type, name]) => ({ type, name }));
  return Node.create({ id, status, description: { engine: { plugins: list } } });
};
const ENGINE = node('engine', { Network: 'overlay' });
const OURS = node('ours', { [FACTS.runtime]: 'docker', [FACTS.mesh]: '7947' });

const { services } = readCompose(
  [
    `
services:
  web: { image: a, ports: ["127.0.0.1:8080:80"] }
  proxy:
    image: a
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
    deploy: { placement: { constraints: [node.role==manager] } }
  admin:
    image: a
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
    deploy:
      labels: { com.skein.docker-socket: cluster }
      placement: { constraints: [node.role==manager] }
`,
  ],
  withFiles({}),
);

const printed = async (...nodes: readonly Node[]): Promise<string> => {
  await using socket = await openControlSocket({ nodes });
  return (await withCluster(socket.path, (clients) => openPorts(clients, services))).join();
};

test('a port with an address is refused where engines alone would serve it to everybody', async () => {
  assert.equal(await printed(OURS), '');
  assert.match(
    await printed(OURS, ENGINE),
    /^Docker Engine nodes ignore .* shop_web \(127\.0\.0\.1:/,
  );
  await assert.rejects(printed(ENGINE), /add a Skein worker/);
});

test('a service with the full socket of a manager and no label is pointed to the read-only one', () => {
  const notes = socketNotes(services);
  assert.equal(notes.length, 1);
  assert.match(
    notes[0] ?? '',
    /^service shop_proxy mounts the Docker socket of a manager, .*=read-only/,
  );
});
