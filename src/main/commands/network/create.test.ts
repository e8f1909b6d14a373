import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { requireSubnet } from '../../../shared/client/network-subnet.ts';
import { Network, Node } from '../../../shared/wire/gen/objects.ts';
import { withCluster } from '../../cli/connection.ts';
import { directory, run, socket, useCluster } from '../testing/typed.ts';

useCluster();

test('a new attachable network gets a warning if Skein runs containers itself', async () => {
  assert.equal(
    (await run('network:create', ['--attachable', '--subnet=10.9.1.0/24', 'a'])).stderr,
    '',
  );
  const description = { engine: { plugins: [{ type: 'Runtime', name: 'docker' }] } };
  await socket.store.update((tx) => tx.nodes.create(Node.create({ id: 'node3', description })));
  assert.equal((await run('network:create', ['--subnet=10.9.2.0/24', 'b'])).stderr, '');
  assert.match(
    (await run('network:create', ['--attachable', '--subnet=10.9.3.0/24', 'c'])).stderr,
    /network c is attachable, but/,
  );

  const file = join(directory, 'compose.yaml');
  writeFileSync(
    file,
    'services: { web: { image: web } }\nnetworks: { default: { attachable: true } }',
  );
  const deploy = async (): Promise<string> =>
    (await run('stack:deploy', ['--detach', '-c', file, 's'])).stderr;
  assert.match(await deploy(), /network s_default is attachable, but/);
  assert.doesNotMatch(await deploy(), /attachable/);
});

test('a network that gets no subnet is an error', () =>
  withCluster(socket.path, async (cluster) => {
    const network = Network.create({ id: 'late', spec: { annotations: { name: 'late' } } });
    await socket.store.update((tx) => tx.networks.create(network));
    const wait = (sleep: () => Promise<void>) =>
      requireSubnet({ ...cluster, clock: { ...cluster.clock, sleep } }, network);
    await assert.rejects(
      wait(() => Promise.resolve()),
      /late was created, but has no subnet/,
    );
    const driverState = { name: 'overlay', options: {} };
    await wait(async () => {
      await socket.store.update((tx) =>
        tx.networks.update({ ...tx.networks.get('late')!, driverState }),
      );
    });
  }));
