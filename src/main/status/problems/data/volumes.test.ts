/** The problems and the metrics of volumes, in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withEngineOutage } from '../../../../shared/model/nodes/engine-outage.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { durationOf, timestampOf } from '../../../../shared/model/time.ts';
import { CANCELED } from '../../../../shared/model/data/volume-moves.ts';
import { StoredBackupTarget } from '../../../../shared/wire/gen/backups.ts';
import { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { MountType, NodeDescription, NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import {
  type VolumeFailure,
  VolumeMode,
  VolumeOperationCause,
  VolumeOperationKind,
  VolumeOperationStep,
  VolumeRecord,
  VolumeRecordState,
  VolumeSettings,
} from '../../../../shared/wire/gen/volume_records.ts';
import { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { failedAgain, isBackupDue } from '../../../workloads/volumes/backups/core/due.ts';
import { putTarget } from '../../../workloads/volumes/backups/stored.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { Samples } from '../../metrics/families.ts';
import { addVolumes } from '../../metrics/volume-series.ts';
import { changeBackupState } from '../../../workloads/volumes/backup-state.ts';
import { rehomed, updatePolicy, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { VolumeProblems } from './volumes.ts';
import { labContext } from '../testing/context.ts';
import { silentLog } from '../../../log.ts';
import { TrackedSource } from '../tracked-source.ts';
import { AnonymousRecord } from '../../../../shared/wire/gen/mounts.ts';
import { anonymousRecords } from '../../../workloads/volumes/node-data/anonymous-records.ts';

const HOME = { nodeId: 'a', hostname: 'a' };

class Lab extends LeaderLab {
  readonly source = new VolumeProblems(labContext(this));
  readonly #base = {
    name: 'shop_db',
    source: 'shop_db',
    mode: VolumeMode.FOLLOW,
    state: VolumeRecordState.BOUND,
    home: HOME,
    since: this.now,
    users: [{ service: 'db' }],
  };

  get now() {
    return timestampOf(this.env.nowMs());
  }

  async begin(): Promise<this> {
    this.store.watch(({ changes }) => this.source.onChanges(changes));
    const annotations = { name: 'db', labels: { 'com.docker.stack.namespace': 'shop' } };
    await this.write((tx) => {
      const status = { state: NodeStatusState.READY };
      tx.nodes.create(Node.create({ id: 'a', status, description: { hostname: 'a' } }));
      tx.services.create(Service.create({ id: 'db', spec: { annotations } }));
      volumeRecords.create(tx, 'v', VolumeRecord.create(this.#base));
    });
    return this;
  }

  mount(sources = ['shop_db']): Promise<void> {
    return this.write((tx) => {
      const service = tx.services.get('db') ?? assert.fail();
      const mounts = sources.map((source) => ({
        type: MountType.VOLUME,
        source,
        target: `/${source}`,
      }));
      const task = { runtime: { case: 'container', value: { mounts } } } as const;
      const mode = { case: 'replicated', value: { replicas: 1n } } as const;
      tx.services.update(Service.create({ ...service, spec: { ...service.spec, task, mode } }));
    });
  }

  record(fields: Init<VolumeRecord>): Promise<void> {
    const record = VolumeRecord.create({ ...this.#base, ...fields });
    return this.write((tx) => volumeRecords.update(tx, 'v', record));
  }

  settings(init: Init<VolumeSettings>): Promise<void> {
    const settings = VolumeSettings.create(init);
    return this.write((tx) => updatePolicy(tx, 'shop_db', { settings }, this.env.newId));
  }

  backups(fields: ReturnType<Parameters<typeof changeBackupState>[2]>): Promise<void> {
    return this.write((tx) =>
      changeBackupState(tx, volumeRecords.get(tx, 'v') ?? assert.fail(), () => fields),
    );
  }

  /** The problems after so many minutes, without their times of day. */
  async after(minutes: number): Promise<string[]> {
    await this.pass(minutes * 60_000);
    return this.source
      .read()
      .found.map(({ code, reason }) => `${code}: ${reason.replace(/[\d-]+ [\d:]+ UTC/g, 'TIME')}`);
  }

  metrics(stack: string, listed: readonly NamedVolume[] = []): unknown[] {
    const samples = new Samples();
    this.store.view((view) => addVolumes(samples, view, stack, listed));
    return samples.families().map(({ name, samples: own }) => [name, ...own]);
  }
}

