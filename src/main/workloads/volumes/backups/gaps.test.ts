/** Settings for backups and copies that cannot take effect: each is a warning and a problem. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../../shared/model/time.ts';
import { StoredBackupTarget, type VolumeBackupState } from '../../../../shared/wire/gen/backups.ts';
import { FileCopy } from '../../../../shared/wire/gen/mounts.ts';
import { stackPolicyName } from '../../../../shared/model/data/stack-policy.ts';
import { fileVolumeName } from '../../../../shared/model/data/file-volumes.ts';
import { BIND_LABEL } from '../../../../shared/model/data/node-data.ts';
import { Node, Secret, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  type Mount,
  MountType,
  NodeStatusState,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import { VolumeAbilities } from '../../../../shared/wire/gen/volume_jobs.ts';
import {
  StackCoverage,
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
  VolumeSettings,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { protectionProblems } from '../../../status/problems/data/protections.ts';
import { changeBackupState } from '../backup-state.ts';
import { listVolumes } from '../listing.ts';
import { updateMountsRecord } from '../node-data/stored.ts';
import { updatePolicy, volumeRecords } from '../stored.ts';
import { Gaps } from './gaps.ts';
import { realEnv } from '../../../env.ts';
import { holdBackups, resumeBackups } from './hold.ts';
import { putTarget } from './stored.ts';

const DAILY = { to: 'vault', schedule: '@daily' };
const BOTH = { backup: DAILY, copies: { count: 1 } };
const replicas = (count: bigint) => ({ case: 'replicated', value: { replicas: count } }) as const;

type Mode = Init<ServiceSpec>['mode'];

class Lab extends LeaderLab {
  abilities: Init<VolumeAbilities> | undefined = { hasRsync: true, hasRestic: true };

  static async with(
    settings: Init<VolumeSettings>,
    name = 'data',
    mode: VolumeMode = VolumeMode.UNSET,
  ): Promise<Lab> {
    const lab = new Lab();
    await lab.write((tx) => {
      const status = { state: NodeStatusState.READY };
      for (const id of ['a', 'b'])
        tx.nodes.create(Node.create({ id, status, description: { hostname: id } }));
      putTarget(tx, {
        ...StoredBackupTarget.create({ target: { name: 'vault', id: 't' } }),
        secretId: 's',
      });
      updatePolicy(tx, name, { mode, settings: VolumeSettings.create(settings) }, lab.env.newId);
    });
    return lab;
  }

  /** With a running task on the node. */
  service(
    id: string,
    mode: Mode = replicas(1n),
    mount: Init<Mount> = {},
    nodeId = 'a',
  ): Promise<void> {
    const mounts = [{ type: MountType.VOLUME, source: 'data', target: '/data', ...mount }];
    const spec = { runtime: { case: 'container', value: { mounts } } } as const;
    const annotations = { name: id };
    const running = { desiredState: TaskState.RUNNING, status: { state: TaskState.RUNNING } };
    return this.write((tx) => {
      tx.services.create(Service.create({ id, spec: { annotations, mode, task: spec } }));
      tx.tasks.create(
        Task.create({
          id,
          serviceId: id,
          serviceAnnotations: annotations,
          slot: 1,
          nodeId,
          spec,
          ...running,
        }),
      );
    });
  }

  async track(fields: Init<VolumeRecord> = {}): Promise<void> {
    await this.service('db');
    const place = {
      home: { nodeId: 'a' },
      users: [{ service: 'db', slot: 1 }],
      since: timestampOf(this.env.nowMs()),
    };
    const record = {
      name: 'data',
      source: 'data',
      mode: VolumeMode.FOLLOW,
      state: VolumeRecordState.BOUND,
      ...place,
    };
    await this.write((tx) =>
      volumeRecords.create(tx, 'v', VolumeRecord.create({ ...record, ...fields })),
    );
  }

  state(fields: Partial<VolumeBackupState>): Promise<void> {
    return this.write((tx) =>
      changeBackupState(tx, volumeRecords.get(tx, 'v') ?? assert.fail(), () => fields),
    );
  }

  get notes(): string {
    return this.store.view((view) => {
      const gaps = new Gaps(view, () => this.abilities && VolumeAbilities.create(this.abilities));
      return listVolumes(view, () => undefined)
        .flatMap((volume) => gaps.warnings(volume, this.env.nowMs()))
        .join('\n');
    });
  }

  get problems(): string {
    const found = this.store.view((view) => protectionProblems(view, this.env.nowMs()));
    return found.map(({ code, reason, command }) => `${code}: ${reason} > ${command}`).join('\n');
  }
}

