/** Bind sources and kept files under the real placement. The tests answer for the nodes a, b and c. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { specFacts } from '../../../../shared/client/consequences/facts.ts';
import { DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import {
  GROUP_CONSTRAINTS_LABEL,
  GROUP_LABEL,
  ONE_HOST_LABEL,
} from '../../../../shared/model/data/data-groups.ts';
import { DATA_LABEL, FILES_LABEL, SHARED } from '../../../../shared/model/data/data-sharing.ts';
import { mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import type { PathState } from '../../../../shared/model/data/host-paths.ts';
import {
  IGNORED_LABEL,
  keptVersionsOf,
  mountLabelKey,
} from '../../../../shared/model/data/mount-labels.ts';
import { BIND_LABEL } from '../../../../shared/model/data/node-data.ts';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { PlannedChange } from '../../../../shared/wire/gen/consequences.ts';
import { type ChangedFile, ReportMountsRequest } from '../../../../shared/wire/gen/mounts.ts';
import { NodeSpecAvailability, ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { MountType, NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import { realEnv } from '../../../env.ts';
import { missedFileChanges } from '../../../status/problems/data/kept-files.ts';
import { guardedTask } from '../../../workloads/volumes/guard.ts';
import { isAsked } from '../../../workloads/volumes/node-data/find-sources.ts';
import { PathSurvey } from '../../../workloads/volumes/node-data/path-survey.ts';
import { believeMounts } from '../../../workloads/volumes/node-data/reports.ts';
import {
  newSourcesOf,
  pathsToExamine,
  sourceFindings,
} from '../../../workloads/volumes/node-data/source-findings.ts';
import {
  bindRecords,
  mountsRecordOf,
  serviceMountsRecords,
} from '../../../workloads/volumes/node-data/stored.ts';
import { PlacementCluster } from '../placement/testing/cluster.ts';
import { BindMounts } from './bind-mounts.ts';
import { fileVolumes } from './file-volumes.ts';
import { stackPolicyName } from '../../../../shared/model/data/stack-policy.ts';
import { STACK_LABEL } from '../../../../shared/model/stack-names.ts';
import {
  StackCoverage,
  VolumeSettings,
  VolumeSnapshot,
} from '../../../../shared/wire/gen/volume_records.ts';
import { until } from '../../../../../test/support/until.ts';
import { RestoreBackupRequest, StoredBackupTarget } from '../../../../shared/wire/gen/backups.ts';
import { beginPlanned } from '../../../workloads/volumes/backups/restore.ts';
import { bindingsOf, claimantOf, writtenNamesOf } from '../../../workloads/volumes/bindings.ts';
import { listVolumes, reportedStatus } from '../../../workloads/volumes/listing.ts';
import { filePathOf } from '../../../workloads/volumes/node-data/file-volumes.ts';
import {
  declaredSettingsOf,
  updatePolicy,
  volumeRecords,
} from '../../../workloads/volumes/stored.ts';
import {
  NamedVolumeStatus,
  SetVolumeSettingsRequest,
} from '../../../../shared/wire/gen/volumes.ts';
import { formerFiles } from '../../../workloads/volumes/node-data/former-files.ts';
import { refuseIneffective } from '../../../workloads/volumes/settings/stack-policies.ts';
import { SOURCE_LABEL } from '../../../../shared/model/images/built.ts';
import { taskPinOf } from './task-pin.ts';
import { WaitingTasks } from './waiting-tasks.ts';
import { Calls } from '../../dispatcher/testing/calls.ts';
import { consequencesService } from '../../../workloads/volumes/consequences.ts';
import { NO_REPORTS } from '../../../workloads/volumes/moves/job-board.ts';
import { Secret } from '../../../../shared/wire/gen/objects.ts';
import { PreviewRecord } from '../../../../shared/wire/gen/previews.ts';
import { Channel } from '../../../cluster/rpc/client.ts';
import { PREVIEWS } from '../../../workloads/previews/stored.ts';
import { putTarget } from '../../../workloads/volumes/backups/stored.ts';
import { benchTerm } from '../../../workloads/volumes/backups/testing/term.ts';
import { prepareCall } from '../../../workloads/volumes/backups/volume-backup.ts';
import { staysWith } from '../../../workloads/volumes/node-data/file-copies.ts';
import { StartGate } from './start-gate.ts';

type Options = {
  readonly replicas?: number | 'global';
  readonly labels?: Readonly<Record<string, string>>;
  readonly constraints?: readonly string[];
  /** The label of the sent file /f, and its secret. */
  readonly file?: readonly [string, string];
};

/** @param binds each a path, perhaps with `:ro`. One with a dot may not be created */
function specOf(name: string, binds: readonly string[], options: Options = {}): ServiceSpec {
  const { replicas = 1, labels, constraints = [], file } = options;
  const mounts = binds.map((text) => {
    const [source = '', ro] = text.split(':');
    return { type: MountType.BIND, source, target: source, readonly: ro !== undefined };
  });
  const created = mounts
    .filter(({ source }) => !source.includes('.'))
    .map(({ target }) => [mountLabelKey('createPath', target), 'true']);
  const sent = file && {
    labels: { [mountLabelKey('file', '/f')]: file[0] },
    secrets: [{ secretId: file[1], target: { case: 'file', value: { name: '/f' } } as const }],
  };
  return ServiceSpec.create({
    annotations: {
      name,
      labels: {
        [DEFAULTS_LABEL]: 'compose',
        [BIND_LABEL]: 'pinned',
        ...Object.fromEntries(created),
        ...labels,
      },
    },
    mode:
      replicas === 'global'
        ? { case: 'global', value: {} }
        : { case: 'replicated', value: { replicas: BigInt(replicas) } },
    task: {
      runtime: { case: 'container', value: { mounts, ...sent } },
      placement: { constraints },
    },
  });
}

