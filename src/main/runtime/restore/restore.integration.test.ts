/** A cluster that is backed up while it works, lost, and restored at another address. */
import assert from 'node:assert/strict';
import {
  mkdir,
  mkdtemp,
  mkdtempDisposable,
  readdir,
  readFile,
  symlink,
  rm,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { Config } from '@oclif/core';
import { until } from '../../../../test/support/until.ts';
import { Webhook } from '../../../../test/support/webhook.ts';
import { readStack } from '../../../shared/stack/in-memory.ts';
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import { BackupHeader } from '../../../shared/wire/gen/operations.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../../shared/wire/gen/volume_records.ts';
import { apply, connect, deployStack, planDeploy } from '../../api.ts';
import { realEnv } from '../../env.ts';
import { silentLog } from '../../log.ts';
import { Node } from '../node/node.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { StoredBackupTarget } from '../../../shared/wire/gen/backups.ts';
import { isSurvivorOf } from '../../workloads/volumes/backups/held-services.ts';
import { holdBackups } from '../../workloads/volumes/backups/hold.ts';
import { putTarget } from '../../workloads/volumes/backups/stored.ts';
import { BackupFile, writeBackup } from '../../cluster/backup/backup-file.ts';
import { BackupError } from '../../cluster/backup/records.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { recoveryItems } from '../../cli/cluster-file/recovery.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { BackupRestoreCommand } from '../../commands/backup/restore.ts';
import { BackupResumeCommand } from '../../commands/backup/resume.ts';
import { ClusterCaCommand } from '../../commands/cluster/ca.ts';
import { ClusterRestoreCommand } from '../../commands/cluster/restore.ts';
import { allTokens, newBearer, secretFor, validKeys } from '../tokens/stored.ts';
import { restore } from './restore.ts';
import { writeFrom } from '../../cluster/backup/testing/write-from.ts';

const LOOPBACK = { host: '127.0.0.1', port: 0 };
const WAIT_MS = 60_000;

const startIn = (stateDir: string): Promise<Node> =>
  Node.start({
    stateDir,
    hostname: 'manager',
    join: undefined,
    availability: NodeSpecAvailability.DRAIN,
    executor: undefined,
    taskThreads: 1,
    manager: {
      listen: LOOPBACK,
      advertise: LOOPBACK,
      controlSocket: `${stateDir}.sock`,
      tickMs: 20,
    },
    env: realEnv,
    log: silentLog,
    onFatal: (error) => assert.fail(String(error)),
  });

const clusterOf = ({ manager }: Node): Cluster =>
  manager?.store.view((view) => [...view.clusters.all()][0]) ?? assert.fail();

const desiredIn = async (channel: Channel): Promise<TaskState[]> =>
  (await channel.service('Control').ListTasks({})).tasks.map((each) => each.desiredState);

/** The commands that `cluster apply` would leave to the user. */
async function leftoversAt(socket: string): Promise<string[]> {
  using cluster = connect(socket);
  const survey = { members: [], blank: [], unreachable: [] };
  const items = await recoveryItems(cluster, survey, { nodes: [], silent: [], pools: new Map() });
  return items.flatMap((item) => (item.kind === 'leftover' ? item.commands : []));
}

describe('restore', () => {
  let directory: string;
  let backup: string;
  let webhook: Webhook;
  let lost: { nodeId: string; clusterId: string; address: string; raftId: bigint };
  const scratch = (name: string): string => join(directory, name);

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'skein-restore-'));
    backup = scratch('backup');
    const node = await startIn(scratch('lost'));
    using channel = new Channel({ to: 'socket', path: `${scratch('lost')}.sock` });
    const spec = { annotations: { name: 'kept' }, data: Buffer.from('hush') };
    await channel.service('Control').CreateSecret({ spec });
    const variables = [{ name: 'PASSWORD', value: 'hush' }];
    await channel.service('Variables').SetVariables({ stack: 'shop', variables });
    webhook = await Webhook.start();
    await channel.service('Alerts').AddAlert({ name: 'team', url: webhook.url('/team') });
    const loose = { name: 'data', mode: VolumeMode.LOOSE, state: VolumeRecordState.BOUND };
    await node.manager?.store.update((tx) =>
      volumeRecords.create(tx, 'volume', VolumeRecord.create(loose)),
    );
    await writeFrom(channel.service('Operations').Backup({}), backup);
    await channel
      .service('Control')
      .CreateSecret({ spec: { ...spec, annotations: { name: 'later' } } });
    const { manager } = await channel.service('Operations').Status({});
    lost = {
      nodeId: node.nodeId,
      clusterId: clusterOf(node).id,
      address: node.manager?.address ?? '',
      raftId: manager.raftId,
    };
    await node.stop();
  });
  after(() => webhook[Symbol.dispose]());
  after(() => rm(directory, { recursive: true }));

  test('[ENV3] it has the stored variables', async (t) => {
    const stateDir = scratch('with-variables');
    using file = new BackupFile(backup);
    await restore({ file, stateDir, availability: NodeSpecAvailability.DRAIN, env: realEnv });
    const node = await startIn(stateDir);
    t.after(() => node.stop());
    await node.ready;
    using channel = new Channel({ to: 'socket', path: `${stateDir}.sock` });
    const { variables } = await channel.service('Variables').GetVariables({ stack: 'shop' });
    assert.partialDeepStrictEqual(variables, [{ name: 'PASSWORD', value: 'hush' }]);
  });

  test('[ALR17] it lists that it sends no heartbeats, and is resumed without a backup target', async (t) => {
    const stateDir = scratch('test-copy');
    using file = new BackupFile(backup);
    await restore({ file, stateDir, availability: NodeSpecAvailability.DRAIN, env: realEnv });
    const node = await startIn(stateDir);
    t.after(() => node.stop());
    await node.ready;
    using channel = new Channel({ to: 'socket', path: `${stateDir}.sock` });
    using monitor = await Webhook.start();
    const heartbeat = { seconds: 10 };
    await channel.service('Alerts').AddAlert({ name: 'monitor', url: monitor.url(), heartbeat });
    const isListed = async (): Promise<boolean> =>
      (await channel.service('Problems').ListProblems({})).problems.some(
        ({ code, command }) => code === 'backup-read-only' && command === 'skein backup resume',
      );
    await until('the hold is listed', WAIT_MS, isListed);
    assert.deepEqual(await channel.service('Backups').Resume({}), {
      targets: [],
      resumedHeartbeats: true,
      hadUnknownBackups: false,
      resumedServices: false,
    });
    await until('a heartbeat arrives', WAIT_MS, () =>
      monitor.received.some(({ body }) => body.includes('"heartbeat"')),
    );
    await until('the hold is not listed', WAIT_MS, async () => !(await isListed()));
  });

  test('[BAK4] [BAK19] [VAPI19] it is the same cluster with another manager, at another address', async (t) => {
    const stateDir = scratch('restored');
    using file = new BackupFile(backup);
    const availability = NodeSpecAvailability.DRAIN;
    const { nodeId, counts } = await restore({ file, stateDir, availability, env: realEnv });
    assert.equal(counts.get('secret'), 3, "one is the alert's, and one has the variables");
    const node = await startIn(stateDir);
    t.after(() => node.stop());
    await node.ready;
    assert.equal(node.nodeId, nodeId);
    assert.notEqual(nodeId, lost.nodeId);
    assert.equal(clusterOf(node).id, lost.clusterId);

    using channel = new Channel({ to: 'socket', path: `${stateDir}.sock` });
    const control = channel.service('Control');
    const { secrets } = await control.ListSecrets({});
    assert.deepEqual(
      secrets.map((s) => s.spec.annotations.name),
      ['kept'],
    );
    await channel.service('Alerts').TestAlert({ name: 'team' });
    assert.equal(webhook.received.at(-1)?.path, '/team');
    const { manager } = await channel.service('Operations').Status({});
    assert.deepEqual(manager.removedMembers, [lost.raftId], 'who comes back is told so');
    assert.deepEqual(
      manager.members.map((m) => m.nodeId),
      [nodeId],
    );
    assert.ok(manager.term > file.header.term);
    assert.ok(manager.snapshotIndex === file.header.index);

    const { volumes } = await channel.service('Volumes').ListNamedVolumes({});
    assert.ok(volumes[0]?.record?.unconfirmed, 'no task starts on the volume yet');

    const isReadOnly = async () =>
      (await channel.service('Backups').ListTargets({})).targets.map((each) => each.isReadOnly);
    await using vault = await mkdtempDisposable(join(tmpdir(), 'skein-vault-'));
    await writeFile(join(vault.path, 'skein-target-id'), 't');
    const target = StoredBackupTarget.create({
      target: { name: 'vault', id: 't', location: vault.path },
    });
    await node.manager?.store.update((tx) => putTarget(tx, { ...target, secretId: 's' }));
    assert.deepEqual(await isReadOnly(), [true]);
    assert.deepEqual(await leftoversAt(`${stateDir}.sock`), ['skein backup resume']);
    assert.deepEqual((await channel.service('Backups').Resume({})).targets, ['vault']);
    assert.deepEqual(await isReadOnly(), [false]);
    assert.deepEqual(await leftoversAt(`${stateDir}.sock`), []);

    // The one of before is a node like any that is lost.
    const { nodes } = await control.ListNodes({});
    assert.deepEqual(nodes.map(({ id }) => id).toSorted(), [nodeId, lost.nodeId].toSorted());
    await control.RemoveNode({ nodeId: lost.nodeId, force: true });
    await control.CreateSecret({ spec: { annotations: { name: 'new' }, data: Buffer.from('x') } });
  });

  test('[TOK28] [TOK90] a restore and a new root CA list the tokens, and restored ones wait', async (t) => {
    const node = await startIn(scratch('tokens'));
    t.after(() => node.stop());
    const path = `${scratch('tokens')}.sock`;
    using channel = new Channel({ to: 'socket', path });
    const sshKey = `SHA256:${'A'.repeat(43)}`;
    await node.manager?.store.update((tx) => {
      for (const token of [
        { name: 'ci' },
        { name: 'ana', sshKey },
        { name: 'old', expiresAt: { seconds: 1 } },
      ])
        tx.secrets.create(secretFor(newBearer(), { role: 'admin', ...token }).secret);
      tx.secrets.create(secretFor(newBearer(), { role: 'admin' }, 'session').secret);
    });
    await writeFrom(channel.service('Operations').Backup({}), scratch('tokens.backup'));
    const config = await Config.load(join(import.meta.dirname, '../../../..'));
    for (const command of [
      new ClusterRestoreCommand(
        [scratch('tokens.backup'), '--state-dir', scratch('again')],
        config,
      ),
      new ClusterCaCommand(['--socket', path, '--rotate', '--detach'], config),
    ]) {
      const terminal = new FakeTerminal();
      command.terminal = terminal;
      await command.run();
      assert.match(terminal.stderr, new RegExp(`^ana +admin .* ${sshKey}$`, 'm'));
      assert.match(terminal.stderr, /skein token rm ana ci\n/);
    }

    const restored = await startIn(scratch('again'));
    t.after(() => restored.stop());
    const { store } = restored.manager ?? assert.fail();
    const keys = () => store.view((view) => validKeys(view, Date.now()).map(({ token }) => token));
    const resume = (...words: string[]) => {
      const command = new BackupResumeCommand(
        ['--socket', `${scratch('again')}.sock`, ...words],
        config,
      );
      command.terminal = new FakeTerminal();
      return command.run();
    };
    await assert.rejects(resume(), /removed them since: ana, ci\. .*--yes/);
    assert.deepEqual([keys(), store.view((view) => allTokens(view, 'session'))], [[], []]);
    await resume('--yes');
    assert.deepEqual(keys(), ['ana']);
  });

  test('[BAK140] [BAK141] [BAK142] it holds the services until a deploy or the resume, also a task that was waiting for a node, and says so last', async (t) => {
    const node = await startIn(scratch('busy'));
    t.after(() => node.stop());
    using original = new Channel({ to: 'socket', path: `${scratch('busy')}.sock` });
    const task = { runtime: { case: 'container', value: { image: 'billing' } } } as const;
    const mode = { case: 'replicated', value: { replicas: 1n } } as const;
    const spec = { annotations: { name: 'billing' }, task, mode };
    const { service } = await original.service('Control').CreateService({ spec });
    await until('its task waits', WAIT_MS, async () => (await desiredIn(original)).length > 0);
    const compose = 'services: { web: { image: web, deploy: { replicas: 0 } } }';
    const desired = readStack({ name: 'shop', files: { 'compose.yaml': compose } });
    using busy = connect(`${scratch('busy')}.sock`);
    await apply(busy, await planDeploy(busy, desired));
    const { store } = node.manager ?? assert.fail();
    const webId = store.view((view) => view.services.byName('shop_web')?.id) ?? assert.fail();
    // An earlier restore's hold, whose name sorts last, has no node of this backup.
    await store.update((tx) => holdBackups(tx, 'z'.repeat(25), { services: [{ id: webId }] }));
    await writeFrom(original.service('Operations').Backup({}), scratch('busy.backup'));
    const config = await Config.load(join(import.meta.dirname, '../../../..'));
    async function printed(
      Command:
        | typeof ClusterRestoreCommand
        | typeof BackupRestoreCommand
        | typeof BackupResumeCommand,
      ...words: string[]
    ): Promise<string> {
      const terminal = new FakeTerminal();
      await Object.assign(new Command(words, config), { terminal }).run();
      return terminal.stdout;
    }
    const restoreTo = (name: string, ...flags: string[]) =>
      printed(
        ClusterRestoreCommand,
        scratch('busy.backup'),
        '--state-dir',
        scratch(name),
        ...flags,
      );
    const lastLine = /start on new servers only at "skein backup resume".*\n$/;
    assert.match(await restoreTo('held'), lastLine);
    assert.doesNotMatch(await restoreTo('resumed', '--resume-backups'), lastLine);
    assert.match(await restoreTo('as-json', '--format=json'), /^\{.*\}\n$/s);

    const restored = await startIn(scratch('held'));
    t.after(() => restored.stop());
    await restored.ready;
    const path = `${scratch('held')}.sock`;
    using channel = new Channel({ to: 'socket', path });
    const held = async () => (await channel.service('Backups').ListStates({})).heldServiceIds;
    assert.deepEqual(new Set(await held()), new Set([service?.id, webId]));
    assert.ok(restored.manager?.store.view((view) => isSurvivorOf(view, webId, node.nodeId)));
    using cluster = connect(path);
    await deployStack(cluster, desired, { isDetached: true });
    assert.deepEqual(await held(), [service?.id]);
    assert.deepEqual(await desiredIn(channel), [TaskState.READY]);
    assert.deepEqual(await leftoversAt(path), ['skein backup resume']);
    // Otherwise --lost waits until that node is down.
    await cluster.control.RemoveNode({ nodeId: node.nodeId, force: true });
    assert.match(await printed(BackupRestoreCommand, '--socket', path, '--lost'), lastLine);
    assert.match(await printed(BackupResumeCommand, '--socket', path), /services now start/);
    assert.doesNotMatch(await printed(BackupRestoreCommand, '--socket', path, '--lost'), lastLine);
    await until('the task may start', WAIT_MS, async () =>
      (await desiredIn(channel)).includes(TaskState.RUNNING),
    );
  });

  test('[BAK5] a directory that holds anything is left alone, an empty one is taken', async () => {
    using file = new BackupFile(backup);
    const options = { file, availability: NodeSpecAvailability.ACTIVE, env: realEnv };
    const taken = scratch('taken');
    await mkdir(taken);
    await restore({ ...options, stateDir: taken });
    const files = (await readdir(taken)).toSorted();
    assert.deepEqual(files, ['certificates', 'raft']);
    const key = await readFile(join(taken, 'certificates', 'swarm-node.key'), 'utf8');
    await assert.rejects(
      restore({ ...options, stateDir: taken }),
      /is not empty; use a new directory/,
    );
    assert.equal(await readFile(join(taken, 'certificates', 'swarm-node.key'), 'utf8'), key);
    await assert.rejects(restore({ ...options, stateDir: backup }), /is not empty/);
  });

  test('[BAK5] an empty directory that cannot be replaced is filled', async () => {
    using file = new BackupFile(backup);
    const [disk, stateDir] = [scratch('disk'), scratch('link')];
    await mkdir(disk);
    await symlink(disk, stateDir);
    await restore({ file, stateDir, availability: NodeSpecAvailability.ACTIVE, env: realEnv });
    assert.deepEqual((await readdir(disk)).toSorted(), ['certificates', 'raft']);
  });

  test('[BAK5] what is no whole backup leaves nothing behind', async () => {
    const there = (await readdir(directory)).toSorted();
    const whole = await readFile(backup);
    const damaged = scratch('damaged');
    const header = BackupHeader.create({ clusterId: lost.clusterId, index: 9 });
    const make = async (...pieces: readonly string[]): Promise<void> => {
      async function* all(): AsyncIterable<Uint8Array> {
        yield* pieces.map((piece) => Buffer.from(piece, 'hex'));
      }
      await writeBackup(damaged, { header, pieces: all() }, { overwrite: true });
    };
    for (const [prepare, words] of [
      [() => writeFile(damaged, whole.subarray(0, -10)), /is truncated or damaged/],
      [() => make(), /contains no cluster/],
      [() => make('ff'), /contains invalid cluster state/],
    ] as const) {
      await prepare();
      using file = new BackupFile(damaged);
      const stateDir = scratch('never');
      const options = { file, stateDir, availability: NodeSpecAvailability.ACTIVE, env: realEnv };
      await assert.rejects(restore(options), (error) => {
        assert.ok(error instanceof BackupError);
        assert.match(error.message, words);
        return true;
      });
    }
    await rm(damaged);
    assert.deepEqual((await readdir(directory)).toSorted(), there);
  });
});

/** The parts of a backup as a manager streams them, in a file. */