test('[VMOV48] the advice to fail over says that the copy is from before a restore', async () => {
  const lab = await new Lab().begin();
  await lab.mount();
  await lab.record({
    state: VolumeRecordState.MISSING,
    epoch: 2,
    users: [{ service: 'db', slot: 1 }],
    standbys: [{ place: { nodeId: 'b' }, directory: 'c', epoch: 1 }],
    outcome: { kind: VolumeOperationKind.RESTORE, at: timestampOf(1000) },
    failoverObstacle: { error: 'no fence' },
  });
  assert.match((await lab.after(1)).join(), /no fence\. A failover undoes the restore of shop_db/);
});

test('[PRB102] failed copies name the group of their volumes, if there is one', async () => {
  const lab = await new Lab().begin();
  const failed = { users: [{ service: 'db', slot: 1 }], copyFailure: { error: 'no space' } };
  await lab.mount(['shop_db', 'shop_files']);
  await lab.settings({ copies: { count: 1, every: durationOf(60_000) } });
  await lab.record(failed);
  const groups = () => lab.source.read().found.map(({ code, group }) => [code, group]);
  assert.deepEqual(groups(), [['copy-failed', undefined]]);
  await lab.write((tx) => {
    const { value } = volumeRecords.get(tx, 'v') ?? assert.fail();
    volumeRecords.create(tx, 'w', { ...value, name: 'shop_files', source: 'shop_files' });
    const settings = VolumeSettings.create({ copies: { count: 1, every: durationOf(60_000) } });
    updatePolicy(tx, 'shop_files', { settings }, lab.env.newId);
  });
  assert.deepEqual(groups(), [
    ['copy-failed', 'v'],
    ['copy-failed', 'v'],
  ]);
});

test('[LEASE20] [PRB102] the volumes of a running writer on a node that is down have one problem, which names what is away', async () => {
  const lab = await new Lab().begin();
  await lab.mount(['shop_db', 'shop_files']);
  await lab.record({
    users: [{ service: 'db', slot: 1 }],
    lease: { homeId: 'a', writerRuns: true },
    failoverObstacle: { error: 'no copy', since: lab.now },
  });
  await lab.write((tx) => {
    const { value } = volumeRecords.get(tx, 'v') ?? assert.fail();
    volumeRecords.create(tx, 'w', { ...value, name: 'shop_files', source: 'shop_files' });
  });
  assert.deepEqual(await lab.after(0), []);
  const plain = NodeDescription.create({ hostname: 'a' });
  for (const [program, description] of [
    ['Skein', plain],
    ['Docker', withEngineOutage(plain, { reason: 'it hangs', isLost: true })],
  ] as const) {
    const status = { state: NodeStatusState.DOWN };
    await lab.write((tx) =>
      tx.nodes.update(Node.create({ ...tx.nodes.get('a'), status, description })),
    );
    assert.match((await lab.after(1)).join(), new RegExp(`until ${program} works there again`));
    assert.deepEqual(
      lab.source.read().found.map(({ code, group }) => `${code} ${group}`),
      ['standby-stale v', 'standby-stale v'],
    );
  }
});

test("[ANON17] a problem has an anonymous volume's service and path, and its command has the name", async () => {
  const lab = await new Lab().begin();
  const name = 'a'.repeat(64);
  const kept = AnonymousRecord.create({ serviceId: 'db', slot: 2, target: '/data', volume: name });
  await lab.write((tx) => anonymousRecords.create(tx, 'kept', kept));
  await lab.record({
    name,
    outcome: { at: lab.now, cause: VolumeOperationCause.USER, error: `volume ${name} is busy` },
  });
  assert.partialDeepStrictEqual(lab.source.read().found, [
    {
      name,
      title: 'db.2:/data',
      reason: 'cannot move the volume: volume db.2:/data is busy',
      command: `skein volume inspect ${name}`,
    },
  ]);
});