/** @param disks by `NODE PATH`; any other path is missing */
async function open(disks: Record<string, PathState> = {}) {
  const cluster = new PlacementCluster();
  const { store } = cluster;
  const plugins = [
    { type: FACTS.runtime, name: 'docker' },
    { type: FACTS.mounts, name: 'paths' },
    { type: FACTS.mounts, name: 'file-volumes' },
  ];
  for (const id of ['a', 'b', 'c'])
    await cluster.node(id, { description: { hostname: id, engine: { plugins } } });
  const asked = new Set<string>();
  const paths = new PathSurvey((wanted) => {
    const nodes = store.view((view) => [...view.nodes.all()].filter(isAsked));
    for (const path of wanted) asked.add(path);
    const states = (path: string) =>
      new Map(nodes.map(({ id }) => [id, disks[`${id} ${path}`] ?? 'missing']));
    return Promise.resolve(new Map(wanted.map((path) => [path, states(path)])));
  });
  await cluster.lead({ holders: () => [], paths }, (leading) => [
    new BindMounts(leading),
    fileVolumes(leading),
  ]);
  /** The task's node with the paths that it creates, or why the task waits. */
  const outcome = async (id: string): Promise<string> => {
    await cluster.until((view) => {
      const row = view.tasks.get(id)!;
      return row.state >= TaskState.ASSIGNED || /^waiting(?!.*no suitable node)/.test(row.err);
    });
    return store.view((view) => {
      const row = view.tasks.get(id)!;
      const mounts = mountsOf((guardedTask(view, row) ?? row.toTask()).spec);
      const created = mounts.filter(({ bindOptions }) => bindOptions?.createmountpoint);
      if (row.state < TaskState.ASSIGNED) return row.err;
      return [row.nodeId, ...created.map(({ source }) => source)].join(' ');
    });
  };
  const define = (spec: ServiceSpec) => cluster.service(spec, spec.annotations.name);
  const place = async (name: string, nodeId = '') => {
    await paths.examine([...asked]);
    const [id = ''] = await cluster.tasks(name, 1, { nodeId });
    return { id, outcome: await outcome(id) };
  };
  return {
    cluster,
    disks,
    paths,
    outcome,
    define,
    place,
    deploy: async (spec: ServiceSpec) => place(await define(spec)),
    start: async (id: string) => {
      await cluster.patch([id], { state: TaskState.RUNNING });
      await cluster.until((view) => {
        const { serviceId, nodeId } = view.tasks.get(id)!;
        const uses = mountsRecordOf(view, serviceId)?.sources ?? [];
        // The leader records the start in separate commits for the sources and for each directory.
        const records = bindRecords.find(view, serviceId).map(({ value }) => value);
        return (
          uses.every((use) => use.isStarted || use.nodeId !== nodeId) &&
          records.every(({ isUsed, readonly }) => isUsed || readonly)
        );
      });
    },
    end: (id: string) =>
      cluster.patch([id], { state: TaskState.FAILED, desiredState: TaskState.SHUTDOWN }),
    down: (id: string, message = '') =>
      cluster.changeNode(id, (node) => ({
        ...node,
        status: { ...node.status, state: NodeStatusState.DOWN, message },
      })),
    plan: async (spec: ServiceSpec, stack = '') => {
      const sources = store.view((view) => {
        const facts = { ...specFacts([]), nodes: () => [...view.nodes.all()] };
        return newSourcesOf(view, facts, PlannedChange.create({ specs: [spec], stack }));
      });
      return sourceFindings(sources, await paths.examine(pathsToExamine(sources)))
        .map(({ severity, dangerous, text }) => `${dangerous ? 'danger' : severity}: ${text}`)
        .join('\n');
    },
    changeFile: (taskId: string, state: Partial<ChangedFile> = {}) => {
      const tasks = [{ taskId, changedFiles: [{ target: '/f', path: '/state/f', ...state }] }];
      const request = ReportMountsRequest.create({ tasks });
      const nodeId = cluster.nodeOf(taskId);
      return store.update((tx) => believeMounts(tx, nodeId, request, realEnv));
    },
    [Symbol.asyncDispose]: () => (paths.stop(), cluster.unlead()),
  };
}

test('[BIND8] a missing directory is created until a task has started with it', async () => {
  await using lab = await open();
  const first = await lab.deploy(specOf('db', ['/srv/db']));
  const node = lab.cluster.nodeOf(first.id);
  assert.equal(first.outcome, `${node} /srv/db`);
  await lab.start(first.id);
  await lab.end(first.id);
  assert.equal((await lab.place('db')).outcome, node);
  // Creating a directory inside it would create it too.
  assert.match(
    (await lab.deploy(specOf('inner', ['/srv/db/x']))).outcome,
    /has held data or is inside a directory that has/,
  );
  lab.disks[`${node} /srv/db`] = 'content';
  assert.equal(
    (await lab.deploy(specOf('db', ['/srv/db', '/srv/new']))).outcome,
    `${node} /srv/new`,
  );
});

test('[BIND26] each node of a global service creates its directory once', async () => {
  await using lab = await open({ 'a /srv/logs': 'content', 'a /srv/certs': 'content' });
  await lab.define(specOf('agent', ['/srv/logs', '/srv/certs:ro'], { replicas: 'global' }));
  const first = await lab.place('agent', 'b');
  assert.equal(first.outcome, 'b /srv/logs');
  await lab.start(first.id);
  assert.equal((await lab.place('agent', 'b')).outcome, 'b');
  assert.equal((await lab.place('agent', 'c')).outcome, 'c /srv/logs');
});

