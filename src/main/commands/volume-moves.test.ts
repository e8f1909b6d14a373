/** The commands for moves, copies and failover. The tests end operations as the leader's controller would. */
import assert from 'node:assert/strict';
import { beforeEach, describe, test } from 'node:test';
import { until } from '../../../test/support/until.ts';
import { warning } from '../../shared/client/consequences/facts.ts';
import { FACTS } from '../../shared/model/nodes/facts.ts';
import { ABANDONED_LABEL, withServiceLabel } from '../../shared/model/services/job-runs.ts';
import { timestampOf } from '../../shared/model/time.ts';
import { Node } from '../../shared/wire/gen/objects.ts';
import {
  SetAsideDataReason,
  StartCheckState,
  VolumeMode,
  VolumeOutcome,
  VolumeRecord,
  VolumeRecordState,
} from '../../shared/wire/gen/volume_records.ts';
import { NodeSpecAvailability } from '../../shared/wire/gen/specs.ts';
import { UpdateStatus, UpdateStatusUpdateState } from '../../shared/wire/gen/types.ts';
import { FailOverVolumeRequest, NamedVolume } from '../../shared/wire/gen/volumes.ts';
import type { Init } from '../../shared/wire/runtime.ts';
import { planFailover } from '../../workers/http/console/failover.ts';
import { FakeTerminal, openControlSocket } from '../cli/testing/control-socket.ts';
import { withCluster } from '../cli/connection.ts';
import { VolumeWatch } from '../cli/volume/follow.ts';
import { realEnv } from '../env.ts';
import { beginFailover } from '../workloads/volumes/moves/failover.ts';
import { digestOf } from '../workloads/volumes/moves/start-checks.ts';
import { settingsOf, volumeDiscards, volumeRecords } from '../workloads/volumes/stored.ts';
import { nodeWithDocker, runAnonymous } from './testing/anonymous-stack.ts';
import { fails, lines, run, socket, useCluster } from './testing/typed.ts';

const UP = { nodeId: 'node1', hostname: 'm1' };
const DOWN = { nodeId: 'node2', hostname: 'w1' };
const COPY = {
  place: UP,
  directory: 'c1',
  bytes: 2048,
  capturedAt: timestampOf(Date.UTC(2026, 0, 2, 3, 4, 5)),
};

const says = async (
  text: string,
  command: Parameters<typeof run>[0],
  ...args: string[]
): Promise<boolean> => (await run(command, args)).stdout.includes(text);

function addRecord(name: string, init: Init<VolumeRecord> = {}): Promise<void> {
  const defaults = {
    name,
    source: name,
    mode: VolumeMode.FOLLOW,
    state: VolumeRecordState.BOUND,
    epoch: 1,
    home: UP,
  };
  return socket.store.update((tx) =>
    volumeRecords.create(tx, name, VolumeRecord.create({ ...defaults, ...init })),
  );
}

const recordOf = (id: string): VolumeRecord =>
  socket.store.view((view) => volumeRecords.get(view, id)?.value) ?? assert.fail(id);

const settings = (name: string) =>
  socket.store.view((view) => settingsOf(view, { name, source: name }));

async function endOperation(id: string, error: string): Promise<void> {
  await until('the operation begins', 30_000, () => recordOf(id).operation !== undefined);
  const { operation, ...record } = recordOf(id);
  const outcome = VolumeOutcome.create({
    operationId: operation?.id ?? '',
    kind: operation?.kind ?? 0,
    error,
  });
  await socket.store.update((tx) =>
    volumeRecords.update(tx, id, { ...record, operation: undefined, outcome }),
  );
}

const discarded = (): readonly string[] =>
  socket.store
    .view((view) => volumeDiscards.find(view, 'kept').map(({ value }) => value.directory))
    .toSorted();

const deploy = (keys: string, ...flags: readonly string[]) =>
  run(
    'stack:deploy',
    ['-d', '--resolve-image', 'never', ...flags, '-c', '-', 'set'],
    new FakeTerminal({
      input: `services: { db: { image: postgres, command: [x], volumes: ["data:/data"] } }\nvolumes: { data: { x-skein: ${keys} } }`,
    }),
  );

