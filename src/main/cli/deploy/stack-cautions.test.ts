import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { readCompose, withFiles } from '../../../shared/stack/testing/compose.ts';
import { withCluster } from '../connection.ts';
import { refuseEnginePorts, socketNotes } from '../../../shared/client/deploy/warnings/cautions.ts';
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

const refusal = async (nodes: readonly Node[], deploy: string, runsOn?: string) => {
  await using socket = await openControlSocket({ nodes });
  if (runsOn !== undefined) {
    const serviceAnnotations = { name: 'shop_web' };
    const task = { id: 't', nodeId: runsOn, desiredState: TaskState.RUNNING, serviceAnnotations };
    await socket.store.update((tx) => tx.tasks.create(Task.create(task)));
  }
  const text = `services: { web: { image: a, ports: ["127.0.0.1:80:80"], deploy: { ${deploy} } } }`;
  const specs = readCompose([text], withFiles({})).services;
  return await withCluster(socket.path, ({ control }) =>
    refuseEnginePorts(control, specs).then(() => '', String),
  );
};

test('[MNG173] a port with an address is refused where its service has or needs a Docker Engine', async () => {
  const [mixed, onOurs] = [[OURS, ENGINE], 'placement: { constraints: [node.id==ours] }'];
  assert.equal(await refusal([OURS], 'mode: global'), '');
  assert.equal(await refusal(mixed, '', 'ours'), '');
  assert.equal(await refusal(mixed, `mode: global, ${onOurs}`, 'engine'), '');
  assert.match(await refusal([ENGINE], ''), /shop_web .*\(engine\).*add a Skein worker/);
  assert.match(await refusal(mixed, '', 'engine'), /constrain the service/);
  assert.match(await refusal(mixed, 'mode: global'), /constrain the service/);
});

test('a service with the full socket of a manager and no label is pointed to the read-only one', () => {
  const notes = socketNotes(services);
  assert.equal(notes.length, 1);
  assert.match(
    notes[0] ?? '',
    /^service shop_proxy mounts the Docker socket of a manager, .*=read-only/,
  );
});