test('[BIND9] content wins over an empty directory, also for the rest of a group', async () => {
  await using lab = await open({
    'a /srv/db': 'empty',
    'c /srv/db': 'content',
    'b /srv/made': 'empty',
    'b /srv/app.yml': 'portable',
    'a /srv/app': 'empty',
    'c /srv/site': 'content',
  });
  assert.equal((await lab.deploy(specOf('db', ['/srv/db']))).outcome, 'c');
  assert.equal((await lab.deploy(specOf('made', ['/srv/made']))).outcome, 'b');
  assert.equal(
    (await lab.deploy(specOf('app', ['/srv/app', '/srv/app.yml:ro']))).outcome,
    'b /srv/app',
  );
  const labels = { [GROUP_LABEL]: 'site' };
  await lab.define(specOf('site', ['/srv/site'], { labels }));
  assert.equal(
    (await lab.deploy(specOf('inner', ['/srv/site/new'], { labels }))).outcome,
    'c /srv/site/new',
  );
});

test('[BIND27] a directory is created on the node that has its parent', async () => {
  await using lab = await open({ 'a /mnt': 'empty', 'c /mnt': 'content', 'c /mnt/disk': 'empty' });
  assert.equal((await lab.deploy(specOf('db', ['/mnt/disk/a/db']))).outcome, 'c /mnt/disk/a/db');
});

test('[BIND28] nothing is created while a node that may have the directory is down', async () => {
  await using lab = await open();
  await lab.down('c');
  const { outcome } = await lab.deploy(specOf('db', ['/srv/db']));
  assert.match(outcome, /^waiting for directory \/srv\/db, which may be on node c \(down\)/);
  const constraints = ['node.hostname==a'];
  assert.equal(
    (await lab.deploy(specOf('other', ['/srv/x'], { constraints }))).outcome,
    'a /srv/x',
  );
});

test('[BIND29] a task waits for content that is apart from its other data, or on a drained node', async () => {
  await using lab = await open({ 'a /srv/db': 'content', 'b /srv/files': 'content' });
  const apart = await lab.deploy(specOf('db', ['/srv/db', '/srv/files']));
  assert.match(apart.outcome, /is on node b, but other data keeps the task on node a/);
  await lab.cluster.changeNode('b', (node) => ({
    ...node,
    spec: { ...node.spec, availability: NodeSpecAvailability.DRAIN },
  }));
  const drained = await lab.deploy(specOf('files', ['/srv/files']));
  assert.match(drained.outcome, /is on node b \(drained\)/);
});

test('[BIND1] a job that runs one task at a time waits for the home of its directory', async () => {
  await using lab = await open({ 'a /srv/db': 'content', 'b /srv/db': 'content' });
  const mode = {
    case: 'replicatedJob',
    value: { maxConcurrent: 1n, totalCompletions: 2n },
  } as const;
  const first = await lab.deploy({ ...specOf('job', ['/srv/db']), mode });
  await lab.start(first.id);
  await Promise.all([lab.end(first.id), lab.down(first.outcome)]);
  assert.match((await lab.place('job')).outcome, /^waiting for directory \/srv\/db.*\(down\)/);
});

test('[BIND10] a reader whose empty directory is on an unavailable node names that node', async () => {
  await using lab = await open({ 'a /srv/media': 'empty' });
  const first = await lab.deploy(specOf('web', ['/srv/media:ro']));
  await lab.start(first.id);
  await lab.end(first.id);
  await lab.cluster.store.update((tx) => {
    const node = tx.nodes.get('a') ?? assert.fail();
    tx.nodes.update({ ...node, spec: { ...node.spec, availability: NodeSpecAvailability.DRAIN } });
  });
  assert.match(
    (await lab.place('web')).outcome,
    /is on node a \(drained\)\. Make that node available/,
  );
});

test('[BIND10] a reader fails over only to a node with content', async () => {
  await using lab = await open({ 'a /srv/media': 'content', 'b /srv/media': 'empty' });
  const first = await lab.deploy(specOf('web', ['/srv/media:ro']));
  assert.equal(first.outcome, 'a');
  await lab.start(first.id);
  await lab.end(first.id);
  await lab.down('a');
  assert.match((await lab.place('web')).outcome, /may be on node a \(down\)/);
  await lab.cluster.store.update((tx) => tx.nodes.remove('a'));
  assert.match((await lab.place('web')).outcome, /is on no node that can take the task/);
  lab.disks['c /srv/media'] = 'content';
  assert.equal((await lab.place('web')).outcome, 'c');
});

test('[BIND8] replicas that read a new directory get the same one', async () => {
  await using lab = await open();
  await lab.define(specOf('web', ['/srv/media:ro'], { replicas: 3 }));
  const outcomes = await Promise.all((await lab.cluster.tasks('web', 3)).map(lab.outcome));
  assert.equal(new Set(outcomes).size, 1);
  assert.match(outcomes[0]!, /^[abc] \/srv\/media$/);
});

test('[BIND8] [BIND26] an unpinned service leaves its directory, and replicas with their own data use empty ones', async () => {
  await using lab = await open({
    'a /srv/cache': 'content',
    'b /srv/own': 'content',
    'c /srv/own': 'empty',
  });
  const first = await lab.deploy(
    specOf('cache', ['/srv/cache'], { labels: { [BIND_LABEL]: 'unpinned' } }),
  );
  assert.equal(first.outcome, 'a');
  await lab.start(first.id);
  await Promise.all([lab.end(first.id), lab.down('a')]);
  await lab.define(specOf('own', ['/srv/own'], { replicas: 2 }));
  const outcomes = await Promise.all((await lab.cluster.tasks('own', 2)).map(lab.outcome));
  assert.deepEqual(outcomes.toSorted(), ['b', 'c']);
  assert.match((await lab.place('cache')).outcome, /^[bc] \/srv\/cache$/);
});