test('[PRB14] a backup that has failed or is overdue is a problem until one succeeds', async () => {
  const lab = await new Lab().begin();
  const target = StoredBackupTarget.create({ target: { name: 's3' } });
  await lab.write((tx) => putTarget(tx, { ...target, secretId: 's' }));
  await lab.settings({ backup: { to: 's3', schedule: '@daily' } });
  await lab.backups({ dueAt: lab.now });
  assert.deepEqual(await lab.after(59), []);
  const overdue = 'backup-overdue: a backup was due at TIME; there is no backup yet';
  assert.deepEqual(await lab.after(2), [overdue]);
  await lab.backups({ failure: { error: 'disk full', since: lab.now, at: lab.now, count: 2 } });
  assert.deepEqual(await lab.after(0), ['backup-failed: disk full (2 failures in a row)', overdue]);
  const { kind, name, stack, command } = lab.source.read().found[0] ?? assert.fail();
  assert.deepEqual(
    [kind, name, stack, command],
    ['volume', 'shop_db', 'shop', 'skein backup create shop_db'],
  );
  assert.deepEqual(lab.metrics(''), []);

  await lab.backups({ failure: undefined, dueAt: undefined, lastAt: timestampOf(5000) });
  assert.deepEqual(await lab.after(0), []);
  const sample = { labelValues: ['shop_db', 'shop', 'a'], value: 5 };
  assert.deepEqual(lab.metrics('shop'), [['skein_volume_backup_timestamp_seconds', sample]]);
  assert.deepEqual(lab.metrics('blog'), []);
});

test('[PRB20] a daily backup that keeps failing is last seen at its latest retry, on every manager', async () => {
  const lab = await new Lab().begin();
  await lab.settings({ backup: { to: 's3', schedule: '@daily' } });
  const evidenceMs = (): number => {
    const [found] = new VolumeProblems(labContext(lab)).read().found;
    return (found?.lastSeenMs ?? assert.fail()) - (found?.sinceMs ?? assert.fail());
  };
  const due = { schedule: '@daily', dueAt: lab.now };
  let failure: VolumeFailure | undefined;
  const minutes: number[] = [];
  for (let second = 0; second < 300; second += 1) {
    if (isBackupDue({ ...due, failure }, lab.env)) {
      failure = failedAgain(failure, 'no route', lab.env.nowMs());
      await lab.backups({ ...due, failure });
    }
    await lab.pass(1000);
    minutes.push(Math.round(evidenceMs() / 60_000));
  }
  assert.deepEqual([...new Set(minutes)], [0, 1, 3]);
});

test('[PRB20] a failure that is not retried is true at this moment', async () => {
  const lab = await new Lab().begin();
  const failure = failedAgain(undefined, 'no route', lab.env.nowMs());
  const tomorrow = timestampOf(lab.env.nowMs() + 86_400_000);
  const lastSeen = () =>
    lab.source
      .read()
      .found.filter(({ code }) => code.endsWith('-failed'))
      .map(({ code, lastSeenMs }) => [code, lastSeenMs]);
  for (const [schedule, state] of [
    ['', { failure, dueAt: failure.at }],
    ['@daily', { failure, dueAt: tomorrow }],
    ['@daily', { failure: undefined, dueAt: failure.at, clusterFailure: failure }],
  ] as const) {
    await lab.settings({ backup: { to: 's3', schedule } });
    await lab.backups(state);
    assert.deepEqual(lastSeen(), [['backup-failed', undefined]]);
  }
  await lab.settings({ copies: { count: 1 } });
  const failing = [{ failingSince: failure.at }];
  for (const fields of [
    { copyFailure: failure },
    { copyFailure: { ...failure, count: 0 }, standbys: failing },
  ]) {
    await lab.record(fields);
    assert.deepEqual(lastSeen(), [['copy-failed', undefined]]);
  }
});

