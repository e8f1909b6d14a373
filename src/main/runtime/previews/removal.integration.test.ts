/** Previews come and go by the commands of CI, through a follower and across an election. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { Nodes, STEADY_LEADER, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { configOf } from '../../../../test/support/stored-images.ts';
import { until } from '../../../../test/support/until.ts';
import { claimPreview, inPreview } from '../../../shared/client/previews.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { connect, createToken } from '../../api.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import type { View } from '../../cluster/store/view.ts';
import { openProject } from '../../commands/testing/stack-project.ts';

const COUNT = RUNS_LONG ? 100 : 3;
/** With the preview that stays, no more than the limit. */
const AT_ONCE = 4;

const composeOf = (image: string, word: string): string => `
x-skein: { stacks: { shop: {}, shop-pr-*: {} } }
services:
  web:
    image: ${image}
    environment: [WORD=${word}]
    secrets: [key]
    configs: [conf]
    networks: [default, back]
    x-skein: { routes: [{ host: "\${COMPOSE_PROJECT_NAME}.preview.test", port: 80, tls: "off" }] }
  db: { image: db, networks: [back], volumes: [data:/data], deploy: { replicas: 0 } }
networks: { back: {} }
secrets: { key: { content: ${word} } }
configs: { conf: { content: ${word} } }
volumes: { data: { x-skein: { mode: follow } } }`;

/** With Skein's own records and internal secrets. */
const objectsIn = (view: View): string[] =>
  [
    ...(['services', 'networks', 'secrets', 'configs'] as const).flatMap((kind) =>
      [...view[kind].all()].map(({ spec }) => spec.annotations.name),
    ),
    // A node stores the record of its disk at its own pace, whatever is deployed.
    ...[...view.resources.all()]
      .map(({ annotations }) => annotations.name)
      .filter((name) => !name.startsWith('com.skein.node-disk.')),
    ...[...view.tasks.all()].map((row) => `a task of ${row.shared().serviceAnnotations.name}`),
  ].toSorted();

test(`[PRV6] after ${COUNT} previews, the cluster has the objects and images that it had`, async () => {
  await using undo = new AsyncDisposableStack();
  const project = undo.use(await openProject());
  const nodes = new Nodes(join(project.path, 'nodes'), STEADY_LEADER);
  for (const name of ['a', 'b']) undo.defer(() => nodes.stop(name));
  const first = await nodes.start('a');
  await nodes.start('b', await nodes.joinWith('manager', first));
  await nodes.becomes('b', NodeRole.MANAGER);
  const { store } = first.manager ?? assert.fail();
  const admin = undo.use(connect(nodes.socket('b')));
  const hosts = ['*.preview.test'];
  await createToken(admin, { name: 'ci', role: 'deployer', stack: 'shop-pr-*', hosts });
  const channel = undo.use(new Channel({ to: 'socket', path: nodes.socket('b') }));
  const sockets = channel.service('TokenSockets').Open({ name: 'ci' });
  const opened = await sockets[Symbol.asyncIterator]().next();
  const socket = opened.done === true ? assert.fail() : opened.value.path;
  const key = undo.use(connect(socket));

  async function deploy(path: string, stack: string, image: string, word: string): Promise<void> {
    const file = await project.write(`${stack}.yaml`, composeOf(image, word));
    const flags = ['--socket', path, '-c', file, '--resolve-image=never', '--detach', '--yes'];
    await project.run('stack:deploy', [...flags, stack]);
  }
  const remove = (stack: string) =>
    project.run('stack:rm', ['--socket', socket, '--volumes', '--yes', stack]);
  async function comeAndGo(stack: string): Promise<void> {
    await claimPreview(key, stack);
    // The first image is production's, under another name.
    for (const architecture of ['amd64', 'arm64']) {
      const request = { name: `${stack}/web`, configs: [configOf([], architecture)] };
      const { image } = await key.images.Commit(request, inPreview(stack));
      await deploy(socket, stack, image?.reference ?? assert.fail(), architecture);
    }
    await remove(stack);
  }

  const { image } = await admin.images.Commit({ name: 'shop/web', configs: [configOf([])] });
  await deploy(nodes.socket('b'), 'shop', image?.reference ?? assert.fail(), 'production');
  // This preview stays, and its name begins with that of one that is removed.
  const neighbour = 'shop-pr-0a';
  await claimPreview(key, neighbour);
  const own = { name: `${neighbour}/web`, configs: [configOf([])] };
  await key.images.Commit(own, inPreview(neighbour));
  const before = await until("production's release is checked", TIMEOUT_MS, () => {
    const objects = store.view(objectsIn);
    return !objects.some((name) => /release-check|stack-lock/.test(name)) && objects;
  });
  const stacks = Array.from({ length: COUNT }, (_, at) => `shop-pr-${at}`).values();
  const work = async (): Promise<void> => {
    for (const stack of stacks) await comeAndGo(stack);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));

  await claimPreview(key, 'shop-pr-0');
  await admin.operations.AskToLead({});
  await until('b leads', TIMEOUT_MS, () => nodes.nodes.get('b')?.manager?.threads);
  const { previews } = await key.previews.ListPreviews({});
  assert.partialDeepStrictEqual(previews, [{ stack: 'shop-pr-0' }, { stack: neighbour }]);
  await comeAndGo('shop-pr-0');
  await remove('shop-pr-0');
  await until('nothing is left', TIMEOUT_MS, () => {
    assert.deepEqual(store.view(objectsIn), before);
    return true;
  });
});