describe('commands for moves and copies', () => {
  useCluster();

  beforeEach(async () => {
    await socket.store.update((tx) => {
      for (const { id } of volumeRecords.all(tx)) volumeRecords.remove(tx, id);
    });
    await run('node:update', ['--availability=active', 'm1']);
  });

  test('[BAK16] a deploy with ambiguous hooks is refused until they name a service', async () => {
    const service = '{ image: postgres, command: [x], volumes: ["data:/data"] }';
    const withKeys = (keys: string) => {
      const input = `services: { db: ${service}, cron: ${service} }\nvolumes: { data: { x-skein: { backup: { to: vault, before: dump${keys} } } } }`;
      return run(
        'stack:deploy',
        ['-d', '--resolve-image', 'never', '-c', '-', 'hook'],
        new FakeTerminal({ input }),
      );
    };
    await assert.rejects(withKeys(''), /could run in any of the services hook_cron, hook_db/);
    await withKeys(', service: db');
    assert.equal(settings('hook_data')?.backup?.service, 'db');
    await addRecord('hook_data');
    await assert.rejects(
      run('volume:update', ['--backup-service=', 'hook_data']),
      /could run in any/,
    );
  });

  test('[VAPI17] a flag changes one setting, a key in a file one part, and the rest stays', async () => {
    await run('volume:update', [
      '--backup-to=vault',
      '--backup-keep=last=2,daily=7',
      '--no-backup-pause',
      'set_data',
    ]);
    await run('volume:update', ['--backup-schedule=@daily', '--copy-every=1m', 'set_data']);
    const { copies, backup } = settings('set_data') ?? {};
    assert.deepEqual([copies?.count, copies?.every?.seconds], [1, 60]);
    assert.deepEqual(
      [backup?.to, backup?.schedule, backup?.keep?.daily, backup?.noPause],
      ['vault', '@daily', 7, true],
    );

    const planned = await deploy('{ copies: 2 }', '--dry-run');
    assert.match(planned.stdout, /copies: 1 every 1m -> 2 every 5m/);
    assert.equal(settings('set_data')?.copies?.count, 1);
    await deploy('{ copies: 2 }');
    assert.deepEqual(
      [settings('set_data')?.copies?.count, settings('set_data')?.backup],
      [2, backup],
    );
    assert.deepEqual(await lines('volume:ls', '-f', 'name=set_', '--format', '{{.Copy}}'), [
      'none',
    ]);
    assert.match((await run('volume:update', ['--copies=2', 'set_data'])).stderr, /No change/);
    await run('volume:update', ['--copies=0', '--no-backup', 'set_data']);
    assert.deepEqual(
      [settings('set_data')?.copies, settings('set_data')?.backup],
      [undefined, undefined],
    );

    await fails('volume:update', ['--failover=auto', 'set_data'], /it takes 3 managers/);
    await fails('volume:update', ['--max-loss=1h', 'set_data'], /need --failover auto/);
    await fails(
      'volume:update',
      ['--failover=auto', '--copies=0', 'set_data'],
      /at least one standby copy/,
    );
    await fails('volume:update', ['--backup-schedule=@daily', 'set_data'], /needs a target/);
    await fails('volume:update', ['--copies=9', 'set_data'], /at most 5 copies/);
    await fails('volume:update', ['set_data'], /nothing to update/);
  });

  test('[VAPI29] [VAPI30] a move ends as its operation does, can time out, and can be canceled', async () => {
    await addRecord('mv');
    await Promise.all([
      fails('volume:move', ['mv', 'w1'], /^cannot move volume mv: node w1 is down$/),
      endOperation('mv', 'node w1 is down'),
    ]);
    const [{ stdout }] = await Promise.all([run('volume:move', ['mv']), endOperation('mv', '')]);
    assert.equal(stdout, 'mv\n');
    await fails('volume:move', ['--timeout=300ms', 'mv', 'w1'], /timed out/);
    assert.deepEqual(await lines('volume:ls', '-f', 'name=mv', '--format', '{{.State}}'), [
      'moving',
    ]);
    await fails('volume:move', ['mv'], /volume mv is moving from m1 to w1/);
    await fails('volume:rm', ['--yes', 'mv'], /is moving from m1 to w1/);
    await run('volume:cancel', ['mv']);
    assert.equal(recordOf('mv').operation, undefined);
    assert.match((await run('volume:move', ['mv', 'm1'])).stderr, /already has the data/);
    await run('volume:update', ['--mode=pinned', 'mv']);
    await fails('volume:move', ['mv'], /it has mode pinned/);
  });

  test('[VMOV9] a failover states the loss before it acts, and needs a lost volume with a copy', async () => {
    await addRecord('up', { standbys: [{ ...COPY, place: DOWN }] });
    await fails('volume:failover', ['--yes', 'up'], /its node m1 is up.*skein volume move up NODE/);
    await addRecord('bare', { home: DOWN });
    await fails('volume:failover', ['--yes', 'bare'], /it has no copy/);
    await addRecord('lost', { home: DOWN, standbys: [COPY] });
    const loss =
      /Everything written to lost after 2026-01-02T03:04:05.000Z .* on node m1\. If node w1 is only cut off/;
    assert.match((await run('volume:failover', ['--dry-run', 'lost'])).stdout, loss);
    await fails('volume:failover', ['lost'], loss);
    assert.equal(recordOf('lost').operation, undefined);
    assert.match((await run('volume:failover', ['--yes', '-d', 'lost'])).stderr, loss);
    assert.equal(recordOf('lost').operation?.sourceDirectory, 'c1');
  });

  test("[CNS40] the console asks the command's question, and confirms the copy that it names", async () => {
    await addRecord('asked', { home: DOWN, standbys: [COPY] });
    const { stdout } = await run('volume:failover', ['--dry-run', 'asked']);
    await withCluster(socket.path, async (cluster) => {
      await assert.rejects(planFailover({ cluster }, 'absent'), /not found/);
      const { question, request } = await planFailover({ cluster }, 'asked');
      assert.deepEqual([`${question}\n`, request.dataAt], [stdout, COPY.capturedAt]);
      assert.equal(recordOf('asked').operation, undefined);
      await cluster.volumes.FailOver(request);
    });
    assert.equal(recordOf('asked').operation?.sourceDirectory, 'c1');
  });

  test('[VMOV46] a failover refuses a copy that is older than the confirmed one', async () => {
    const id = 'older';
    await addRecord(id, {
      home: DOWN,
      standbys: [{ ...COPY, capturedAt: timestampOf(1000) }],
    });
    const confirm = (atMs: number) => {
      const request = FailOverVolumeRequest.create({ id, dataAt: timestampOf(atMs) });
      return socket.store.update((tx) => beginFailover(tx, realEnv, request));
    };
    await assert.rejects(confirm(2000), /is no longer the newest one/);
    assert.equal(recordOf(id).operation, undefined);
    await confirm(1000);
    assert.equal(recordOf(id).operation?.sourceDirectory, 'c1');
  });

  test('[VMOV44] a copy that an older version made is shown as not verified, also by a failover', async () => {
    for (const verified of [true, false]) {
      const name = `made_${verified}`;
      await addRecord(name, { home: DOWN, standbys: [{ ...COPY, verified }] });
      const warned = [
        await says('did not verify it', 'volume:failover', '--dry-run', name),
        await says('"unverified":true', 'volume:failover', '--dry-run', '--format=json', name),
        await says('(not verified)', 'volume:ls', '-f', `name=${name}`),
        await says('"verified":false', 'volume:inspect', '--format=json', name),
      ];
      assert.deepEqual(warned, Array(4).fill(!verified));
    }
  });

  test('[VMOV50] ls, inspect and a failover say why the tasks could not start on the standby', async () => {
    const check = { place: COPY.place, digest: digestOf([]), state: StartCheckState.FAILED };
    const startChecks = [{ ...check, error: 'cannot run the task: no image' }];
    await addRecord('unable', { home: DOWN, standbys: [COPY], startChecks });
    const cause = 'node m1 cannot run the task: no image';
    const said = [
      await says(`would not start now: ${cause}`, 'volume:failover', '--dry-run', 'unable'),
      await says('(standby unusable', 'volume:ls', '-f', 'name=unable'),
      await says(`"standbyErrors":["${cause}"]`, 'volume:inspect', '--format=json', 'unable'),
    ];
    assert.deepEqual(said, [true, true, true]);
  });

  test('[VMOV10] ls --all lists what is kept on other nodes, and rm deletes it', async () => {
    const aside = { place: DOWN, directory: 'old', reason: SetAsideDataReason.FAILOVER };
    await addRecord('kept', {
      standbys: [COPY],
      setAside: [aside, { ...aside, directory: 'due', pending: true }],
    });
    assert.deepEqual(
      await lines(
        'volume:ls',
        '--all',
        '-f',
        'name=kept',
        '--format',
        '{{.Name}},{{.Node}},{{.State}}',
      ),
      [
        'kept,m1,ready',
        'kept.skein-c1,m1,standby',
        'kept.skein-old,w1,set-aside',
        'kept.skein-due,w1,to-set-aside',
      ],
    );
    await fails('volume:update', ['--mode=per-node', 'kept'], /it has standby copies/);
    await fails('volume:rm', ['--yes', 'kept.skein-c1'], /it is a standby copy/);
    await fails('volume:rm', ['--yes', 'kept.skein-due'], /has yet to set the data aside/);
    await run('volume:rm', ['--yes', 'kept.skein-old']);
    assert.deepEqual(discarded(), ['old']);
    await run('volume:rm', ['--yes', 'kept']);
    assert.deepEqual(discarded(), ['c1', 'due', 'old']);
  });

  test('[VAPI27] set-aside data follows a host that has joined again, and node rm names what it forgets', async () => {
    const description = { hostname: 'h', engine: { plugins: [{ type: FACTS.host, name: 'e' }] } };
    await socket.store.update((tx) => {
      for (const id of ['old', 'new']) tx.nodes.create(Node.create({ id, description }));
      volumeDiscards.create(tx, 'd', {
        nodeId: 'old',
        recordId: 'kept',
        name: 'kept',
        directory: 'd',
        round: 0,
        stack: '',
      });
    });
    const place = { nodeId: 'old', hostname: 'h' };
    const setAside = [
      { place, directory: 'a' },
      { place, directory: 'b', pending: true },
    ];
    await addRecord('kept', { setAside, standbys: [{ ...COPY, place }] });
    assert.match((await run('node:rm', ['--force', 'old'])).stderr, /there: kept.skein-c1$/m);
    assert.deepEqual(
      recordOf('kept').setAside.map((data) => data.place?.nodeId),
      ['new', 'old'],
    );
    assert.deepEqual(recordOf('kept').home, UP);
    assert.equal(
      socket.store.view((view) => volumeDiscards.get(view, 'd')?.value.nodeId),
      'new',
    );
    assert.match((await run('node:rm', ['--force', 'new'])).stderr, /there: kept.skein-a$/m);
  });

  test('[VAPI25] a node that is down may be removed once its volumes have copies elsewhere', async () => {
    await addRecord('bare', { home: DOWN });
    await addRecord('lost', { home: DOWN, standbys: [COPY] });
    await fails('node:rm', ['w1'], /only copy of volume bare\..*skein volume failover/);
  });

  test('backup restore --lost leaves out a volume that is already being restored', async () => {
    await addRecord('busy', { home: DOWN, operation: { id: 'o' } });
    await fails('backup:restore', ['--lost', '--yes'], /busy: it is already being restored/);
  });

  test('[SVC73] a move does not wait for an abandoned job', async () => {
    await deploy('{ mode: follow }');
    await socket.store.update((tx) => {
      const service = tx.services.byName('set_db') ?? assert.fail();
      const spec = withServiceLabel(service.spec, ABANDONED_LABEL, 'true');
      const updateStatus = UpdateStatus.create({ state: UpdateStatusUpdateState.PAUSED });
      tx.services.update({ ...service, spec, updateStatus });
    });
    const volume = NamedVolume.create({
      usedBy: ['set_db'],
      record: { users: [{ service: 'set_db' }] },
    });
    const wait = () =>
      withCluster(socket.path, (cluster) =>
        new VolumeWatch(cluster, new FakeTerminal(), { timeoutMs: 0, quiet: true }).services([
          volume,
        ]),
      );
    await wait();
    await socket.store.update((tx) => {
      const service = tx.services.byName('set_db') ?? assert.fail();
      tx.services.update({
        ...service,
        spec: withServiceLabel(service.spec, ABANDONED_LABEL, undefined),
      });
    });
    await assert.rejects(wait(), /is paused/);
  });

  test("[VMOV71] a failover waits for the services of the operation's other volumes", async () => {
    await deploy('{ mode: follow }');
    await socket.store.update((tx) => {
      const updateStatus = UpdateStatus.create({ state: UpdateStatusUpdateState.PAUSED });
      tx.services.update({ ...(tx.services.byName('set_db') ?? assert.fail()), updateStatus });
    });
    await addRecord('named', { home: DOWN, standbys: [COPY] });
    const endBoth = async (): Promise<void> => {
      await until('the failover begins', 30_000, () => recordOf('named').operation !== undefined);
      const outcome = { operationId: recordOf('named').operation?.id ?? '' };
      await addRecord('set_data', { outcome, users: [{ service: 'set_db', slot: 1 }] });
      await endOperation('named', '');
    };
    await Promise.all([
      fails('volume:failover', ['--yes', 'named'], /set_db.* is paused/),
      endBoth(),
    ]);
  });

  test('[VMOV69] each command refuses a drain without room before it changes the node', async () => {
    const nodes = socket.store.view((view) => [...view.nodes.all()]);
    const refusal = {
      ...warning('no-room', '', 'big', 'there is no room'),
      severity: 'refusal',
    } as const;
    await using own = await openControlSocket({ nodes, drainRefusals: () => [refusal] });
    const availability = () => own.store.view((view) => view.nodes.get('node1')?.spec.availability);
    const refused = /cannot drain node m1: there is no room/;
    await assert.rejects(run('node:drain', ['m1'], new FakeTerminal(), own), refused);
    await assert.rejects(
      run('node:update', ['--availability=drain', 'm1'], new FakeTerminal(), own),
      refused,
    );
    assert.equal(availability(), NodeSpecAvailability.ACTIVE);
    await run('node:drain', ['--leave-volumes', 'm1'], new FakeTerminal(), own);
    assert.equal(availability(), NodeSpecAvailability.DRAIN);
  });

  test('[VAPI29] a drain fails with the reason why a volume cannot move', async () => {
    await addRecord('stuck', { outcome: { error: 'of an earlier drain', gaveUp: true } });
    const giveUp = async (): Promise<void> => {
      await until('the drain begins afresh', 30_000, () => recordOf('stuck').outcome === undefined);
      const outcome = VolumeOutcome.create({ error: 'node w1 has no rsync', gaveUp: true });
      await socket.store.update((tx) =>
        volumeRecords.update(tx, 'stuck', { ...recordOf('stuck'), outcome }),
      );
    };
    await Promise.all([
      fails('node:drain', ['m1'], /^cannot move volume stuck: node w1 has no rsync/),
      giveUp(),
    ]);
    await run('node:drain', ['--leave-volumes', 'm1']);
    assert.equal(recordOf('stuck').staysDuringDrain, true);
  });
});