const NFS = { volumeOptions: { driverConfig: { options: { type: 'nfs' } } } };
const PARALLEL = {
  case: 'replicatedJob',
  value: { maxConcurrent: 2n, totalCompletions: 4n },
} as const;

const UNTRACKED: readonly (readonly [string, Mode, Init<Mount>, RegExp])[] = [
  ['two replicas', replicas(2n), {}, /runs several tasks.*--mode follow data/],
  ['a parallel job', PARALLEL, {}, /runs several tasks.*--mode follow data/],
  ['a global service', { case: 'global', value: {} }, {}, /web is global/],
  ['a global job', { case: 'globalJob', value: {} }, {}, /web is global/],
  ['a name for each node', replicas(1n), { source: 'data-{{.Node.ID}}' }, /depends on the node/],
  ['a name for each task', replicas(1n), { source: 'data-{{.Task.ID}}' }, /depends on the node/],
  ['driver options', replicas(1n), NFS, /driver options.*--no-backup --copies 0 data/],
  ['only a reader', replicas(1n), { readonly: true }, /mounts it read-only/],
];

for (const [title, mode, mount, cause] of UNTRACKED) {
  test(`[BAK15] a volume that gets no backups or copies because of ${title} causes a warning and a problem`, async () => {
    const lab = await Lab.with(BOTH, mount.source);
    await lab.service('web', mode, mount);
    assert.match(lab.notes, /^it gets no backups: .*\nit gets no standby copies: /);
    assert.match(lab.notes, cause);
    await lab.pass(11_000);
    assert.match(lab.problems, /^backup-missing: .*\ncopy-missing: /);
    assert.match(lab.problems, cause);
  });
}

test('[BAK15] backups of a volume that is per-node, unmounted or never written are reported as missing', async () => {
  const perNode = await Lab.with(BOTH, 'data', VolumeMode.PER_NODE);
  await perNode.service('web');
  assert.match(perNode.problems, /its mode is per-node/);
  const lab = await Lab.with({ backup: DAILY });
  assert.match(lab.notes, /no service mounts/);
  assert.equal(lab.problems, '');
  await lab.pass(11_000);
  assert.match(lab.problems, /no service mounts/);
  await lab.service('web');
  assert.deepEqual([lab.notes, lab.problems], ['', '']);
  await lab.pass(301_000);
  assert.match(lab.problems, /no task has written to it yet > skein service ps web/);
});

test('[BAK15] a tracked volume has no gap until a task writes to a namesake on another node', async () => {
  const lab = await Lab.with(BOTH);
  await lab.track();
  await lab.service('reader', { case: 'global', value: {} }, { readonly: true }, 'b');
  assert.deepEqual([lab.notes, lab.problems], ['', '']);
  await lab.service('agent', { case: 'global', value: {} }, {}, 'b');
  assert.match(lab.problems, /^backup-partial: .* agent writes .* on node b.*\ncopy-partial: /);
});

test('[ANON18] an anonymous volume inside a protected one is a gap, and one beside it is not', async () => {
  const lab = await Lab.with(BOTH);
  await lab.track();
  const declare = (path: string) =>
    lab.write((tx) => updateMountsRecord(tx, 'db', { imageVolumes: [path] }, lab.env.newId));
  await declare('/database');
  assert.equal(lab.problems, '');
  await declare('/data/pg');
  assert.match(
    lab.problems,
    /^backup-partial: .* not include \/data\/pg, .*"db-pg:\/data\/pg".*\ncopy-partial: /,
  );
});

