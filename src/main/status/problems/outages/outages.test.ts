/** Which addresses the list calls down, with the real controllers of services and in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stackPolicyName } from '../../../../shared/model/data/stack-policy.ts';
import { withNeeds } from '../../../../shared/model/depends-on.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { sentenceText } from '../../../../shared/model/monitoring/sentence.ts';
import { ROUTE_LABEL_PREFIX } from '../../../../shared/model/routes/http-routes.ts';
import { STACK_LABEL } from '../../../../shared/model/stack-names.ts';
import { durationOf, millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { AnonymousRecord } from '../../../../shared/wire/gen/mounts.ts';
import { ProblemList } from '../../../../shared/wire/gen/problems.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  Placement,
  RestartPolicyRestartCondition,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeOperationKind,
  VolumePolicy,
  VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import type { View } from '../../../cluster/store/view.ts';
import { controllersOf } from '../../../orchestration/leader/leader.ts';
import { Fleet } from '../../../orchestration/leader/services/testing/fleet.ts';
import { anonymousRecords } from '../../../workloads/volumes/node-data/anonymous-records.ts';
import { volumePolicies, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { DownNodes } from '../nodes/nodes.ts';
import { ServiceProblems } from '../services/source.ts';
import { labContext } from '../testing/context.ts';
import { ProblemTracker } from '../tracker.ts';

const { READY, DOWN } = NodeStatusState;
const { ACTIVE, DRAIN } = NodeSpecAvailability;

type Options = { route?: boolean; needs?: string; replicas?: bigint };

function specOf(name: string, { route, needs, replicas = 1n }: Options = {}): Init<ServiceSpec> {
  const [stack = ''] = name.split('_');
  const own = {
    [STACK_LABEL]: stack,
    ...(route && { [`${ROUTE_LABEL_PREFIX}0`]: `${stack}.example.com:80` }),
  };
  const labels = needs ? withNeeds(own, [{ name: needs, condition: 'started' }]) : own;
  return { mode: { case: 'replicated', value: { replicas } }, annotations: { labels } };
}

/** Each task takes a minute to start. The database runs on n1, and the web service needs it. */
class Shop extends Fleet {
  #tracker: ProblemTracker | undefined;

  static async start(): Promise<Shop> {
    const shop = new Shop();
    await shop.deploy('shop_db');
    await shop.pass(61_000);
    await shop.deploy('shop_web', { route: true, needs: 'shop_db' });
    await shop.pass(30_000);
    assert.deepEqual(await shop.summary(), [], 'a first start is not listed');
    await shop.pass(300_000);
    return shop;
  }

  override begin(): void {
    this.lead((leading) =>
      controllersOf(leading, undefined, this).filter(({ name }) => !name.startsWith('volume')),
    );
  }

  async deploy(name: string, options?: Options, image = 'late 60000'): Promise<void> {
    await this.settled(this.apply(image, specOf(name, options), name));
  }

