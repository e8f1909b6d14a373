/** What happens to a volume's settings when the files no longer have them. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { plan, planDeploy } from '../../shared/client/deploy/plan/plan.ts';
import { readState } from '../../shared/client/deploy/state.ts';
import { VolumeMode, VolumeRecord } from '../../shared/wire/gen/volume_records.ts';
import { SetVolumeSettingsRequest } from '../../shared/wire/gen/volumes.ts';
import { withCluster } from '../cli/connection.ts';
import { FakeTerminal } from '../cli/testing/control-socket.ts';
import { planDroppedMode } from '../workloads/volumes/settings/deployed-settings.ts';
import { changesOwnBackups } from '../workloads/volumes/settings/stack-policies.ts';
import {
  settingsOf,
  volumeNamed,
  volumePolicies,
  volumeRecords,
} from '../workloads/volumes/stored.ts';
import { DOCKER_LABEL } from '../../shared/stack/labels.ts';
import { run, socket, specOf, startTask, useCluster } from './testing/typed.ts';

const NAME = 'shop_data';
const DB = { image: 'postgres', command: ['x'], volumes: ['data:/data'] };
const ALL = { mode: 'pinned', copies: 1, max_pause: '1m', backup: { to: 'vault' } };

const file = (own?: object, block: object = {}, db: object = DB): object => ({
  'x-skein': block,
  services: { db },
  volumes: { data: own ? { 'x-skein': own } : {} },
});

async function deploy(content: object, ...flags: string[]): Promise<string> {
  const args = ['-d', '--resolve-image=never', ...flags, '-c', '-', 'shop'];
  const terminal = new FakeTerminal({ input: JSON.stringify(content) });
  const { stdout, stderr } = await run('stack:deploy', args, terminal);
  return stdout + stderr;
}

function addRecord(): Promise<void> {
  const record = { name: NAME, source: NAME, stack: 'shop', mode: VolumeMode.FOLLOW };
  return socket.store.update((tx) => volumeRecords.create(tx, 'r', VolumeRecord.create(record)));
}

const policy = () => socket.store.view((view) => volumePolicies.find(view, NAME)[0]?.value);
const settings = () => socket.store.view((view) => settingsOf(view, volumeNamed(view, NAME)));
const mode = () => socket.store.view((view) => volumeRecords.get(view, 'r')?.value.mode);

function withoutSettings() {
  const owner = { label: DOCKER_LABEL, value: 'shop' } as const;
  const services = [specOf('shop_db')];
  return { owner, services, networks: [], volumes: [], secrets: [], configs: [] };
}

/** As version 0.8 stores a policy. */
const forgetDeploys = (): Promise<void> =>
  socket.store.update((tx) => {
    for (const { id, value } of volumePolicies.all(tx))
      volumePolicies.update(tx, id, { ...value, deployedBy: {} });
  });

const rivals = (...nodeIds: string[]) => {
  const holders = () =>
    nodeIds.map((nodeId) => ({ nodeId, isLocal: true, isEmpty: true as const }));
  return socket.store.view((view) => planDroppedMode(view, { holders }, NAME).rivalHostnames);
};