test("[BAK15] a volume's older settings hide those of its template", async () => {
  const lab = await Lab.with({ maxPause: { seconds: 20 } });
  await lab.track({ source: 'data{{.Task.Slot}}' });
  const set = async (name: string, settings: Init<VolumeSettings>) => {
    await lab.pass(1000);
    await lab.write((tx) =>
      updatePolicy(tx, name, { settings: VolumeSettings.create(settings) }, lab.env.newId),
    );
  };
  await set('data{{.Task.Slot}}', BOTH);
  assert.match(lab.problems, /^backup-missing: .*its own settings replace.*\ncopy-missing: /);
  await set('data', {});
  assert.equal(lab.problems, '');
});

test('[BAK15] backups are reported as missing if their target does not exist, or their node cannot make them', async () => {
  const typo = await Lab.with({ backup: { to: 'nosuch' } });
  assert.match(typo.notes, /backup target nosuch does not exist/);
  await typo.track();
  assert.match(
    typo.problems,
    /^backup-missing: .*nosuch does not exist > skein backup target create nosuch/,
  );
  const lab = await Lab.with(BOTH);
  await lab.track();
  lab.abilities = { hasRsync: true };
  assert.match(lab.notes, /^it gets no backups: node a has no usable restic[^\n]*$/);
  lab.abilities = undefined;
  assert.match(lab.notes, /no backups: node a .*\nit gets no standby copies: node a /);
  await lab.state({
    nodeFailure: { error: 'why', since: timestampOf(lab.env.nowMs()), at: undefined, count: 1 },
  });
  assert.equal(lab.problems, '');
  await lab.pass(31_000);
  assert.match(lab.problems, /^backup-missing: it gets no backups: why/);
});

test('[BAK15] copies of a loose volume, and more copies than hosts, are warned of', async () => {
  const loose = await Lab.with(BOTH);
  await loose.track({ mode: VolumeMode.LOOSE });
  assert.match(loose.notes, /^it gets no standby copies: its mode is loose/);
  const lab = await Lab.with({ copies: { count: 2 } });
  await lab.track();
  assert.match(lab.notes, /ask for 2, and the cluster has 1/);
});

test('[BAK15] a volume without a backup is a problem unless its schedule makes one within a day', async () => {
  const manual = await Lab.with({ backup: { to: 'vault' } });
  await manual.track();
  assert.match(
    manual.problems,
    /never been backed up, and it has no schedule > skein backup create data/,
  );
  await manual.state({ lastAt: timestampOf(1) });
  assert.equal(manual.problems, '');
  const lab = await Lab.with({ backup: DAILY });
  await lab.track();
  const dueIn = (hours: number) =>
    lab.state({ dueAt: timestampOf(lab.env.nowMs() + hours * 3_600_000) });
  await dueIn(24);
  assert.equal(lab.problems, '');
  await dueIn(48);
  assert.match(lab.problems, /more than a day away/);
});

test('[BAK12] [BAK16] [BAK17] empty backups and failed, skipped or ambiguous hooks are problems', async () => {
  const lab = await Lab.with({ backup: { ...DAILY, before: ['dump'], afterRestore: ['load'] } });
  await lab.track();
  const hookFailure = { error: 'refused', since: undefined, at: undefined, count: 1 };
  await lab.state({
    wasEmpty: true,
    skippedHooks: true,
    hookOperationId: 'o',
    hookFailureOperationId: 'o',
    hookFailure,
  });
  assert.match(
    lab.problems,
    /^backup-hook: .*no task was running.*\nbackup-empty: .*\nafter-restore: .*refused.* > skein backup after-restore data$/,
  );
  await lab.service('cron');
  assert.match(lab.problems, /^backup-hook: its hooks could run in any of the services cron, db/);
});

test('[BAK19] read-only targets are one problem, which names the command', async () => {
  const lab = await Lab.with({ backup: DAILY });
  await lab.track();
  await lab.write((tx) => holdBackups(tx, 'hold'));
  assert.match(
    lab.problems,
    /^backup-read-only: no backups are made to vault.* > skein backup resume$/,
  );
  assert.match(lab.notes, /vault is read-only/);
  await lab.write((tx) => resumeBackups(tx, realEnv));
  assert.deepEqual([lab.notes, lab.problems], ['', '']);
});