test('[BIND11] a plan says where a directory is, or that it is created', async () => {
  await using lab = await open({
    'b /srv/one': 'content',
    'a /srv/two': 'content',
    'b /srv/two': 'content',
    'c /srv/far': 'content',
    ...Object.fromEntries(['a', 'b', 'c'].map((id) => [`${id} /var/log`, 'content'])),
  });
  const plan = (binds: readonly string[], options?: Options) =>
    lab.plan(specOf('s', binds, options));
  assert.equal(await plan(['/srv/new']), 'note: directory /srv/new will be created empty');
  assert.equal(await plan(['/srv/one']), 'note: service s uses /srv/one on node b');
  assert.equal(await plan(['/var/log']), '');
  assert.match(await plan(['/srv/two']), /^danger: directory \/srv\/two has content on nodes a, b/);
  assert.match(await plan(['/srv/one', '/srv/far']), /^refusal: .*\/srv\/far is on node c, but/);
  assert.match(
    await plan(['/srv/one'], { constraints: ['node.hostname==a'] }),
    /^danger: .* empty directory \/srv\/one on node a, although it has content on node b$/,
  );
  for (const path of ['/srv/app.yml', '/etc/timezone'])
    assert.match(await plan([`${path}:ro`]), /^warning: service s cannot start without/);
  assert.equal(await lab.plan(specOf('s', ['/srv/one']), 'shop'), '');
  await lab.down('c');
  assert.match(
    await plan(['/srv/new']),
    /^refusal: .*may be on node c \(down\).*mkdir -p \/srv\/new$/,
  );
  assert.match(await plan(['/srv/one']), /^warning: .*on node b, although it may be on node c/);
});

test('[BIND12] [BIND13] [BIND14] [BIND39] a changed file draws its task back, and is not lost without a word', async () => {
  await using lab = await open();
  const { store } = lab.cluster;
  const first = await lab.deploy(specOf('web', [], { file: ['rw:./a.conf', 'v1'] }));
  const replaced = async (secretId: string, constraints: readonly string[] = []) => {
    const specs = [specOf('web', [], { file: ['rw:./a.conf', secretId], constraints })];
    const calls = new Calls('Consequences', [consequencesService({ store, reports: NO_REPORTS })]);
    return (await calls.ask('operator', 'ListConsequences', { specs })).consequences;
  };
  const problems = async () =>
    (await missedFileChanges({ store, nowMs: () => Date.now() + 60_000 }).read()).found;
  await lab.start(first.id);
  assert.deepEqual(await replaced('v2'), []);
  await lab.changeFile(first.id);
  assert.deepEqual([await replaced('v1'), await problems()], [[], []]);
  assert.match(
    (await replaced('v2'))[0]!.text,
    /has changed \.\/a\.conf.*stays at \/state\/f on node /,
  );
  assert.equal((await replaced('v1', [`node.hostname!=${first.outcome}`])).length, 1);
  // Placement would otherwise avoid the node of the running task.
  const second = await lab.place('web');
  assert.equal(second.outcome, first.outcome);
  await Promise.all([lab.end(first.id), lab.end(second.id), lab.down(first.outcome)]);
  assert.match((await lab.place('web')).outcome, /file \.\/a\.conf, which is on node . \(down\)/);
  const labels = { [BIND_LABEL]: 'unpinned' };
  const third = await lab.deploy(specOf('web', [], { file: ['rw:./a.conf', 'v1'], labels }));
  assert.match(third.outcome, /^[abc]$/);
  await lab.start(third.id);
  assert.match((await problems())[0]!.reason, /lacks the changes to \.\/a\.conf/);
});

test('[BIND13] a removal says that a changed file stays, unless the removal of the data follows', async () => {
  await using lab = await open();
  const { id } = await lab.deploy(specOf('web', [], { file: ['rw:./a.conf', 'v1'] }));
  await lab.start(id);
  await lab.changeFile(id);
  const context = { store: lab.cluster.store, reports: NO_REPORTS };
  const calls = new Calls('Consequences', [consequencesService(context)]);
  const textOf = async (deletesVolumes: boolean): Promise<string> => {
    const actions = [{ service: 'web', verb: 'remove', deletesVolumes }];
    const { consequences } = await calls.ask('operator', 'ListConsequences', { actions });
    return consequences.map(({ text }) => text).join();
  };
  assert.match(await textOf(false), /The changed file stays at /);
  assert.equal(await textOf(true), '');
});

test('[BIND30] the tasks of a state file share a node, and wait for it once they have written', async () => {
  await using lab = await open();
  const file = ['rw,state:./acme.json', 'v1'] as const;
  await lab.define(specOf('proxy', [], { file, replicas: 2 }));
  const ids = await lab.cluster.tasks('proxy', 2);
  const [node, other] = await Promise.all(ids.map(lab.outcome));
  assert.equal(other, node);
  const reader = await lab.deploy(specOf('dumper', [], { file: ['ro,state:./acme.json', 'v1'] }));
  assert.equal(reader.outcome, node);
  await lab.changeFile(ids[0]!);
  await lab.down(node!);
  assert.match(
    (await lab.place('proxy')).outcome,
    /file \.\/acme\.json, which is on node . \(down\)/,
  );
  const labels = { [BIND_LABEL]: 'unpinned' };
  assert.match((await lab.deploy(specOf('proxy', [], { file, labels }))).outcome, /^[abc]$/);
});