test('[PRB14] a standby copy that has failed or is overdue is a problem', async () => {
  const lab = await new Lab().begin();
  assert.deepEqual(await lab.after(1000), []);
  await lab.settings({ copies: { count: 1, every: { seconds: 600 } } });
  assert.deepEqual(await lab.after(24), []);
  assert.deepEqual(await lab.after(2), ['copy-overdue: there is no standby copy yet']);
  const standbys = [{ directory: 'd', capturedAt: lab.now }];
  await lab.record({ standbys, copyFailure: { error: 'no space', since: lab.now, count: 1 } });
  assert.deepEqual(await lab.after(24), ['copy-failed: no space']);
  assert.match(JSON.stringify(lab.metrics('')), /skein_volume_copy_timestamp_seconds/);
  await lab.record({ standbys });
  assert.deepEqual(await lab.after(2), ['copy-overdue: the last standby copy is from TIME']);
  await lab.settings({});
  assert.deepEqual(await lab.after(0), []);
});

test('[VND15] the metrics have the mirror, the pause and the bytes written a day', async () => {
  const lab = await new Lab().begin();
  const captures = { mirrorBytes: 7, copies: { pause: { seconds: 4 }, dailyBytes: 9 } };
  const listed = NamedVolume.create({ id: 'v', settings: { copies: { count: 1 } }, captures });
  const text = JSON.stringify(lab.metrics('', [listed]));
  assert.match(text, /mirror_bytes[^[]*\[[^\]]*\][^\]]*"value":7/);
  assert.match(text, /capture_pause_seconds.*"copy".*"value":4.*capture_daily_bytes.*"value":9/);
});

test('[PRB15] a stuck move is a problem, and so is a failed one for an hour or while its drain lasts', async () => {
  const lab = await new Lab().begin();
  const moving = (step: VolumeOperationStep) =>
    lab.record({ operation: { step, stepAt: lab.now, from: HOME, target: { hostname: 'b' } } });
  await moving(VolumeOperationStep.COPYING);
  assert.deepEqual(await lab.after(600), []);
  await moving(VolumeOperationStep.STOPPING);
  assert.deepEqual(await lab.after(4), []);
  assert.deepEqual(await lab.after(2), ['move-stuck: moving from a to b: stopping its tasks']);

  await lab.record({ outcome: { at: lab.now, error: CANCELED } });
  assert.deepEqual(await lab.after(0), []);
  const failed = ['move-failed: cannot move the volume: no space'];
  await lab.record({ outcome: { at: lab.now, error: 'no space' } });
  assert.deepEqual(await lab.after(59), failed);
  assert.deepEqual(await lab.after(2), []);

  const becomes = (availability: NodeSpecAvailability) =>
    lab.write((tx) => {
      const node = tx.nodes.get('a') ?? assert.fail();
      tx.nodes.update({ ...node, spec: { ...node.spec, availability } });
    });
  await becomes(NodeSpecAvailability.DRAIN);
  const cause = VolumeOperationCause.DRAIN;
  await lab.record({ outcome: { at: lab.now, error: 'no space', cause, gaveUp: true } });
  assert.match(
    (await lab.after(600)).join(),
    /^move-failed: cannot move the volume: no space\. Its tasks stay .* make it active$/,
  );
  await becomes(NodeSpecAvailability.ACTIVE);
  assert.deepEqual(await lab.after(0), []);
});