test('[BAK17] a hook that needs a shell is a problem', async () => {
  for (const [before, isListed] of [
    [['pg_dump', '>', '/dump/d.sql'], true],
    [['psql', '</dump/d.sql'], true],
    [['sh', '-c', 'pg_dump >/dump/d.sql && sync'], false],
  ] as const) {
    const lab = await Lab.with({ backup: { ...DAILY, before } });
    await lab.track();
    assert.equal(/backup-hook: .*without a shell/.test(lab.problems), isListed, before.join(' '));
  }
});

/** The problems of a service in the stack `shop` that mounts only a single file. */
async function fileProblems(
  lab: Lab,
  { file = 'rw,state', isWritten = true, labels = {}, sent = '{}' } = {},
): Promise<string> {
  const value = {
    labels: { 'com.skein.file./f': `${file}:./f` },
    secrets: [{ secretId: 'f', target: { case: 'file', value: { name: '/f' } } }],
  } as const;
  const annotations = { name: 'web', labels: { 'com.docker.stack.namespace': 'shop', ...labels } };
  const mode = { case: 'replicated', value: { replicas: 1n } } as const;
  const spec = { annotations, mode, task: { runtime: { case: 'container', value } } } as const;
  const changedFiles = isWritten ? [FileCopy.create({ secretId: 'f', nodeId: 'a' })] : [];
  await lab.write((tx) => {
    tx.secrets.create(Secret.create({ id: 'f', spec: { annotations, data: Buffer.from(sent) } }));
    tx.services.create(Service.create({ id: 'web', spec }));
    updateMountsRecord(tx, 'web', { changedFiles }, lab.env.newId);
  });
  return lab.problems;
}

const withBlock = (settings: Init<VolumeSettings> = BOTH) =>
  Lab.with(settings, stackPolicyName('shop'));

test('[BIND17] a written file is a problem if its stack has backups or copies', async () => {
  const listed = /^backup-partial: .* not include file \.\/f.*cp web -- -p \/f .*$/;
  for (const options of [{}, { file: 'rw' }])
    assert.match(await fileProblems(await withBlock(), options), listed);
  const older = { file: 'rw', labels: { 'com.skein.defaults': 'compose' } };
  assert.match(
    await fileProblems(await withBlock(), older),
    /^backup-partial: .* deploy any change/,
  );
  const inWalMode = { isWritten: false, sent: 'SQLite format 3\0\0\0\u0002' };
  assert.match(await fileProblems(await withBlock(), inWalMode), /^copy-partial: /);
  for (const [settings, expected] of [
    [{ backup: DAILY }, /^(?!.*-partial)/s],
    [BOTH, /copy-partial: its stack's copies do not include file/],
  ] as const) {
    const lab = await withBlock(settings);
    const name = fileVolumeName('shop', './f');
    await lab.track({ name, source: name, stack: 'shop' });
    assert.match(await fileProblems(lab), expected);
  }
  assert.match(await fileProblems(await withBlock({ copies: { count: 1 } })), /^copy-partial: /);
  for (const [stack, expected] of [
    ['shop', listed],
    ['other', /^$/],
  ] as const) {
    const lab = await Lab.with({ backup: DAILY });
    await lab.track({ stack });
    assert.match(await fileProblems(lab), expected);
  }
  // Only the stack's own block gives a file a volume (BIND42).
  const lab = await Lab.with({ backup: DAILY });
  await lab.track({ stack: 'shop' });
  assert.match(await fileProblems(lab, inWalMode), listed);
});

test('[BIND17] a file is no problem if it is unwritten, read-only or may be lost', async () => {
  for (const options of [
    { isWritten: false },
    { file: 'ro,state' },
    { labels: { [BIND_LABEL]: 'unpinned' } },
  ])
    assert.equal(await fileProblems(await withBlock(), options), '');
  assert.equal(await fileProblems(await withBlock({})), '');
  const lab = await withBlock();
  const coverage = StackCoverage.create({ expendable: true });
  await lab.write((tx) => updatePolicy(tx, stackPolicyName('shop'), { coverage }, lab.env.newId));
  assert.equal(await fileProblems(lab), '');
});