for (const [node, kind] of [
  ['a', 'state'],
  ['b', 'state'],
  ['c', 'state'],
  ['b', 'shared'],
  ['c', 'shared'],
]) {
  const file = [kind === 'state' ? 'rw,state:./app.db' : 'rw:./users.json', 'v1'] as const;
  const group = {
    [DATA_LABEL]: SHARED,
    [GROUP_LABEL]: 'first',
    ...(kind === 'shared' && { [FILES_LABEL]: 'true' }),
  };
  const constraint = `node.hostname==${node}`;

  test(`[DATA4] a ${kind} file starts on node ${node}, which a later service needs`, async () => {
    await using lab = await open();
    const labels = { ...group, [GROUP_CONSTRAINTS_LABEL]: constraint };
    assert.equal((await lab.deploy(specOf('first', [], { file, labels }))).outcome, node);
  });

  test(`[DATA4] a group joins its unchanged ${kind} file on node ${node}`, async () => {
    await using lab = await open();
    await lab.deploy(specOf('first', [], { file, labels: group, constraints: [constraint] }));
    const other = await lab.deploy(specOf('other', ['/srv/new'], { labels: group }));
    assert.equal(other.outcome, `${node} /srv/new`);
    assert.equal((await lab.deploy(specOf('web', [], { file, labels: group }))).outcome, node);
  });

  test(`[BIND12] a task with a ${kind} file follows a completed one to node ${node} before its write is reported`, async () => {
    await using lab = await open();
    const job = await lab.deploy(
      specOf('first', [], { file, labels: group, constraints: [constraint] }),
    );
    await lab.cluster.patch([job.id], { state: TaskState.COMPLETE });
    assert.equal((await lab.deploy(specOf('web', [], { file, labels: group }))).outcome, node);
  });
}

const SHARING = { [DATA_LABEL]: SHARED, [FILES_LABEL]: 'true', [STACK_LABEL]: 'shop' };
const USERS = { file: ['rw:./users.json', 'v1'], labels: SHARING } as const;

test('[BIND30] the tasks of any writable file share a node, and fail over together until they write', async () => {
  await using lab = await open();
  const replicas = async () => {
    const ids = await lab.cluster.tasks('web', 3);
    const [node = '', ...others] = new Set(await Promise.all(ids.map(lab.outcome)));
    assert.deepEqual(others, []);
    return { ids, node };
  };
  await lab.define(specOf('agent', [], { ...USERS, replicas: 'global' }));
  assert.equal((await lab.place('agent', 'c')).outcome, 'c');
  await lab.define(specOf('web', [], { ...USERS, replicas: 3 }));
  const first = await replicas();
  await Promise.all([...first.ids.map(lab.end), lab.down(first.node)]);
  const second = await replicas();
  assert.match(second.node, /^[abc]$/);
  await lab.changeFile(second.ids[0]!);
  await lab.down(second.node);
  assert.match((await lab.place('web')).outcome, /file \.\/users\.json, which is on node/);
});

test('[BIND42] [BIND43] [BIND44] a written file gets a volume for its backups, and its task follows a restore', async () => {
  await using lab = await open();
  const { store } = lab.cluster;
  const records = () => store.view((view) => volumeRecords.all(view));
  const first = await lab.deploy(specOf('web', [], USERS));
  await lab.start(first.id);
  const settings = VolumeSettings.create({ backup: { to: 'vault' }, copies: { count: 1 } });
  const protect = (...skippedPaths: string[]) => {
    const policy = { settings, coverage: StackCoverage.create({ skippedPaths }) };
    return store.update((tx) => updatePolicy(tx, stackPolicyName('shop'), policy, realEnv.newId));
  };
  const engine = { plugins: [{ type: FACTS.mounts, name: 'files' }] };
  const addOlderNode = () => lab.cluster.node('old', { description: { hostname: 'old', engine } });
  const obstacles = [
    () => protect(),
    () => protect('./users.json').then(() => lab.changeFile(first.id)),
    () => addOlderNode().then(() => protect()),
  ];
  for (const obstacle of obstacles) {
    await obstacle();
    await lab.cluster.turn();
    assert.deepEqual(
      store.head((view) => volumeRecords.all(view)),
      [],
      String(obstacle),
    );
  }
  await lab.down('old');
  await protect('./other');
  await lab.cluster.until((view) => volumeRecords.all(view).length > 0);
  const { id, value } = records()[0]!;
  const listed = store.view((view) => listVolumes(view, () => undefined))[0]!;
  assert.deepEqual(
    [listed.hostname, listed.usedBy, listed.settings?.backup?.to, listed.settings?.copies],
    [first.outcome, ['web'], 'vault', undefined],
  );
  const pathToBackUp = () => store.view((view) => filePathOf(view, value));
  assert.equal(pathToBackUp(), '/state/f');
  assert.equal(
    store.view((view) => guardedTask(view, view.tasks.get(first.id)!)),
    undefined,
  );

  const request = SetVolumeSettingsRequest.create({ name: value.name, settings });
  assert.throws(() => store.view((view) => refuseIneffective(view, request)), /no standby/);
  store.view((view) => {
    refuseIneffective(view, { ...request, name: 'shop_data' });
    refuseIneffective(view, { ...request, settings: { ...settings, copies: undefined } });
    const row = view.tasks.get(first.id)!;
    assert.deepEqual(writtenNamesOf(view, row), [value.name]);
    assert.deepEqual(
      bindingsOf(view, claimantOf(row)).map(({ isAnonymous }) => isAnonymous),
      [false],
    );
  });
  assert.equal(
    reportedStatus(listed, () => true, Infinity),
    NamedVolumeStatus.READY,
  );

  await store.update((tx) => tx.nodes.remove('old'));
  await addOlderNode();
  const planned = [
    RestoreBackupRequest.create({ recordId: id, backup: {} }),
    VolumeSnapshot.create(),
  ] as const;
  await assert.rejects(
    store.update((tx) => beginPlanned(tx, { env: realEnv }, [planned])),
    /node old cannot restore a single file/,
  );
  await lab.down('old');

  const restoreOn = async (nodeId: string): Promise<void> => {
    const atMs = Date.now() + 1;
    const at = timestampOf(atMs);
    const restored = { home: { nodeId, hostname: nodeId }, rewinds: [{ at, to: at, epoch: 1 }] };
    await store.update((tx) => volumeRecords.update(tx, id, { ...value, ...restored, epoch: 2 }));
    await until('the restore is in the past', 60_000, () => Date.now() > atMs);
  };
  await restoreOn(first.outcome);
  assert.equal(pathToBackUp(), '');
  await lab.changeFile(first.id);
  assert.equal(pathToBackUp(), '/state/f');

  await Promise.all([lab.end(first.id), lab.down(first.outcome)]);
  const nodeId = first.outcome === 'a' ? 'b' : 'a';
  await restoreOn(nodeId);
  // The lost node's report comes again when it returns.
  await lab.changeFile(first.id);
  assert.equal((await lab.place('web')).outcome, nodeId);
  await store.update((tx) => tx.services.remove('web'));
  const specs = [specOf('web', [], { ...USERS, file: ['rw:./users.json', 'v2'] })];
  const change = PlannedChange.create({ specs });
  assert.deepEqual(
    store.view((view) => [...formerFiles(view, change)]),
    [],
  );
});