test('[VAPI21] a volume whose node may not have the newest data is a problem that names the fix', async () => {
  const lab = await new Lab().begin();
  const other = { nodeId: 'b', hostname: 'b' };
  const listed = async (fields: Init<VolumeRecord>): Promise<string> => {
    await lab.record(fields);
    await lab.pass(1000);
    return lab.source
      .read()
      .found.map(({ code, command, reason }) => `${code} (${command}) ${reason}`)
      .join();
  };
  assert.match(
    await listed({ unconfirmed: { awaited: [other], holders: [{ nodeId: 'a', hostname: 'a' }] } }),
    /^volume-unconfirmed \(skein volume confirm shop_db\) .*node b may have newer data/,
  );
  assert.match(
    await listed({ unconfirmed: { awaited: [HOME] } }),
    /^volume-unconfirmed \(skein node ls\) .*restore --lost/,
  );
  assert.match(
    await listed({ home: other, unconfirmed: { awaited: [other] } }),
    /^volume-unconfirmed \(skein backup restore --lost\)/,
  );
  assert.match(
    await listed({ leftBehind: true, formerHomes: [other] }),
    /^volume-diverged .*without the data, which is on node b/,
  );
  assert.match(
    await listed({ superseded: other }),
    /^volume-diverged .*node a has newer data than node b/,
  );
  const failedOver = await listed({ home: other, superseded: other });
  assert.match(failedOver, /^volume-diverged .*moved to node b.*skein volume ls --all/);
  assert.doesNotMatch(failedOver, /adopt|than node b/);
  const diverged = VolumeRecord.create({ home: HOME, superseded: other });
  const third = { nodeId: 'c', hostname: 'c' };
  assert.deepEqual(rehomed(diverged, third, 0).superseded, other);
  assert.equal(rehomed(rehomed(diverged, other, 0), third, 0).superseded, undefined);
  assert.equal(await listed({}), '');
});

test('[LEASE9] each automatic failover is a problem with a key of its own, for a day', async () => {
  const lab = await new Lab().begin();
  const tracked = new TrackedSource(
    lab.source,
    { ...labContext(lab), log: silentLog },
    () => undefined,
  );
  const keys = new Set<string>();
  for (let failover = 0; failover < 2; failover += 1) {
    await lab.record({ failedOver: { to: HOME, at: lab.now, dataAt: lab.now } });
    assert.match((await lab.after(23 * 60)).join(), /^failed-over: /);
    await tracked.refresh();
    for (const { key } of tracked.problems) keys.add(key);
  }
  assert.equal(keys.size, 2);
  assert.deepEqual(await lab.after(61), []);
});

test('the failover of a volume that no service uses is no problem', async () => {
  const lab = await new Lab().begin();
  await lab.mount();
  await lab.record({
    users: [{ service: 'db', slot: 1 }],
    lease: { homeId: 'a', after: durationOf(300_000) },
    failoverObstacle: { error: 'no fence' },
  });
  await lab.write((tx) => {
    const node = tx.nodes.get('a') ?? assert.fail();
    tx.nodes.update({ ...node, status: { ...node.status, message: NODE_MESSAGE.notRestarted } });
  });
  assert.match((await lab.after(2)).join(), /^failover-unready: .*failover-pending: /);
  await lab.write((tx) => tx.services.remove('db'));
  assert.deepEqual(await lab.after(1), []);
});

test('[BAK55] a copy on a node that is removed or down is not offered', async () => {
  const lab = await new Lab().begin();
  await lab.mount();
  await lab.settings({ backup: { to: 'vault' } });
  const status = { state: NodeStatusState.DOWN };
  await lab.write((tx) => tx.nodes.create(Node.create({ id: 'down', status })));
  for (const [nodeId, unconfirmed, command] of [
    ['a', undefined, 'skein volume failover shop_db'],
    ['a', {}, 'skein volume failover shop_db'],
    ['removed', undefined, 'skein backup restore shop_db'],
    ['down', undefined, 'skein node ls'],
    ['down', {}, undefined],
  ] as const) {
    await lab.record({
      home: { nodeId: 'gone' },
      unconfirmed,
      users: [{ service: 'db', slot: 1 }],
      standbys: [{ place: { nodeId }, directory: 'copy', capturedAt: lab.now }],
      failoverObstacle: { error: 'no standby has a current copy' },
    });
    const blocked = lab.source.read().found.find(({ code }) => code === 'failover-blocked');
    assert.equal(blocked?.command, command);
  }
});
