import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { containerOf, withContainer, withResources } from '../../../spec/edit.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { Node } from '../../../wire/gen/objects.ts';
import type { Cluster } from '../../cluster.ts';
import { plan } from '../plan/plan.ts';
import { readState } from '../state.ts';
import type { Plan } from '../steps.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

const CPU_SHARES_LABEL = 'com.skein.cpu-shares';

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, run);
}

const fileWith = (keys: object) => ({ services: { web: { image: 'a', ...keys } } });
const stackWith = (keys: object) =>
  readStack({ name: 's', files: { 'compose.yaml': JSON.stringify(fileWith(keys)) } });

const sharesIn = async (cluster: Cluster): Promise<string | undefined> =>
  containerOf(await storedSpec(cluster, 'web')).labels[CPU_SHARES_LABEL];

const warningsOf = ({ warnings = [] }: Plan): string =>
  warnings.filter((text) => text.includes('cpu_shares')).join('\n');

test('[MNG94] cpu_shares applies when it is added, changed or removed', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, fileWith({ user: '1' }));
    const changed = await deployFile(cluster, fileWith({ cpu_shares: 512, user: '1' }));
    assert.ok(
      changed.changes.some(({ details }) => details?.includes('cpu_shares: nothing -> 512')),
    );
    assert.equal(warningsOf(changed), '');
    assert.equal(await sharesIn(cluster), '512');
    assert.deepEqual(
      (await deployFile(cluster, fileWith({ cpu_shares: '512', user: '1' }))).steps,
      [],
    );

    await deployFile(cluster, fileWith({ cpu_shares: 256, user: '1' }));
    assert.equal(await sharesIn(cluster), '256');
    await deployFile(cluster, fileWith({ cpu_shares: 0, user: '1' }));
    assert.equal(await sharesIn(cluster), undefined);
  }));

test('[MNG95] under an older leader, a file with cpu_shares deploys without it, with a warning', () =>
  inCluster(async (cluster) => {
    const older = await deployFile(cluster, fileWith({ cpu_shares: 512 }), { isOlder: true });
    assert.match(warningsOf(older), /runs without its cpu_shares; .*upgrade all managers first/);
    assert.equal(await sharesIn(cluster), undefined);
  }));

test('[MNG95] a service that has its cpu_shares keeps them under an older leader', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, fileWith({ cpu_shares: 512 }));
    assert.equal(await sharesIn(cluster), '512');
    const again = await deployFile(cluster, fileWith({ cpu_shares: 512 }), { isOlder: true });
    assert.deepEqual(again.steps, []);
  }));

test("[MNG95] a deployer's file deploys without shares that need an admin, with a warning", () =>
  inCluster(async (cluster) => {
    const tokens = {
      ...cluster.tokens,
      GetSpecApproval: async () => ({ isRestricted: true, supersededIds: [] }),
    };
    const deployer = Object.create(cluster, { tokens: { value: tokens } });
    const high = await deployFile(deployer, fileWith({ cpu_shares: 2048 }));
    assert.match(warningsOf(high), /runs without its cpu_shares; the value 2048 .* an admin/);
    assert.equal(await sharesIn(cluster), undefined);

    await deployFile(cluster, fileWith({ cpu_shares: 2048, user: '1' }));
    await deployFile(deployer, fileWith({ cpu_shares: 2048, user: '2' }));
    assert.equal(await sharesIn(cluster), '2048');
  }));

test('[MNG95] the plan names the nodes that would ignore cpu_shares', () =>
  inCluster(async (cluster) => {
    const nodes = Object.entries({ old: {}, current: { [CPU_SHARES_LABEL]: 'true' } }).map(
      ([hostname, labels]) =>
        Node.create({ id: hostname, description: { hostname, engine: { labels } } }),
    );
    const warningWith = async (constraints: readonly string[]): Promise<string> => {
      const desired = stackWith({ cpu_shares: 512, deploy: { placement: { constraints } } });
      return warningsOf(plan(desired, { ...(await readState(cluster, desired)), nodes }));
    };
    assert.match(await warningWith([]), /cpu_shares of service s_web has no effect on old;/);
    assert.equal(await warningWith([`engine.labels.${CPU_SHARES_LABEL}==true`]), '');
  }));

test('[MNG96] the reader and the managers refuse invalid CPU shares', () =>
  inCluster(async (cluster) => {
    const [lowest = assert.fail()] = stackWith({ cpu_shares: 1 }).services;
    assert.equal(containerOf(lowest).labels[CPU_SHARES_LABEL], '2');
    for (const value of [-2, 262_145, 2.5, 'many', [2]])
      assert.throws(() => stackWith({ cpu_shares: value }), /cpu_shares.*from 2 to 262144/);
    const [spec = assert.fail()] = stackWith({
      cpu_shares: 262_144,
      network_mode: 'none',
    }).services;
    const labels = { ...containerOf(spec).labels, [CPU_SHARES_LABEL]: '1e3' };
    await assert.rejects(
      cluster.control.CreateService({ spec: withContainer(spec, { labels }) }),
      /"1e3" is not valid; use a whole number from 2 to 262144/,
    );
  }));

test('[MNG94] cpu_quota and cpu_period are stored, and named in the plan', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, fileWith({ cpu_quota: -1, cpu_period: 0 }));
    const file = fileWith({ cpu_quota: 25_000, cpu_period: 50_000 });
    const { changes } = await deployFile(cluster, file);
    const lines = changes.flatMap(({ details = [] }) => details);
    assert.deepEqual(lines.filter((line) => line.startsWith('cpu_')).toSorted(), [
      'cpu_period: nothing -> 50000',
      'cpu_quota: nothing -> 25000',
    ]);
  }));

test('[MNG95] under an older leader, a file with cpu_quota deploys without it, with a warning', () =>
  inCluster(async (cluster) => {
    const older = await deployFile(cluster, fileWith({ cpu_quota: 25_000 }), { isOlder: true });
    assert.match(String(older.warnings), /runs without its cpu_quota; .*upgrade all managers/);
    assert.ok(!('com.skein.cpu-quota' in containerOf(await storedSpec(cluster, 'web')).labels));
  }));

test('[MNG96] a CPU quota that Docker would refuse is a warning in a file, and the managers refuse it', () =>
  inCluster(async (cluster) => {
    for (const [keys, cause] of [
      [{ cpu_quota: 999 }, /"cpu_quota" is ignored; .*from 1000 to/],
      [{ cpu_quota: 25_000, cpus: 1 }, /"cpu_quota" is ignored; cannot combine .* "cpus"/],
    ] as const) {
      const { services, notes } = stackWith(keys);
      assert.match(JSON.stringify(notes).replaceAll('\\', ''), cause);
      assert.ok(!('com.skein.cpu-quota' in containerOf(services[0] ?? assert.fail()).labels));
    }
    const [spec = assert.fail()] = stackWith({ cpu_quota: 1000, network_mode: 'none' }).services;
    await assert.rejects(
      cluster.control.CreateService({ spec: withResources(spec, 'limits', { nanoCpus: 1e9 }) }),
      /cannot combine cpu_quota .* with a CPU limit/,
    );
  }));