test("[BIND42] [PRV20] each file's backup gets its own path once it is written and its tasks are together, except in a preview", async () => {
  await using lab = await open();
  const { store } = lab.cluster;
  const settings = VolumeSettings.create({ backup: { to: 'vault' } });
  const target = StoredBackupTarget.create({ target: { name: 'vault' } });
  await store.update((tx) => {
    putTarget(tx, { ...target, secretId: 's' });
    PREVIEWS.create(tx, 'p', PreviewRecord.create({ stack: 'pr' }));
    for (const stack of ['shop', 'pr'])
      updatePolicy(tx, stackPolicyName(stack), { settings }, realEnv.newId);
  });
  const write = async (name: string, nodeIds: readonly string[], labels = {}) => {
    await lab.define(
      specOf(name, [], { file: [`rw:./${name}`, name], labels: { ...SHARING, ...labels } }),
    );
    const ids = await Array.fromAsync(nodeIds, (nodeId) =>
      lab.cluster.tasks(name, 1, { nodeId, status: { state: TaskState.RUNNING } }),
    );
    await lab.cluster.turn();
    await lab.changeFile(ids.flat()[0]!, { path: `/state/${name}` });
    await lab.cluster.turn();
  };
  using unused = new Channel({ to: 'socket', path: '/unused' });
  const term = { ...benchTerm(), store, client: () => unused.service('NodeBackups') };
  const backedUp = () =>
    Array.fromAsync(
      store.head((view) => volumeRecords.all(view)),
      async ({ id, value: record }) => {
        const member = { id, record, backup: settings.backup! };
        const { request } = await prepareCall(term, [member], { isScheduled: true, pauseId: 'p' });
        const users = record.users.map(({ service, slot }) => `${service}.${slot}`).join();
        return `${users} ${record.home?.nodeId} ${request.volumes[0]?.filePath}`;
      },
    ).then((lines) => lines.toSorted());
  await write('preview', ['a'], { [STACK_LABEL]: 'pr' });
  await write('split', ['a', 'b']);
  await write('unpinned', ['b'], { [BIND_LABEL]: 'unpinned' });
  await write('web', ['b']);
  assert.deepEqual(await backedUp(), ['web.1 b /state/web']);
  await lab.define(
    specOf('unpinned', [], { file: ['rw:./unpinned', 'unpinned'], labels: SHARING }),
  );
  await lab.cluster.turn();
  assert.deepEqual(await backedUp(), ['unpinned.1 b /state/unpinned', 'web.1 b /state/web']);
  const reader = await lab.deploy(
    specOf('reader', [], { file: ['ro:./web', 'web'], labels: SHARING }),
  );
  store.view((view) => {
    assert.deepEqual(writtenNamesOf(view, view.tasks.get(reader.id)!), []);
    const { value } = volumeRecords.all(view)[0]!;
    assert.equal(filePathOf(view, { ...value, home: { ...value.home!, nodeId: 'a' } }), '');
    assert.equal(declaredSettingsOf(view, { ...value, name: 'pr_data', stack: 'pr' }), undefined);
  });
});

/** A task for each service that mounts the file, what has happened besides, and the wait of a further task on node y. */
const FILE_WAITS = [
  [['running on x'], [], 'none'],
  [['running on x'], ['written'], 'misplaced'],
  [['running on x'], ['drained'], 'none'],
  [['running on x'], ['written', 'drained'], 'end'],
  [['stopping on x'], [], 'end'],
  [['stopping on x'], ['down'], 'none'],
  [['stopping on x'], ['unpinned'], 'none'],
  [['stopping reader on x'], [], 'none'],
  [['ended on x'], [], 'report'],
  [['ended on y'], [], 'none'],
  [['ended on x'], ['written'], 'copy'],
  [['ended on x', 'running on x'], ['written'], 'misplaced'],
  [['ended on x', 'stopping on x', 'ended on x'], [], 'end'],
] as const satisfies readonly (readonly [string[], string[], string])[];

