/** Stacks come, stay as they are and go, in a cluster of simulated workers. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { promisify } from 'node:util';
import { deployStack } from '../../src/shared/client/deploy/testing/deploy.ts';
import { type DesiredCluster, readClusterFile } from '../../src/shared/stack/cluster-file.ts';
import { readComposeFiles } from '../../src/shared/stack/compose/compose-file.ts';
import { removeStack } from '../../src/shared/client/deploy/remove.ts';
import { ConfigError } from '../../src/shared/stack/problems.ts';
import { Cluster } from '../support/cluster.ts';
import {
  HOSTNAMES,
  layOut,
  NODE_LABELS,
  STACKS,
  type Stack,
  VARIABLES,
} from '../support/stacks.ts';
import { Undo } from '../support/undo.ts';
import { SKEIN } from '../support/skein-command.ts';

const around = { environment: VARIABLES, readFile: (path: string) => readFileSync(path) };

describe('stacks', { timeout: 600_000 }, () => {
  const undo = new Undo();
  let cluster: Cluster;

  before(async () => {
    cluster = await Cluster.start({ undo, executor: 'simulated' });
    await Promise.all(HOSTNAMES.map((name) => cluster.addWorker(name, 'simulated')));
    const { control } = cluster;
    // A worker may update its node between the read and the write.
    await cluster.until('every node has the labels', async () => {
      for (const { id, meta, spec } of (await control.ListNodes({})).nodes) {
        const annotations = { ...spec.annotations, labels: NODE_LABELS };
        await control.UpdateNode({
          nodeId: id,
          nodeVersion: meta.version,
          spec: { ...spec, annotations },
        });
      }
      return true;
    });
  });
  after(() => undo[Symbol.dispose]());

  /** The names of all networks, secrets, configs and services. */
  async function objects(): Promise<readonly string[]> {
    const { control } = cluster;
    const all = [
      ...(await control.ListNetworks({})).networks,
      ...(await control.ListSecrets({})).secrets,
      ...(await control.ListConfigs({})).configs,
      ...(await control.ListServices({})).services,
    ];
    return all.map(({ spec }) => spec.annotations.name).toSorted();
  }

  async function converged(): Promise<boolean> {
    const { services } = await cluster.control.ListServices({});
    const ids = services.map(({ id }) => id);
    const { statuses } = await cluster.control.ListServiceStatuses({ services: ids });
    return statuses.every(
      (s) => s.desiredTasks + s.completedTasks > 0 && s.runningTasks >= s.desiredTasks,
    );
  }

  /** Brings it twice, and removes it. */
  async function comesAndGoes(desired: () => DesiredCluster, waits?: RegExp): Promise<void> {
    const { control } = cluster;
    const present = await objects();
    try {
      const { changes } = await deployStack(cluster.client, desired(), false);
      assert.ok(changes.some(({ action, kind }) => action === 'created' && kind === 'service'));
      if (waits === undefined) await cluster.until('every service runs', converged);
      else {
        await cluster.until('a task is told why it waits', async () =>
          (await control.ListTasks({})).tasks.some(({ status }) => waits.test(status.err)),
        );
      }
      const again = await deployStack(cluster.client, desired(), false);
      assert.deepEqual(
        again.changes.filter(({ action }) => action !== 'unchanged'),
        [],
      );
    } finally {
      await removeStack(cluster.client, 'shop');
    }
    assert.deepEqual(await objects(), present);
  }

  async function surround({ networks = [], secrets = [] }: Stack): Promise<void> {
    const { control } = cluster;
    const present = await objects();
    for (const name of networks.filter((each) => !present.includes(each))) {
      const spec = { annotations: { name }, driverConfig: { name: 'overlay' } };
      await control.CreateNetwork({ spec });
    }
    for (const name of secrets.filter((each) => !present.includes(each))) {
      await control.CreateSecret({ spec: { annotations: { name }, data: Buffer.from('sesame') } });
    }
  }

  for (const stack of STACKS) {
    const { files, profiles = [], refusal } = stack;
    test(`${files.join(' and ')}: can be deployed twice and removed, or is refused`, async () => {
      const [first, ...others] = layOut(stack, join(cluster.directory, files[0])).map((path) => ({
        path,
        bytes: readFileSync(path),
      }));
      assert.ok(first);
      const desired = (): DesiredCluster =>
        readComposeFiles([first, ...others], around, { name: 'shop', profiles });
      if (refusal === undefined) {
        await surround(stack);
        await comesAndGoes(desired, stack.waits);
      } else {
        assert.throws(
          desired,
          (error) => error instanceof ConfigError && refusal.test(error.message),
        );
      }
    });
  }

  test('the objects of a cluster file are deployed and removed as a stack', async () => {
    const text = `
name: shop
networks: { back: }
configs: { site: { content: listen 80 } }
secrets: { key: { content: sesame } }
services: { web: { image: nginx, networks: [back], configs: [site], secrets: [key] } }
`;
    await comesAndGoes(() => readClusterFile(Buffer.from(text), '/srv/shop/cluster.yaml', around));
  });

  test('the commands bring a stack, find nothing to change, and remove it', async () => {
    const file = join(cluster.directory, 'compose.yaml');
    writeFileSync(file, 'services: { web: { image: nginx, deploy: { replicas: 2 } } }\n');
    const present = await objects();
    const skein = async (...words: readonly string[]): Promise<string> =>
      (await promisify(execFile)(SKEIN, [...words, '--socket', cluster.socketPath])).stderr;
    assert.match(await skein('stack', 'deploy', '-c', file, 'shop'), /create service shop_web/);
    assert.match(await skein('stack', 'deploy', '-c', file, 'shop'), /^nothing to change/m);
    await skein('stack', 'rm', 'shop');
    assert.deepEqual(await objects(), present);
  });
});
