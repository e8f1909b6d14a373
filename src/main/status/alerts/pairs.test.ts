/** Generated pairs of faults: what a person reads in the messages, against which addresses answer. In virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { TEST_SEED } from '../../../../test/support/seed.ts';
import { Random } from '../../../shared/kit/random.ts';
import { withNeeds } from '../../../shared/model/depends-on.ts';
import { ROUTE_LABEL_PREFIX } from '../../../shared/model/routes/http-routes.ts';
import { STACK_LABEL } from '../../../shared/model/stack-names.ts';
import { isServing } from '../../../shared/model/tasks/task-condition.ts';
import { durationOf } from '../../../shared/model/time.ts';
import { type AlertMessage, StoredAlert } from '../../../shared/wire/gen/alerts.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { VolumeOperationKind, VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { controllersOf } from '../../orchestration/leader/leader.ts';
import { Fleet } from '../../orchestration/leader/services/testing/fleet.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { allAlerts, putAlert } from '../alert-records/stored.ts';
import { DownNodes } from '../problems/nodes/nodes.ts';
import { ServiceProblems } from '../problems/services/source.ts';
import { labContext } from '../problems/testing/context.ts';
import { ProblemTracker } from '../problems/tracker.ts';
import { type Send, TICK_MS } from './context.ts';
import { PAYLOADS } from './core/payload.ts';
import { AFTER_DEFAULT_MS, FLAP_HOLD_MAX_MS } from './core/planner.ts';
import { LeaderSender } from './senders.ts';

const MINUTE = 60_000;
const { READY, DOWN } = NodeStatusState;
const { ACTIVE, DRAIN } = NodeSpecAvailability;

/** The delay, the wait for other problems, and the time until the failure is listed. */
const DUE_MS = { failure: 75_000, operation: 180_000 } as const;
/** A task that has run for less is part of a crash loop. */
const STEADY_MS = 10_000;

type Part = { readonly address?: string; readonly needs?: readonly string[] };

/** A site keeps running without the services that it needs, until a fault of its own. */
const SERVICES: Readonly<Record<string, Part>> = {
  shop_db: {},
  shop_mail: {},
  shop_web: { address: 'shop.test', needs: ['shop_db', 'shop_mail'] },
  shop_admin: { address: 'admin.test' },
  blog_db: {},
  blog_web: { address: 'blog.test', needs: ['blog_db'] },
};
const NAMES = Object.keys(SERVICES);

const ALERTS = {
  all: {},
  outages: { only: ['outage'] },
  several: { only: ['outage', 'crashing', 'node-down'] },
  json: { type: 'json', heartbeat: durationOf(MINUTE) },
  monitor: { type: 'monitor', heartbeat: durationOf(MINUTE) },
};
const READ_BY_PEOPLE = ['all', 'outages', 'several'];

type Received = { readonly atMs: number; readonly message: AlertMessage };

/** A period in which a service did not run steadily. */
type Gap = { readonly name: string; readonly fromMs: number; toMs: number; readonly dueMs: number };

class Sites extends Fleet {
  readonly received = new Map<string, Received[]>();
  readonly gaps: Gap[] = [];
  readonly crashing = new Set<string>();
  /** How long a task takes to start, by service. */
  readonly slow = new Map<string, number>();
  /** The services that an operation takes down. */
  readonly operated = new Set<string>();
  #leader = new DisposableStack();

