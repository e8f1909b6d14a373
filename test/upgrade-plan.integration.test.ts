/** What an unchanged deploy does to the services that the clients of older versions have stored. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { withCluster } from '../src/main/cli/connection.ts';
import { openControlSocket } from '../src/main/cli/testing/control-socket.ts';
import { deployFile, storedSpec } from '../src/shared/client/deploy/testing/compose-project.ts';
import type * as Deploy from '../src/shared/client/deploy/testing/deploy.ts';
import { containerOf } from '../src/shared/spec/edit.ts';
import type * as InMemory from '../src/shared/stack/in-memory.ts';
import { longTest } from './support/long.ts';
import { hasCommit, LAST_RELEASE, oldVersion, VERSION_0_5 } from './support/old-version.ts';
import { Undo } from './support/undo.ts';

const needs = (commit: string) => ({ skip: !hasCommit(commit) && `the history lacks ${commit}` });

/** Returns a function that deploys a Compose file with the client of this commit. */
async function deployerOf(commit: string, undo: Undo) {
  const source = join(oldVersion(commit, undo) ?? assert.fail(), '../../src/shared');
  const { readStack }: typeof InMemory = await import(join(source, 'stack/in-memory.ts'));
  const { deployStack }: typeof Deploy = await import(
    join(source, 'client/deploy/testing/deploy.ts')
  );
  const old: { withCluster: typeof withCluster } = await import(
    join(source, '../main/cli/connection.ts')
  );
  return (path: string, name: string, file: object) =>
    old.withCluster(path, (cluster) =>
      deployStack(cluster, readStack({ name, files: { 'compose.yaml': JSON.stringify(file) } })),
    );
}

const image = 'a';
const routed = (host: string) => ({ routes: [{ host, port: 80, allow: ['10.0.0.0/8'] }] });

/** Each service has a setting that Skein's defaults or its derived labels depend on. */
const DEFAULTED = {
  services: {
    plain: { image },
    cleared: { image, entrypoint: [], environment: ['UNSET'], cpu_shares: 512 },
    words: { image, command: 'sh -c "a \\ b"', user: '${UNSET:-1}' },
    exposed: { image, expose: [80], deploy: { update_config: { parallelism: 2 } } },
    site: { image, 'x-skein': routed('a.test') },
    paced: { image, 'x-skein': routed('b.test'), deploy: { update_config: { delay: '1s' } } },
    db: { image, volumes: ['rows:/d'], deploy: { resources: { reservations: { memory: '8M' } } } },
    dump: { image, volumes: ['rows:/d:ro'], 'x-skein': { schedule: '@daily' } },
    vpn: { image, volumes: ['keys:/k'] },
    sidecar: { image, network_mode: 'service:vpn' },
    migrate: { image, healthcheck: { test: 'true' } },
    app: {
      image,
      restart: 'always',
      depends_on: {
        db: { condition: 'service_healthy' },
        migrate: { condition: 'service_completed_successfully' },
      },
    },
    swarm: { image, 'x-skein': routed('c.test'), deploy: { labels: ['com.skein.defaults=swarm'] } },
  },
  volumes: { rows: {}, keys: {} },
};

longTest(
  '[MNG280] an unchanged file changes no service of the last release',
  needs(LAST_RELEASE),
  async () => {
    using undo = new Undo();
    const deployOld = await deployerOf(LAST_RELEASE, undo);
    await using socket = await openControlSocket();
    await withCluster(socket.path, async (cluster) => {
      await deployOld(socket.path, 's', DEFAULTED);
      const { services } = await cluster.control.ListServices({});
      assert.equal(services.length, Object.keys(DEFAULTED.services).length);
      const { refusals, steps } = await deployFile(cluster, DEFAULTED);
      assert.deepEqual([refusals, steps.map(({ name }) => name)], [[], []]);
    });
  },
);

const owner = (content: string) => ({
  services: { web: { image: 'a', secrets: ['rotated', 'same'], configs: ['rotated'] } },
  secrets: { rotated: { content }, same: { content: 'a' } },
  configs: { rotated: { content } },
});

const USER = {
  services: {
    loop: { image: 'a', command: 'sh -c "a \\ b"', volumes: ['rows:/d', '/anonymous'] },
    reader: { image: 'a', volumes: ['rows:/d:ro'] },
    site: { image: 'a', 'x-skein': routed('a.test') },
    entry: { image: 'a', entrypoint: 'a "b\\n"', command: 'c > d' },
    chain: { image: 'a', command: 'a && b' },
    plain: { image: 'a', command: 'a "b c"' },
    report: { image: 'a', command: 'date "+\\%F"', 'x-skein': { schedule: '@daily' } },
    same: { image: 'a', secrets: ['infra_same'] },
    secret: { image: 'a', secrets: ['infra_rotated'] },
    config: { image: 'a', configs: ['infra_rotated'] },
  },
  volumes: { rows: {} },
  secrets: { infra_rotated: { external: true }, infra_same: { external: true } },
  configs: { infra_rotated: { external: true } },
};

longTest(
  '[MNG99] [MNG280] a service of version 0.5 is updated once if its spec differs, and keeps its data',
  needs(VERSION_0_5),
  async () => {
    using undo = new Undo();
    const deployOld = await deployerOf(VERSION_0_5, undo);
    await using socket = await openControlSocket();
    await withCluster(socket.path, async (cluster) => {
      for (const [name, file] of [
        ['infra', owner('a')],
        ['s', USER],
        ['infra', owner('b')],
        ['s', USER],
      ] as const)
        await deployOld(socket.path, name, file);
      const ofOwner = await deployFile(cluster, owner('b'), { name: 'infra' });
      assert.deepEqual([ofOwner.refusals, ofOwner.steps], [[], []]);
      const dataOfLoop = async () => {
        const spec = await storedSpec(cluster, 'loop');
        const labels = Object.entries(spec.annotations.labels);
        return [
          containerOf(spec).mounts,
          Object.fromEntries(labels.filter(([key]) => key.startsWith('com.skein.data'))),
        ];
      };
      const data = await dataOfLoop();
      const { steps, changes } = await deployFile(cluster, USER);
      const updated = ['chain', 'config', 'entry', 'loop', 'report', 'secret', 'site'];
      assert.deepEqual(steps.map(({ name }) => name.slice('s_'.length)).toSorted(), updated);
      const silent = changes.filter(
        ({ action, details = [] }) => action === 'updated' && details.length === 0,
      );
      assert.deepEqual(silent, []);
      assert.deepEqual(await dataOfLoop(), data);
      assert.deepEqual((await deployFile(cluster, USER)).steps, []);
    });
  },
);