test('[BIND40] [BIND46] [BIND47] a task starts only when it has the last writes of those that share its file', async () => {
  const { READY, RUNNING, SHUTDOWN } = TaskState;
  for (const [others, events, expected] of FILE_WAITS) {
    await using lab = await open();
    const { cluster } = lab;
    const has = (event: string): boolean => events.some((each) => each === event);
    const engine = { plugins: [{ type: FACTS.mounts, name: 'file-copies' }] };
    const availability = NodeSpecAvailability[has('drained') ? 'DRAIN' : 'ACTIVE'];
    await cluster.node('x', { description: { engine }, spec: { availability } });
    await cluster.node('y', { description: { engine } });
    for (const [at, other] of others.entries()) {
      const file = [other.includes('reader') ? 'ro:./users.json' : USERS.file[0], 'v1'] as const;
      const hasEnded = other.startsWith('ended');
      const [id = ''] = await cluster.tasks(
        await lab.define(specOf(`s${at}`, [], { ...USERS, file })),
        1,
        {
          nodeId: other.slice(-1),
          desiredState: other.startsWith('running') ? RUNNING : SHUTDOWN,
          status: { state: hasEnded ? TaskState.COMPLETE : RUNNING, appliedAt: timestampOf(5000) },
        },
      );
      if (!has('written') || at > 0) continue;
      await lab.changeFile(id);
      const [copy] = cluster.store.view((view) => mountsRecordOf(view, 's0')!.changedFiles);
      assert.equal(millisOf(copy?.since) === 5000, hasEnded);
    }
    if (has('down')) await lab.down('x');
    const labels = { ...SHARING, ...(has('unpinned') && { [BIND_LABEL]: 'unpinned' }) };
    await lab.define(specOf('web', [], { ...USERS, labels }));
    const [id = ''] = await cluster.tasks('web', 1, {
      nodeId: 'y',
      desiredState: READY,
      status: { state: READY },
    });
    const wait = cluster.store.view((view) =>
      new StartGate(cluster.store)
        .ofSlot(view, view.services.get('web')!, 1, () => 'key')
        .waitOf(view.tasks.get(id)!, undefined),
    );
    const found = {
      none: wait === undefined,
      misplaced: wait?.isMisplaced,
      copy: wait?.text.includes('is being copied'),
      end: wait?.untilMs === Infinity,
      report: (wait?.untilMs ?? 0) > 5000,
    };
    assert.equal(
      Object.entries(found).find(([, isSo]) => isSo)?.[0],
      expected,
      [...others, ...events].join(),
    );
  }
});

test('[BIND31] a file of version 0.8 ties only a single pinned replica, and only if Git ignores it', async () => {
  await using lab = await open();
  const { store } = lab.cluster;
  const spec = { annotations: { name: 'v1', labels: { [IGNORED_LABEL]: 'true' } } };
  await store.update((tx) => tx.secrets.create(Secret.create({ id: 'v1', spec })));
  const cases: Options[] = [
    {},
    { replicas: 2 },
    { labels: { [BIND_LABEL]: 'unpinned' } },
    { file: ['rw:./f', 'tracked'] },
  ];
  const ties = cases
    .map((options) => specOf('web', [], { file: ['rw:./f', 'v1'], ...options }))
    .map((each) => store.view((view) => staysWith(view, each, keptVersionsOf(each.task)[0]!)));
  assert.deepEqual(ties, [true, false, false, false]);
});

test("[CHG57] the loss of a preview's written file is only a warning, but a plan gets the danger for its undo", async () => {
  await using lab = await open();
  const { store } = lab.cluster;
  await lab.changeFile((await lab.deploy(specOf('web', [], USERS))).id);
  const calls = new Calls('Consequences', [consequencesService({ store, reports: NO_REPORTS })]);
  const specs = [specOf('web', [], { labels: SHARING })];
  const dangers = async (change: object) =>
    (await calls.ask('operator', 'ListConsequences', { specs, ...change })).consequences.map(
      ({ dangerous }) => dangerous,
    );
  assert.deepEqual(await dangers({}), [true]);
  await store.update((tx) => PREVIEWS.create(tx, 'p', PreviewRecord.create({ stack: 'shop' })));
  assert.deepEqual([await dangers({}), await dangers({ deploy: {} })], [[false], [true]]);
});

test('[BIND30] a task that waits for a silent node says that its file may still change', async () => {
  await using lab = await open();
  const first = await lab.deploy(specOf('web', [], { file: ['rw,state:./f', 'v1'] }));
  await lab.changeFile(first.id);
  await lab.down(first.outcome, NODE_MESSAGE.lost);
  assert.match((await lab.place('web')).outcome, /may still be serving and writing.* copy /);
});

test('[BIND18] the advice stops every service that mounts the database', async () => {
  await using lab = await open();
  const file = ['rw,state:./f', 'v1'] as const;
  await lab.deploy(specOf('web', [], { file }));
  await lab.deploy(specOf('other', []));
  await lab.changeFile((await lab.deploy(specOf('job', [], { file }))).id, { usesWal: true });
  const { found } = await missedFileChanges({ store: lab.cluster.store, nowMs: () => 0 }).read();
  assert.match(found[0]?.reason ?? '', /"skein service stop job web"/);
});

test('[CHG56] more replicas of a built worker are dangerous for a file that a routed service writes too', async () => {
  await using lab = await open();
  const { store } = lab.cluster;
  const file = ['rw,state:./f', 'v1'] as const;
  await lab.deploy(specOf('web', [], { file, labels: { 'com.skein.route.0': 'a.test:80' } }));
  await lab.deploy(specOf('worker', [], { file, labels: { [SOURCE_LABEL]: 'build' } }));
  const calls = new Calls('Consequences', [consequencesService({ store, reports: NO_REPORTS })]);
  const { consequences } = await calls.ask('operator', 'ListConsequences', {
    actions: [{ service: 'worker', verb: 'scale', replicas: 2 }],
  });
  assert.deepEqual(
    consequences.filter(({ dangerous }) => dangerous).map(({ code }) => code),
    ['second-writer'],
  );
});