  async start(): Promise<void> {
    this.startMs = ({ serviceId }) => this.slow.get(serviceId) ?? 0;
    for (const [name, settings] of Object.entries(ALERTS)) {
      const alert = { name, after: durationOf(AFTER_DEFAULT_MS), ...settings };
      await this.write((tx) => putAlert(tx, { ...StoredAlert.create({ alert }), id: name }));
    }
    for (const name of NAMES) await this.deploy(name, 'late 0');
    await this.pass(MINUTE);
    this.elect();
    this.time.turns.every(TICK_MS, () => this.#tick());
    await this.pass(2 * MINUTE);
  }

  async deploy(name: string, image: string): Promise<void> {
    const { address, needs = [] } = SERVICES[name] ?? {};
    const own = {
      [STACK_LABEL]: name.slice(0, name.indexOf('_')),
      ...(address && { [`${ROUTE_LABEL_PREFIX}0`]: `${address}:80` }),
    };
    const labels = withNeeds(
      own,
      needs.map((other) => ({ name: other, condition: 'started' })),
    );
    const mode = { case: 'replicated', value: { replicas: 1n } } as const;
    const applied = this.apply(image, { mode, annotations: { labels } }, name);
    await this.pass(1000);
    await applied;
  }

  /** The nodes have no volumes. */
  override begin(): void {
    this.lead((leading) =>
      controllersOf(leading, undefined, this).filter(({ name }) => !name.startsWith('volume')),
    );
  }

  elect(): void {
    this.#leader.dispose();
    this.begin();
    const stack = (this.#leader = new DisposableStack());
    const context = labContext(this);
    const sources = [new ServiceProblems(context), new DownNodes(context)];
    const tracker = stack.use(new ProblemTracker(context, sources));
    const { store, env, log } = this;
    const send: Send = async ({ alert }, message) =>
      void this.received.getOrInsert(alert.name, []).push({ atMs: env.nowMs(), message });
    const term = { store, env, log, signal: new AbortController().signal };
    const sender = stack.use(new LeaderSender(term, tracker, send));
    stack.defer(this.time.turns.every(TICK_MS, () => sender.tick(store.view(allAlerts))));
  }

  serving(name: string): { id: string; nodeId: string }[] {
    return this.store.view(({ tasks, nodes }) =>
      tasks
        .byService(name)
        .filter((row) => isServing(row, nodes.get(row.nodeId)))
        .map(({ id, nodeId }) => ({ id, nodeId })),
    );
  }

  /** Makes the next tasks of a node's services slow, and returns those services. */
  slowDown(nodeId: string, ms: number): string[] {
    const names = NAMES.filter((name) => this.serving(name).some((each) => each.nodeId === nodeId));
    for (const name of names) this.slow.set(name, ms);
    return names;
  }

  #tick(): void {
    const nowMs = this.env.nowMs();
    for (const name of NAMES) {
      const tasks = this.serving(name);
      if (this.crashing.has(name)) for (const { id } of tasks) this.endTask(id, TaskState.FAILED);
      if (tasks.length > 0) continue;
      const gap = this.gaps.findLast((each) => each.name === name);
      const dueMs = nowMs + (this.operated.has(name) ? DUE_MS.operation : DUE_MS.failure);
      if (gap !== undefined && nowMs - gap.toMs < STEADY_MS) gap.toMs = nowMs;
      else this.gaps.push({ name, fromMs: nowMs, toMs: nowMs, dueMs });
    }
  }
}

type Target = { readonly name: string; readonly nodeId: string; readonly lastsMs: number };

/** Each begins a fault that keeps a service down for about `lastsMs`. */
const FAULTS: Readonly<Record<string, (sites: Sites, target: Target) => Promise<void> | void>> = {
  crash(sites, { name, lastsMs }) {
    sites.crashing.add(name);
    sites.time.after(lastsMs, () => sites.crashing.delete(name));
  },
  death(sites, { nodeId, lastsMs }) {
    sites.slowDown(nodeId, lastsMs);
    sites.setNode(nodeId, DOWN, ACTIVE);
    sites.time.after(lastsMs, () => sites.setNode(nodeId, READY, ACTIVE));
  },
  reboot(sites, { nodeId, lastsMs }) {
    const tasks = sites.slowDown(nodeId, lastsMs).flatMap((name) => sites.serving(name));
    for (const { id } of tasks) sites.endTask(id, TaskState.FAILED);
  },
  drain(sites, { nodeId, lastsMs }) {
    for (const name of sites.slowDown(nodeId, lastsMs)) sites.operated.add(name);
    sites.setNode(nodeId, READY, DRAIN);
    sites.time.after(MINUTE / 2, () => sites.setNode(nodeId, READY, ACTIVE));
  },
  async move(sites, { name, nodeId, lastsMs }) {
    const id = sites.env.newId();
    const record = VolumeRecord.create({
      name: id,
      home: { nodeId },
      users: [{ service: name }],
      operation: { kind: VolumeOperationKind.MOVE },
    });
    sites.slow.set(name, lastsMs);
    sites.operated.add(name);
    await sites.write((tx) => volumeRecords.create(tx, id, record));
    for (const task of sites.serving(name)) sites.endTask(task.id, TaskState.SHUTDOWN);
    sites.time.after(lastsMs, () => void sites.write((tx) => volumeRecords.remove(tx, id)));
  },
  deploy(sites, { name, lastsMs }) {
    sites.slow.set(name, lastsMs);
    sites.operated.add(name);
    return sites.deploy(name, `late ${sites.env.nowMs()}`);
  },
};

const pick = <T>(random: Random, choices: readonly T[]): T =>
  choices[random.below(choices.length)] ?? assert.fail();

/** Returns what it did. */
async function strike(sites: Sites, random: Random, lastsMs: number): Promise<string> {
  const running = NAMES.filter((name) => !sites.crashing.has(name)).flatMap((name) =>
    sites.serving(name).map(({ nodeId }) => ({ name, nodeId, lastsMs })),
  );
  const target = pick(random, running);
  const [kind, begin] = pick(random, Object.entries(FAULTS));
  const isElection = random.below(4) === 0;
  if (isElection) sites.elect();
  await begin(sites, target);
  sites.time.after(20_000, () => {
    sites.slow.clear();
    sites.operated.clear();
  });
  const election = isElection ? ', after an election' : '';
  return `${kind} of ${target.name} on ${target.nodeId} for ${lastsMs / 1000} s${election}`;
}

const textOf = (message: AlertMessage): string =>
  PAYLOADS.ntfy(message, { alert: 'team', clusterId: 'cluster', manager: 'n1' }).body;

/** The addresses in the headlines of a message. */
function claimsOf(message: AlertMessage) {
  const clauses = textOf(message).matchAll(/(?:^|, and )(\w+\.test.*?) (STILL )?DOWN /gm);
  return [...clauses].flatMap(([, subject = '', still]) =>
    (subject.match(/\w+\.test/g) ?? []).map((address) => ({
      address,
      isNew: still === undefined,
      isDown: !subject.includes(', which '),
    })),
  );
}

function assertTrue({ gaps }: Sites, received: readonly Received[]): void {
  for (const { atMs, message } of received) {
    for (const { address } of claimsOf(message).filter(({ isDown }) => isDown)) {
      const fails = ({ name, fromMs, toMs }: Gap): boolean =>
        SERVICES[name]?.address === address && fromMs <= atMs && atMs <= toMs + STEADY_MS;
      assert.ok(gaps.some(fails), `${address} answers, but is called down:\n${textOf(message)}`);
    }
  }
}

/** Returns the number of failures that needed a message. */
function assertComplete({ gaps }: Sites, received: readonly Received[]): number {
  const lasting = gaps.filter(({ toMs, dueMs }) => toMs > dueMs);
  for (const gap of lasting) {
    // A failure that returns soon continues the earlier one, unless a message has said that it was over.
    const earlier = gaps.find(
      ({ name, toMs }) => name === gap.name && gap.fromMs - toMs < FLAP_HOLD_MAX_MS + MINUTE,
    );
    const sent = received.filter(
      ({ atMs }) => atMs >= (earlier ?? gap).fromMs && atMs <= gap.dueMs,
    );
    const stack = gap.name.slice(0, gap.name.indexOf('_'));
    const over = sent.findLastIndex(({ message }) =>
      message.resolved.some(({ key }) => key === `outage/stack/${stack}`),
    );
    const claims = sent.slice(over + 1).flatMap(({ message }) => claimsOf(message));
    for (const [name, { address, needs = [] }] of Object.entries(SERVICES)) {
      if (address === undefined || (name !== gap.name && !needs.includes(gap.name))) continue;
      const isTold = claims.some(
        (claim) => claim.isNew && claim.address === address && (claim.isDown || name !== gap.name),
      );
      assert.ok(isTold, `${gap.name} is down, and no message says so of ${address}`);
    }
  }
  return lasting.length;
}

function assertQuiet({ gaps }: Sites, received: readonly Received[]): void {
  const outages = received
    .flatMap(({ message }) => message.firing)
    .filter(({ code }) => code === 'outage');
  assert.ok(outages.length <= gaps.length, 'an outage is sent without a new failure');
  for (const { atMs, message } of received.filter((each) =>
    claimsOf(each.message).some(({ isNew }) => isNew),
  )) {
    const isDue = ({ fromMs, toMs, dueMs }: Gap): boolean =>
      atMs <= toMs + STEADY_MS &&
      (dueMs - fromMs === DUE_MS.failure ||
        (toMs - fromMs >= AFTER_DEFAULT_MS && atMs - fromMs >= AFTER_DEFAULT_MS));
    assert.ok(gaps.some(isDue), `a short operation is sent:\n${textOf(message)}`);
  }
  const open = new Set<string>();
  for (const { message } of received) {
    for (const { key } of message.resolved) assert.ok(open.delete(key), `${key} was not open`);
    for (const { key } of message.firing) open.add(key);
  }
  assert.deepEqual([...open], [], 'a recovery is missing');
}

function assertMonitored({ received }: Sites): void {
  const [json = [], monitor = []] = [received.get('json'), received.get('monitor')];
  assert.deepEqual(
    monitor.map(({ atMs, message }) => [atMs, message.type]),
    json
      .filter(({ message }) => message.type === 'heartbeat')
      .map(({ atMs }) => [atMs, 'heartbeat']),
  );
}

async function runPair(seed: bigint): Promise<number> {
  const random = new Random(seed);
  const sites = new Sites(seed);
  await sites.start();
  const apartMs = pick(random, [1, 3, 8, 8, 20, 70]) * MINUTE + random.below(MINUTE);
  const lastsMs = pick(random, [15_000, 100_000, 5 * MINUTE, 5 * MINUTE, 5 * MINUTE]);
  // Mostly, the first fault outlasts the second.
  const story = [
    await strike(
      sites,
      random,
      pick(random, [2 * MINUTE, apartMs + 2 * MINUTE, apartMs + 8 * MINUTE, apartMs + 8 * MINUTE]),
    ),
  ];
  await sites.pass(apartMs);
  story.push(`${apartMs / 1000} s later, ${await strike(sites, random, lastsMs)}`);
  await sites.pass(20 * MINUTE);
  let [alert, failures] = ['monitor', 0];
  try {
    assertMonitored(sites);
    for (alert of READ_BY_PEOPLE) {
      const received = sites.received.get(alert) ?? [];
      failures = assertComplete(sites, received);
      assertTrue(sites, received);
      assertQuiet(sites, received);
    }
  } catch (error) {
    const texts = (sites.received.get(alert) ?? []).map(({ message }) => textOf(message));
    const report = [`SKEIN_SEED=${seed}, alert ${alert}`, ...story, ...texts];
    throw new Error(report.join('\n'), { cause: error });
  }
  return failures;
}

const PAIRS = RUNS_LONG ? 8n : 4n;

test('[ALR94] [ALR95] [ALR96] [ALR97] after any two faults, the messages have said what is down, and only that', async (t) => {
  let failures = 0;
  for (let seed = TEST_SEED; seed < TEST_SEED + PAIRS; seed += 1n) failures += await runPair(seed);
  t.diagnostic(`SKEIN_SEED=${TEST_SEED}: ${failures} failures needed a message`);
  assert.ok(failures > 0);
});