  get tracker(): ProblemTracker {
    const context = labContext(this);
    const sources = () => [new ServiceProblems(context), new DownNodes(context)];
    return (this.#tracker ??= new ProblemTracker(context, sources()));
  }

  /** The next list comes from a manager that knows only the store. */
  forget(): void {
    this.#tracker?.[Symbol.dispose]();
    this.#tracker = undefined;
  }

  list(stack = ''): Promise<ProblemList> {
    return this.settled(this.tracker.list(stack));
  }

  async summary(): Promise<string[]> {
    const { problems, outages } = await this.list();
    return [
      ...problems.map(({ code, name }) => `${code} ${name}`),
      ...outages.flatMap(({ addresses, operation }) =>
        addresses.map(({ name, needs }) => `${name} [${needs.join()}] ${operation}`.trim()),
      ),
    ];
  }

  taskOf(name: string): { id: string; nodeId: string } {
    return this.store.view((view) => {
      const rows = view.tasks.byService(name);
      const { id, nodeId } = rows.find(({ state }) => state === TaskState.RUNNING) ?? assert.fail();
      return { id, nodeId };
    });
  }

  volume(fields: Init<VolumeRecord>): Promise<void> {
    const { nodeId } = this.taskOf('shop_db');
    const record = VolumeRecord.create({
      name: 'shop_data',
      mode: VolumeMode.FOLLOW,
      state: VolumeRecordState.BOUND,
      home: { nodeId, hostname: nodeId },
      users: [{ service: 'shop_db' }],
      ...fields,
    });
    return this.write((tx) => void volumeRecords.create(tx, 'v', record));
  }

  async settled<T>(promise: Promise<T>): Promise<T> {
    await this.pass(500);
    return promise;
  }
}

const WEB = { route: true, needs: 'shop_db' };

const CASES: Record<string, [(shop: Shop) => unknown, ...string[]]> = {
  'an update': [
    (shop) => shop.deploy('shop_db', {}, 'late 60001'),
    'not-ready shop_db',
    'shop.example.com [shop_db] deploy',
  ],
  'a drain': [
    (shop) => shop.setNode(shop.taskOf('shop_web').nodeId, READY, DRAIN),
    'not-ready shop_web',
    'shop.example.com [] drain',
  ],
  'a task that is slow to stop': [
    (shop) => {
      shop.stops = false;
      shop.time.after(40_000, () => {
        shop.stops = true;
      });
      shop.setNode(shop.taskOf('shop_db').nodeId, READY, DRAIN);
    },
    'not-ready shop_db',
    'shop.example.com [shop_db] drain',
  ],
  'a move': [
    async (shop) => {
      await shop.volume({ operation: { kind: VolumeOperationKind.MOVE } });
      shop.endTask(shop.taskOf('shop_db').id, TaskState.SHUTDOWN);
    },
    'not-ready shop_db',
    'shop.example.com [shop_db] move',
  ],
  'a start after a reboot': [
    (shop) => shop.endTask(shop.taskOf('shop_web').id, TaskState.SHUTDOWN),
    'not-ready shop_web',
    'shop.example.com []',
  ],
};

for (const [title, [begin, ...expected]] of Object.entries(CASES)) {
  test(`[PRB110] [PRB111] [PRB112] an outage caused by ${title} is listed after 20 seconds, also by a new manager`, async () => {
    const shop = await Shop.start();
    const startMs = shop.env.nowMs();
    await begin(shop);
    await shop.pass(15_000);
    assert.deepEqual(await shop.summary(), []);
    await shop.pass(7000);
    for (let managers = 0; managers < 2; managers += 1) {
      assert.deepEqual(await shop.summary(), expected);
      const [outage] = (await shop.list()).outages;
      assert.ok(Math.abs(millisOf(outage?.since) - startMs) < 1500);
      shop.forget();
    }
    const { conditions } = await shop.settled(shop.tracker.conditions({}));
    assert.ok(conditions.some(({ state }) => state === 'changing'));
    assert.ok(conditions.every(({ causes }) => causes.length === 0));
    await shop.pass(180_000);
    assert.deepEqual(await shop.summary(), []);
  });
}

test('[PRB110] a service that is scaled to 0, or started again, is not listed', async () => {
  const shop = await Shop.start();
  for (const replicas of [0n, 1n]) {
    await shop.deploy('shop_db', { replicas });
    await shop.pass(40_000);
    assert.deepEqual(await shop.summary(), []);
    shop.forget();
    assert.deepEqual(await shop.summary(), []);
  }
});

test('[PRB110] a service that no address needs, or that has done its work, is not listed', async () => {
  const shop = await Shop.start();
  const task = { restart: { condition: RestartPolicyRestartCondition.ON_FAILURE } };
  void shop.apply('done 5000', { ...specOf('shop_setup'), task }, 'shop_setup');
  await shop.deploy('shop_web', { ...WEB, needs: 'shop_setup' });
  await shop.pass(120_000);
  await shop.deploy('shop_db', {}, 'late 60001');
  await shop.pass(40_000);
  assert.deepEqual(await shop.summary(), []);
});

test('[PRB110] one ready replica is enough', async () => {
  const shop = await Shop.start();
  await shop.deploy('shop_web', { ...WEB, replicas: 2n });
  await shop.pass(120_000);
  for (let round = 0; round < 2; round += 1) {
    shop.endTask(shop.taskOf('shop_web').id, TaskState.SHUTDOWN);
    await shop.pass(40_000);
    assert.deepEqual(await shop.summary(), []);
    await shop.pass(40_000);
  }
});

test('[PRB111] the outage of a dead node names it, and the volume that can fail over', async () => {
  const shop = await Shop.start();
  const { nodeId } = shop.taskOf('shop_db');
  const capturedAt = { seconds: 1, nanos: 0 };
  await shop.volume({ standbys: [{ place: { nodeId: 'n3' }, directory: 'copy', capturedAt }] });
  shop.setNode(nodeId, DOWN, ACTIVE);
  await shop.pass(2000);
  const [outage = assert.fail()] = (await shop.list('shop')).outages;
  assert.equal(
    sentenceText(outage.cause, () => 'TIME'),
    `${nodeId} does not answer`,
  );
  assert.deepEqual([outage.failoverVolumes, outage.operation], [['shop_data'], '']);
  assert.deepEqual(outage.addresses[0]?.needs, ['shop_db']);
});

test('[PRB111] a site that only its dead node may run returns with that node', async () => {
  const shop = await Shop.start();
  const { nodeId } = shop.taskOf('shop_db');
  await shop.write((tx) => {
    const { spec, ...service } = tx.services.get('shop_db') ?? assert.fail();
    const placement = Placement.create({ constraints: [`node.id==${nodeId}`] });
    tx.services.update({ ...service, spec: { ...spec, task: { ...spec.task, placement } } });
  });
  shop.roomPerNode = 0;
  shop.setNode(nodeId, DOWN, ACTIVE);
  await shop.pass(2000);
  const [{ next } = assert.fail()] = (await shop.list()).outages;
  assert.deepEqual(
    next.map(({ parts }) => sentenceText(parts, String)),
    [
      'it does not recover by itself: no other active node meets the constraints of shop_db',
      `to bring it back without losing data, start or restart ${nodeId}`,
    ],
  );
});

test('[PRB111] the time of a failover stays when its dead node is written again', async () => {
  const shop = await Shop.start();
  const { nodeId } = shop.taskOf('shop_db');
  await shop.volume({
    standbys: [{ place: { nodeId: 'n3' }, directory: 'copy', capturedAt: timestampOf(1000) }],
    lease: { homeId: nodeId, armed: true, after: durationOf(300_000) },
  });
  const next = async () =>
    (await shop.list()).outages.flatMap((each) =>
      each.next.map(({ parts }) => sentenceText(parts, String)),
    );
  shop.setNode(nodeId, DOWN, ACTIVE);
  await shop.pass(2000);
  const first = await next();
  assert.match(first.join(), /recovers by itself at about/);
  await shop.pass(20_000);
  await shop.write((tx) => {
    const node = tx.nodes.get(nodeId) ?? assert.fail();
    tx.nodes.update({ ...node, status: { ...node.status, message: 'heartbeat failure' } });
  });
  assert.deepEqual(await next(), first);
});

test("[ANON17] an outage has an anonymous volume's service and path, and its command has the name", async () => {
  const shop = await Shop.start();
  const name = 'a'.repeat(64);
  const kept = AnonymousRecord.create({ serviceId: 'shop_db', target: '/cache', volume: name });
  await shop.write((tx) => void anonymousRecords.create(tx, 'kept', kept));
  const copy = { place: { nodeId: 'n3' }, directory: 'copy', capturedAt: timestampOf(1000) };
  await shop.volume({ name, standbys: [copy] });
  shop.setNode(shop.taskOf('shop_db').nodeId, DOWN, ACTIVE);
  await shop.pass(2000);
  const [{ next, failoverVolumes } = assert.fail()] = (await shop.list()).outages;
  assert.match(
    next.map(({ parts }) => sentenceText(parts, String)).join(),
    / off for volume shop_db:\/cache,.* "skein volume failover a{64}"$/,
  );
  assert.deepEqual(failoverVolumes, [name]);
});

test('[PRB151] a site whose volume stays on a drained node returns with that node', async () => {
  const shop = await Shop.start();
  const { nodeId } = shop.taskOf('shop_db');
  await shop.volume({});
  shop.roomPerNode = 0;
  shop.setNode(nodeId, READY, DRAIN);
  await shop.pass(30_000);
  const [{ cause, next } = assert.fail()] = (await shop.list()).outages;
  assert.deepEqual(
    [cause, ...next.map(({ parts }) => parts)].map((parts) => sentenceText(parts, String)),
    [
      `${nodeId} is drained and has volume shop_data`,
      'it does not recover by itself',
      `to bring it back without losing data, run "skein node update --availability active ${nodeId}"`,
    ],
  );
});

test('[PRB113] an outage recovers by itself only if each of its parts does', async () => {
  const shop = await Shop.start();
  const { nodeId } = shop.taskOf('shop_db');
  await shop.deploy('shop_admin', { route: true });
  await shop.pass(120_000);
  await shop.volume({});
  shop.setNode(nodeId, DOWN, ACTIVE);
  await shop.deploy('shop_admin', { route: true }, 'late 60001');
  await shop.pass(30_000);
  const [{ parts, recovers } = assert.fail()] = (await shop.list()).outages;
  assert.deepEqual([parts.map((part) => part.recovers), recovers], [[false, true], false]);
});

test('[PRB113] a site that waits for a drained worker waits for its patch', async () => {
  const shop = await Shop.start();
  const { nodeId } = shop.taskOf('shop_db');
  await shop.volume({});
  shop.roomPerNode = 0;
  await shop.write((tx) => {
    const { spec, ...node } = tx.nodes.get(nodeId) ?? assert.fail();
    const annotations = { ...spec.annotations, labels: { [LABELS.patching.key]: 'now' } };
    tx.nodes.update({ ...node, spec: { ...spec, annotations } });
  });
  for (const state of [READY, DOWN]) {
    shop.setNode(nodeId, state, DRAIN);
    await shop.pass(30_000);
    const [{ parts, recovers, next } = assert.fail()] = (await shop.list()).outages;
    assert.deepEqual([parts.length, recovers], [1, true]);
    assert.match(sentenceText(next[1]?.parts ?? [], String), /^you need only wait; if the patch /);
  }
});

test("[PRB112] expendable stacks are last, and no outage has another stack's reasons", async () => {
  const shop = await Shop.start();
  await shop.deploy('blog_web', WEB);
  const policy = { name: stackPolicyName('blog'), coverage: { expendable: true } };
  await shop.write((tx) => void volumePolicies.create(tx, 'p', VolumePolicy.create(policy)));
  await shop.pass(120_000);
  shop.rejects = () => true;
  shop.endTask(shop.taskOf('shop_db').id, TaskState.SHUTDOWN);
  await shop.pass(30_000);
  const { outages, problems } = await shop.list();
  assert.deepEqual(
    outages.map(({ name, expendable, operation }) => [name, expendable, operation]),
    [
      ['shop', false, ''],
      ['blog', true, ''],
    ],
  );
  assert.ok(!problems.some(({ code }) => code === 'not-ready'));
  const causes = (await shop.list('blog')).outages.map(({ cause }) => sentenceText(cause, String));
  assert.deepEqual(causes, ['shop_db is down']);
});

test('[PRB110] a large service that keeps serving is not read as a whole', async () => {
  const shop = await Shop.start();
  await shop.deploy('shop_web', { ...WEB, replicas: 2000n });
  await shop.pass(120_000);
  let rows = 0;
  const counted = (view: View): View => {
    const pieceOfService: View['tasks']['pieceOfService'] = (...args) => {
      const piece = view.tasks.pieceOfService(...args);
      rows += piece.rows.length;
      return piece;
    };
    const tasks = new Proxy(view.tasks, {
      get(table, key) {
        assert.notEqual(key, 'byService');
        const value: unknown = key === 'pieceOfService' ? pieceOfService : Reflect.get(table, key);
        return typeof value === 'function' ? value.bind(table) : value;
      },
    });
    return new Proxy(view, {
      get: (all, key) => (key === 'tasks' ? tasks : Reflect.get(all, key)),
    });
  };
  const context = labContext(shop);
  using tracker = new ProblemTracker(
    {
      ...context,
      store: {
        watch: (listener) => shop.store.watch(listener),
        view: (read) => shop.store.view((view) => read(counted(view))),
      },
    },
    [],
  );
  for (let round = 0; round < 3; round += 1) {
    assert.deepEqual(await shop.settled(tracker.list()), ProblemList.create());
    shop.endTask(shop.taskOf('shop_web').id, TaskState.SHUTDOWN);
  }
  assert.ok(rows > 0 && rows < 1000, `${rows} rows`);
});
