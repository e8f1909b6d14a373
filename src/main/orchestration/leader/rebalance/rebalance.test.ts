import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GROUP_LABEL } from '../../../../shared/model/data/data-groups.ts';
import { DATA_LABEL, FILES_LABEL, SHARED } from '../../../../shared/model/data/data-sharing.ts';
import { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  type Mount,
  MountType,
  NodeStatusState,
  PortConfigPublishMode,
  RestartPolicyRestartCondition,
  TaskState,
  UpdateConfigUpdateOrder,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from '../services/testing/fleet.ts';
import { beginMove, checkMove } from './begin.ts';
import { hindranceOf } from './core/immovable.ts';
import { planRebalance } from './planning.ts';

const MINUTE_MS = 60_000;
const AUTO = { annotations: { labels: { 'com.skein.rebalance': 'auto' } } };
const { READY, DOWN } = NodeStatusState;
const { ACTIVE, DRAIN } = NodeSpecAvailability;

type Spec = Init<ServiceSpec>;

const replicated = (replicas: number, spec: Spec = {}): Spec => ({
  mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
  ...spec,
  update: { order: UpdateConfigUpdateOrder.START_FIRST, ...spec.update },
});

const prefers = (spreadDescriptor: string): Spec => ({
  task: {
    placement: { preferences: [{ preference: { case: 'spread', value: { spreadDescriptor } } }] },
  },
});

const mounts = (mount: Init<Mount>): Spec => ({
  task: { runtime: { case: 'container', value: { image: 'ok', mounts: [mount] } } },
});

/** The services run on the first nodes. Further nodes join afterwards. */
class Lopsided extends Fleet {
  static async with(services: Readonly<Record<string, Spec>>, nodes = 1): Promise<Lopsided> {
    const fleet = new Lopsided(1n, nodes);
    for (const [name, spec] of Object.entries(services)) await fleet.run(name, spec);
    return fleet;
  }

  async run(name: string, spec: Spec, image = 'ok'): Promise<void> {
    const applied = this.apply(image, spec, name);
    await this.pass(1000);
    await applied;
  }

  async join(id: string, labels = {}, description: Init<Node>['description'] = {}): Promise<void> {
    const node = { id, status: { state: READY }, spec: { annotations: { labels } }, description };
    await this.write((tx) => tx.nodes.create(Node.create(node)));
  }

  plan(explainsAll = false, movesMax = 1000) {
    const serviceIds = this.store.head((view) => Array.from(view.services.all(), ({ id }) => id));
    const pieces = planRebalance(this.store, {
      serviceIds: serviceIds.toSorted(),
      explainsAll,
      movesMax,
    });
    for (;;) {
      const { done, value } = pieces.next();
      if (done === true) return value;
    }
  }

  moves(): string[] {
    return this.plan().moves.map((move) => `${move.service} ${move.fromNode}>${move.toNode}`);
  }

  /** Begins the first move of a plan. */
  async move(): Promise<{ readonly oldId: string; readonly newId: string }> {
    const { taskId, toNodeId: nodeId } = this.plan().moves[0] ?? assert.fail('no move');
    let newId = '';
    await this.write((tx) => {
      const checked = checkMove(tx, { taskId, nodeId });
      newId = typeof checked === 'string' ? assert.fail(checked) : beginMove(tx, this.env, checked);
    });
    return { oldId: taskId, newId };
  }

  task(id: string) {
    return this.store.head((view) => view.tasks.get(id)?.toTask());
  }

  nodesOfWeb(): string {
    return this.wanted
      .map((id) => this.task(id)?.nodeId ?? '')
      .toSorted()
      .join();
  }
}

async function movingWeb(spec: Spec = {}, image = 'ok') {
  const fleet = new Lopsided(1n, 1);
  await fleet.run('web', replicated(2, spec), image);
  await fleet.pass(10_000);
  await fleet.join('n2');
  return fleet;
}

test('[REB1] a plan has only the moves that are needed', async () => {
  const one = replicated(1);
  const fleet = await Lopsided.with({ web: replicated(4), a: one, b: one, c: one }, 2);
  assert.deepEqual(fleet.moves(), []);
  await fleet.join('n3');
  await fleet.join('n4');
  // 4, 3, 0 and 0 tasks become 2, 2, 2 and 1.
  assert.deepEqual(fleet.moves(), ['web n1>n3', 'web n2>n4', 'a n1>n3']);
  assert.deepEqual(
    fleet.plan().moves.map(({ reason }) => reason),
    ['spread', 'spread', 'load'],
  );
  assert.equal(fleet.plan(false, 2).hasMore, true);
  assert.equal(fleet.plan(false, 3).hasMore, false);
});

test('[REB1] preferences come before the counts on nodes', async () => {
  const zones = await Lopsided.with({ web: replicated(4, prefers('node.labels.zone')) }, 4);
  await zones.join('south', { zone: 'south' });
  // The four nodes are equal, so any two of them may give a task.
  assert.match(zones.moves().join(), /^web (n[1-4])>south,web (?!\1)n[1-4]>south$/);
  const likes = await Lopsided.with({ web: replicated(2, prefers('affinity=node.id==n1')) });
  await likes.join('n2');
  assert.deepEqual(likes.moves(), []);
});

test('[REB2] the new node must be able to run the task', async () => {
  const hostPort = { targetPort: 80, publishedPort: 80, publishMode: PortConfigPublishMode.HOST };
  const cases: readonly (readonly [Spec, number])[] = [
    [{}, 3],
    [{ task: { placement: { constraints: ['node.id!=n2'] } } }, 0],
    [{ task: { placement: { maxReplicas: 1 } } }, 1],
    [{ task: { placement: { platforms: [{ os: 'windows' }] } } }, 0],
    [{ task: { resources: { reservations: { nanoCpus: 1e9 } } } }, 2],
    [{ endpoint: { ports: [hostPort] } }, 1],
    [{ annotations: { labels: { 'com.skein.runtime': 'process' } } }, 0],
  ];
  for (const [spec, moves] of cases) {
    const fleet = await Lopsided.with({ web: replicated(6, spec) });
    await fleet.join('n2', {}, { resources: { nanoCpus: 2e9 }, platform: { os: 'linux' } });
    assert.equal(fleet.moves().length, moves, JSON.stringify(spec));
  }
});

test('[REB3] services that cannot move are listed with the reason', async () => {
  const nfs = {
    type: MountType.VOLUME,
    source: 'files',
    volumeOptions: { driverConfig: { options: { type: 'nfs' } } },
  };
  const perNode = { labels: { 'com.skein.volume.mode': 'per-node' } };
  const stopFirst = { update: { order: UpdateConfigUpdateOrder.STOP_FIRST } };
  const withState = {
    labels: { 'com.skein.file./f': 'rw,state:./acme.json' },
    secrets: [{ target: { case: 'file', value: { name: '/f' } } as const }],
  };
  const cases: readonly (readonly [Spec, string | undefined])[] = [
    [mounts({ type: MountType.VOLUME, source: 'data', volumeOptions: perNode }), 'local-volume'],
    [mounts({ type: MountType.BIND, source: '/srv', readonly: true }), 'bind-mount'],
    [{ task: { runtime: { case: 'container', value: withState } } }, 'bind-mount'],
    [stopFirst, 'stops-first'],
    [{ ...mounts(nfs), ...stopFirst }, 'shared-volume'],
    [mounts({ ...nfs, readonly: true }), undefined],
    [mounts(nfs), undefined],
    [mounts({ type: MountType.TMPFS }), undefined],
    [prefers('pack'), 'pack'],
    [{ task: { restart: { condition: RestartPolicyRestartCondition.NONE } } }, 'runs-once'],
    [{ annotations: { labels: { 'com.skein.rebalance': 'never' } } }, 'never'],
    [{ mode: { case: 'global', value: {} } }, 'global'],
    [{ mode: { case: 'replicatedJob', value: { totalCompletions: 2n } } }, 'job'],
  ];
  for (const [spec, code] of cases) {
    const fleet = await Lopsided.with({ web: replicated(2, spec) });
    assert.deepEqual(fleet.plan().left, [], 'no other node would suit it better');
    await fleet.join('n2');
    const { left, moves } = fleet.plan(code === 'global' || code === 'job');
    assert.deepEqual([left[0]?.code, moves.length], [code, Number(code === undefined)]);
  }
  const fleet = await Lopsided.with({ web: replicated(4) });
  await fleet.run('web', replicated(4), 'newer');
  assert.equal(fleet.plan(true).left[0]?.code, 'updating');

  const sharing = { [DATA_LABEL]: SHARED, [FILES_LABEL]: 'true' };
  const value = { ...withState, labels: { 'com.skein.file./f': 'rw:./nginx.conf' } };
  for (const [replicas, labels, code] of [
    [2, sharing, 'bind-mount'],
    [1, { ...sharing, [GROUP_LABEL]: 'web' }, 'bind-mount'],
    [1, sharing, undefined],
    [2, {}, undefined],
  ] as const) {
    const spec = replicated(replicas, {
      annotations: { labels },
      task: { runtime: { case: 'container', value } },
    });
    assert.equal(
      hindranceOf(Service.create({ spec }))?.code,
      code,
      JSON.stringify([replicas, labels]),
    );
  }
});

test('[REB4] a service, and a receiving node, each have only one move at a time', async () => {
  const fleet = await Lopsided.with({ web: replicated(4), api: replicated(4) });
  await fleet.join('n2');
  await fleet.join('n3');
  const { moves } = fleet.plan();
  await fleet.move();
  const check = (service: string, nodeId: string) => {
    const taskId = moves.findLast((move) => move.service === service)?.taskId ?? '';
    const checked = fleet.store.head((view) => checkMove(view, { taskId, nodeId }));
    return typeof checked === 'string' ? checked : 'allowed';
  };
  assert.match(check('api', 'n3'), /starting, stopping or moving/);
  assert.match(check('web', 'n2'), /another task is moving to that node/);
  assert.match(check('web', 'n1'), /no better/);
  assert.equal(check('web', 'n3'), 'allowed');
});

test('[SVC50] [SVC51] the old task runs until the new one has passed the monitor period, also under a new leader', async () => {
  const fleet = await movingWeb();
  const { oldId, newId } = await fleet.move();
  await fleet.pass(3000);
  fleet.begin();
  await fleet.pass(1000);
  assert.equal(fleet.running(), 3);
  await fleet.pass(4000);
  assert.equal(fleet.task(oldId)?.status.state, TaskState.SHUTDOWN);
  assert.equal(fleet.task(newId)?.slot, fleet.task(oldId)?.slot);
  assert.equal(fleet.nodesOfWeb(), 'n1,n2');
});

test('[SVC52] a move that fails leaves the old task running, with the cause', async () => {
  const faults: readonly (readonly [RegExp, (fleet: Lopsided, newId: string) => unknown])[] = [
    [/the new task ended/, (fleet) => (fleet.rejects = () => true)],
    [/not placed within a minute: no suitable node/, (fleet) => fleet.fullNodes.add('n2')],
    [/down or drained/, (fleet) => fleet.setNode('n2', READY, DRAIN)],
    [/down or drained/, (fleet) => fleet.setNode('n2', DOWN, ACTIVE)],
    [/ended/, (fleet, id) => fleet.time.after(4000, () => fleet.endTask(id, TaskState.FAILED))],
  ];
  for (const [cause, fault] of faults) {
    const fleet = await movingWeb();
    // The new task must not be placed before its fault.
    fleet.fullNodes.add('n2');
    const { oldId, newId } = await fleet.move();
    fleet.fullNodes.clear();
    fleet.wake();
    fault(fleet, newId);
    await fleet.pass(2 * MINUTE_MS);
    assert.match(fleet.task(oldId)?.status.message ?? '', cause);
    assert.deepEqual([fleet.nodesOfWeb(), fleet.running(), fleet.created], ['n1,n1', 2, 3]);
    assert.equal(fleet.task(newId), undefined);
  }
});

test('[SVC52] a new task that never becomes healthy is withdrawn after ten minutes', async () => {
  const fleet = await movingWeb({}, `late ${11 * MINUTE_MS}`);
  await fleet.pass(11 * MINUTE_MS);
  const { oldId } = await fleet.move();
  await fleet.pass(10 * MINUTE_MS + 1000);
  assert.match(fleet.task(oldId)?.status.message ?? '', /did not run within 10 minutes/);
  assert.equal(fleet.nodesOfWeb(), 'n1,n1');
});

test('[SVC52] a slot whose old task is deleted does not wait for the chosen node', async () => {
  const fleet = await movingWeb();
  fleet.fullNodes.add('n2');
  fleet.removeTask((await fleet.move()).oldId);
  await fleet.pass(2000);
  assert.deepEqual([fleet.nodesOfWeb(), fleet.running()], ['n1,n1', 2]);
});

test('[REB5] automatic moves wait until a node has been available for five minutes', async () => {
  const fleet = await Lopsided.with({ web: replicated(4, AUTO), manual: replicated(4) });
  await fleet.join('n2');
  await fleet.pass(4 * MINUTE_MS);
  fleet.setNode('n2', DOWN, ACTIVE);
  fleet.setNode('n2', READY, ACTIVE);
  await fleet.pass(5 * MINUTE_MS - 1000);
  assert.equal(fleet.created, 8);
  await fleet.pass(2 * MINUTE_MS);
  assert.deepEqual([fleet.nodesOfWeb(), fleet.created], ['n1,n1,n2,n2', 10]);
});

test('[REB6] a failed automatic move is not repeated until something changes', async () => {
  const fleet = await movingWeb(AUTO);
  fleet.rejects = ({ nodeId }) => nodeId === 'n2';
  await fleet.pass(30 * MINUTE_MS);
  assert.deepEqual([fleet.nodesOfWeb(), fleet.created, fleet.warnings.length], ['n1,n1', 3, 1]);
  fleet.rejects = () => false;
  await fleet.join('n3');
  await fleet.pass(2 * MINUTE_MS);
  assert.equal(fleet.nodesOfWeb(), 'n1,n2');
});

test('[SVC53] a stopped global service has no tasks, and gets them back when it starts', async () => {
  const restart = { condition: RestartPolicyRestartCondition.NONE };
  const global: Spec = { mode: { case: 'global', value: {} }, task: { restart } };
  const fleet = await Lopsided.with({ web: global }, 2);
  const placement = { constraints: ['node.id==stopped'] };
  await fleet.run('web', { ...global, task: { restart, placement } });
  await fleet.join('n3');
  await fleet.pass(1000);
  assert.equal(
    fleet.store.head((view) => view.tasks.size),
    0,
  );
  await fleet.run('web', global);
  assert.equal(fleet.running(), 3);
});