test('[BIND20] adding a writer in WAL mode is dangerous, and so is stopping one of several', async () => {
  await using lab = await open();
  const { store } = lab.cluster;
  const file = ['rw,state:./f', 'v1'] as const;
  const calls = new Calls('Consequences', [consequencesService({ store, reports: NO_REPORTS })]);
  const dangers = async (change: object) =>
    (await calls.ask('operator', 'ListConsequences', change)).consequences
      .flatMap(({ dangerous, text }) => (dangerous && text.includes('WAL') ? text : []))
      .join();
  const ofAction = (verb: string) => dangers({ actions: [{ service: 'web', verb, replicas: 2 }] });
  const worker = specOf('worker', [], { file });
  const web = await lab.deploy(specOf('web', [], { file }));
  await lab.changeFile(web.id);
  assert.equal(await dangers({ specs: [worker] }), '');

  await lab.changeFile(web.id, { usesWal: true });
  assert.match(await dangers({ specs: [worker] }), /further writer in service worker/);
  assert.match(await ofAction('scale'), /further writer in service web/);
  assert.equal(await ofAction('restart'), '');
  const renamed = { specs: [worker], actions: [{ service: 'web', verb: 'remove' }] };
  assert.equal(await dangers(renamed), '');

  const second = await lab.deploy(worker);
  await lab.changeFile(second.id, { usesWal: true });
  assert.equal(await dangers({ specs: [worker] }), '');
  for (const verb of ['restart', 'stop']) assert.match(await ofAction(verb), /Several containers/);
  await lab.end(second.id);
  assert.equal(await ofAction('restart'), '');
});

test('[BIND18] a database in WAL mode is a problem, and so is a lost log', async () => {
  await using lab = await open();
  const { store } = lab.cluster;
  const problems = async (nowMs = 2000) =>
    (await missedFileChanges({ store, nowMs: () => nowMs }).read()).found
      .map(({ code, reason }) => `${code}: ${reason}`)
      .join('\n');
  const { id } = await lab.deploy(specOf('web', [], { file: ['rw,state:./f', 'v1'] }));
  await lab.changeFile(id, { usesWal: true });
  assert.match(
    await problems(),
    /^sqlite-wal: file \.\/f .*at once\. If several [^.]*export [^.]*import [^.]*\. To move .*$/,
  );
  await lab.changeFile(id);
  assert.equal(await problems(), '');
  await lab.changeFile(id, { usesWal: true, logLostAt: timestampOf(1000) });
  assert.match(await problems(), /^data-lost: .*\nsqlite-wal: /);
  assert.match(await problems(4_000_000), /^sqlite-wal: .*lost at 1970.*$/);
  await lab.define(specOf('web', [], { file: ['ro,state:./f', 'v1'] }));
  assert.equal(await problems(), '');
});

test('[BIND30] a group that needs one host waits with the state file of a member', async () => {
  await using lab = await open();
  const labels = { [GROUP_LABEL]: 'site', [ONE_HOST_LABEL]: 'true' };
  const first = await lab.deploy(
    specOf('proxy', [], { file: ['rw,state:./acme.json', 'v1'], labels }),
  );
  await lab.changeFile(first.id);
  await Promise.all([lab.end(first.id), lab.down(first.outcome)]);
  assert.match((await lab.deploy(specOf('app', [], { labels }))).outcome, /file \.\/acme\.json/);
});

/** The lookups and records that one task's pin costs, in a group of which half has started. */
async function readsForPin(t: TestContext, services: number, mounts: number): Promise<number> {
  await using lab = await open();
  const labels = { [GROUP_LABEL]: 'app0' };
  const names = Array.from({ length: services }, (_, index) => `app${index}`);
  for (const [index, name] of names.entries()) {
    const binds = Array.from({ length: mounts }, (_, at) => `/srv/${name}/${at}`);
    await lab.define(specOf(name, binds, { labels }));
    if (index < services / 2) await lab.start((await lab.place(name)).id);
  }
  await lab.cluster.unlead();
  const [id = ''] = await lab.cluster.tasks(`app${services - 1}`, 1);
  const spies = [
    t.mock.method(bindRecords, 'all'),
    t.mock.method(bindRecords, 'find'),
    t.mock.method(serviceMountsRecords, 'all'),
    t.mock.method(serviceMountsRecords, 'find'),
  ];
  const inventory = { holders: () => [], paths: lab.paths };
  lab.cluster.store.view((view) => taskPinOf(view, view.tasks.get(id)!, inventory));
  let reads = 0;
  for (const { mock } of spies)
    for (const { result } of mock.calls) reads += 1 + (result?.length ?? 0);
  t.mock.reset();
  return reads;
}

test("the records read for a pin grow no faster than its group's mounts", async (t) => {
  const small = await readsForPin(t, 10, 2);
  const large = await readsForPin(t, 20, 4);
  assert.ok(small > 0 && large <= 4 * small, `${small} reads for 20 mounts, ${large} for 80`);
});

test('a decision that the answers of the nodes ruled out is retried without a commit', async (t) => {
  await using lab = await open({ 'b /srv/db': 'content' });
  await lab.define(specOf('db', ['/srv/db']));
  const refused = Promise.withResolvers<void>();
  // As when a node has not answered a plan, between the decision and its write.
  const claim = t.mock.method(WaitingTasks.prototype, 'claim', () => {
    refused.resolve();
    return false;
  });
  lab.paths.known('/srv');
  lab.paths.known('/srv/db');
  await new Promise<void>((resolve) => void setTimeout(resolve, 0));
  const [id = ''] = await lab.cluster.tasks('db', 1);
  await refused.promise;
  await lab.cluster.turn();
  claim.mock.restore();
  lab.paths.onChange();
  assert.equal(await lab.outcome(id), 'b');
});