/** Returns the output or the error, which must show the anonymous volume by its title. */
const titled = async (command: Parameters<typeof run>[0], ...args: string[]): Promise<string> => {
  const text = await run(command, args).then(({ stdout, stderr }) => stdout + stderr, String);
  assert.match(text, /shop_cache:\/data/);
  assert.doesNotMatch(text.replaceAll(/skein [^"\n]*/g, ''), /a{64}/);
  return text;
};

describe('an anonymous volume', () => {
  useCluster();

  test('[ANON17] drains, moves and failovers show a title, and keep the name in commands', async () => {
    const name = 'a'.repeat(64);
    await socket.store.update((tx) => {
      const node = tx.nodes.get(UP.nodeId) ?? assert.fail();
      const { description } = nodeWithDocker('28');
      tx.nodes.update({
        ...node,
        description: description && { ...description, hostname: UP.hostname },
      });
    });
    await (
      await runAnonymous(socket.store, 'shop_cache', 1n, UP.nodeId)
    )(name);
    const { id, value } =
      socket.store.view((view) => volumeRecords.find(view, name))[0] ?? assert.fail();
    const change = (init: Init<VolumeRecord>) =>
      socket.store.update((tx) =>
        volumeRecords.update(tx, id, VolumeRecord.create({ ...value, ...init })),
      );
    assert.match(
      await titled('volume:move', 'shop_cache:/data', 'm1'),
      /data of volume shop_cache/,
    );
    await change({ mode: VolumeMode.PINNED });
    assert.match(await titled('volume:move', name), /it has mode pinned/);
    await change({ standbys: [{ ...COPY, place: DOWN }] });
    assert.match(await titled('volume:failover', '--yes', name), /skein volume move a{64} NODE/);
    await change({ home: DOWN, standbys: [COPY] });
    assert.match(
      await titled('volume:failover', '--dry-run', name),
      /Everything written to shop_cache/,
    );
    const { stdout } = await run('volume:failover', ['--dry-run', '--format=json', name]);
    assert.deepEqual(JSON.parse(stdout).volumes, [name]);
    await change({});
    await titled('node:drain', '--detach', '--yes', 'm1');
  });
});