describe("a volume's settings that the files drop", () => {
  useCluster();

  test('[VAPI86] [VAPI88] they go, and the loss of backups and standbys is dangerous', async () => {
    await addRecord();
    await deploy(file(ALL));
    await assert.rejects(deploy(file()), /dangerous/);
    assert.equal(mode(), VolumeMode.PINNED);
    const { backup, copies } = ALL;
    const harmless = await deploy(file({ backup, copies }));
    assert.match(harmless, /mode: pinned -> default[^]*max_pause: 1m\S* -> default/);
    assert.equal(mode(), VolumeMode.FOLLOW);
    assert.match(await deploy(file(), '--yes'), /no more backups and loses its standby copies/);
    assert.equal(policy(), undefined);
  });

  test("[VAPI86] [VAPI88] the stack's settings replace them without a gap, and they never return", async () => {
    await addRecord();
    await deploy(file({ copies: 1 }));
    const counts = new Set<number | undefined>();
    const update = socket.store.update.bind(socket.store);
    socket.store.update = async (...args) => {
      const result = await update(...args);
      counts.add(settings()?.copies?.count);
      return result;
    };
    await deploy(file(undefined, { copies: 2 }));
    assert.deepEqual(counts.difference(new Set([1])), new Set([2]));
    await deploy(file(), '--yes');
    assert.equal(settings(), undefined);
  });

  test('[VAPI88] the loss of a schedule is dangerous, for a volume and for the stack', async () => {
    await addRecord();
    const [onRequest, daily] = [
      { backup: { to: 'vault' } },
      { backup: { to: 'vault', schedule: '0 3 * * *' } },
    ];
    await deploy(file(daily));
    for (const next of [file(onRequest), file(undefined, onRequest)])
      await assert.rejects(deploy(next), /dangerous/);
    await deploy(file(undefined, daily));
    await deploy(file(onRequest, daily));
    assert.equal(settings()?.backup?.schedule, daily.backup.schedule);
    await deploy(file(undefined, daily));
    await assert.rejects(deploy(file(undefined, onRequest)), /dangerous/);
    assert.match(
      await deploy(file(undefined, onRequest), '--yes'),
      /stack shop gets no more automatic backups/,
    );
  });

  test('[VAPI87] what a command has set or changed stays, with a note', async () => {
    await deploy(file({ mode: 'pinned', copies: 1, max_pause: '1m' }));
    await run('volume:update', ['--mode=follow', '--copies=2', '--backup-to=vault', NAME]);
    assert.match(await deploy(file()), /shop_data keeps .*: mode follow, copies, backup\./);
    assert.partialDeepStrictEqual(policy(), {
      mode: VolumeMode.FOLLOW,
      settings: { copies: { count: 2 }, maxPause: undefined, backup: { to: 'vault' } },
    });
  });

  test('[VAPI87] a limited deploy, a rollback and a deploy without the volume drop nothing', async () => {
    await deploy(file(ALL));
    const before = policy();
    await deploy(file(), '--service=db');
    const { steps, refusals } = await withCluster(socket.path, (cluster) =>
      planDeploy(cluster, withoutSettings(), { isRollback: true }),
    );
    assert.deepEqual([refusals, steps.filter(({ name }) => name === NAME)], [[], []]);
    await deploy({ services: { db: { ...DB, volumes: [] } } }, '--yes');
    assert.deepEqual(policy(), before);
  });

  test('[VAPI86] an unchanged deploy adopts what version 0.8 has deployed, and shows no change', async () => {
    await deploy(file(ALL));
    const [before, unchanged] = [policy(), await deploy(file(ALL))];
    await forgetDeploys();
    assert.match(await deploy(file()), /keeps .*: mode pinned, copies, max_pause, backup\./);
    assert.equal(await deploy(file(ALL)), unchanged);
    assert.deepEqual(policy(), before);
  });

  test('[VAPI88] dropping per-node names the nodes that have the volume, whatever its last size, and is refused for several writers', async () => {
    await deploy(file({ mode: 'per-node' }));
    assert.deepEqual([rivals('node1'), rivals('node1', 'node2')], [[], ['m1', 'w1']]);
    const db = { ...DB, deploy: { replicas: 2 } };
    await deploy(file({ mode: 'per-node' }, {}, db));
    await assert.rejects(deploy(file(undefined, {}, db), '--yes'), /shop_db has several replicas/);
    await startTask('shop_db', 'node1');
    await startTask('shop_db', 'node2');
    await assert.rejects(deploy(file(undefined, {}, db), '--yes'), /separate copies .* m1, w1/);
    assert.equal(policy()?.mode, VolumeMode.PER_NODE);
  });

  test('[VAPI88] dropping per-node needs consent if the leader names several nodes', async () => {
    await deploy(file({ mode: 'per-node' }));
    const state = await withCluster(socket.path, (cluster) =>
      readState(cluster, withoutSettings()),
    );
    const dangersWith = (rivalHostnames: string[]) => {
      const check = { changed: true, previous: VolumeMode.PER_NODE, rivalHostnames };
      const { refusals, dangers = [] } = plan(withoutSettings(), {
        ...state,
        volumeModes: new Map([[NAME, check]]),
      });
      assert.deepEqual(refusals, []);
      return dangers.map(({ code }) => code);
    };
    assert.deepEqual([dangersWith([]), dangersWith(['m1', 'w1'])], [[], ['left-behind']]);
  });

  test("[VAPI40] dropping a volume's backup counts as a change, whatever values the request has", async () => {
    await deploy(file(ALL));
    const request = { name: NAME, parts: ['backup'], settings: settings() };
    const changes = (drops: boolean) =>
      socket.store.view((view) =>
        changesOwnBackups(view, SetVolumeSettingsRequest.create({ ...request, drops })),
      );
    assert.deepEqual([changes(false), changes(true)], [false, true]);
  });
});
