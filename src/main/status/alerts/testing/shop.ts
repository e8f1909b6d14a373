/** A stack with an alert: the store, the real sources, tracker and planner, in virtual time. */
import { withNeeds } from '../../../../shared/model/depends-on.ts';
import { ROUTE_LABEL_PREFIX } from '../../../../shared/model/routes/http-routes.ts';
import { durationOf, timestampOf } from '../../../../shared/model/time.ts';
import { STACK_LABEL } from '../../../../shared/model/stack-names.ts';
import { type AlertMessage, StoredAlert } from '../../../../shared/wire/gen/alerts.ts';
import type { Problem } from '../../../../shared/wire/gen/problems.ts';
import { StoredRelease } from '../../../../shared/wire/gen/releases.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeRole,
  NodeStatusState,
  TaskState,
  UpdateConfigFailureAction,
} from '../../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
  VolumeSettings,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { controllersOf } from '../../../orchestration/leader/leader.ts';
import { Fleet } from '../../../orchestration/leader/services/testing/fleet.ts';
import { RELEASE, releaseKey } from '../../../workloads/releases/stored.ts';
import { updatePolicy, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { VolumeProblems } from '../../problems/data/volumes.ts';
import { DownNodes } from '../../problems/nodes/nodes.ts';
import { failedReleases } from '../../problems/releases.ts';
import { ServiceProblems } from '../../problems/services/source.ts';
import type { Found } from '../../problems/source.ts';
import { labContext } from '../../problems/testing/context.ts';
import { ProblemTracker } from '../../problems/tracker.ts';
import { type Send, TICK_MS } from '../context.ts';
import { AFTER_DEFAULT_MS } from '../core/planner.ts';
import { LeaderSender } from '../senders.ts';
import { allAlerts, putAlert } from '../../alert-records/stored.ts';
import { PREVIEWS } from '../../../workloads/previews/stored.ts';
import { PreviewRecord } from '../../../../shared/wire/gen/previews.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { unfinishedPatches } from '../../problems/nodes/unfinished-patches.ts';

export const MINUTE = 60_000;
export const STACK = { [STACK_LABEL]: 'shop' };
export const ROUTE = { [`${ROUTE_LABEL_PREFIX}0`]: 'shop.example.com:80' };
export const ONE = { case: 'replicated', value: { replicas: 1n } } as const;
export const ORIGIN = { alert: 'team', clusterId: 'cluster', manager: 'n2' };

export const API: Init<ServiceSpec> = {
  mode: ONE,
  update: { failureAction: UpdateConfigFailureAction.ROLLBACK },
  annotations: {
    labels: withNeeds({ ...STACK, ...ROUTE }, [{ name: 'db', condition: 'started' }]),
  },
};

const databaseOn = (nodeId: string): Init<ServiceSpec> => ({
  mode: { case: 'global', value: {} },
  task: { placement: { constraints: [`node.id==${nodeId}`] } },
  annotations: { labels: STACK },
});

/** The database can only run on n1, and its volume has a standby on n3. The API has the route, and runs on n2. */
export class Shop extends Fleet {
  readonly received: AlertMessage[] = [];
  isApiBroken = false;
  /** What a further source reports. */
  found: readonly Found[] = [];
  #leader = new DisposableStack();
  #listed: readonly Problem[] = [];

  static async start(): Promise<Shop> {
    const shop = new Shop();
    const alert = {
      name: 'team',
      after: durationOf(AFTER_DEFAULT_MS),
      heartbeat: durationOf(MINUTE),
    };
    await shop.write((tx) => putAlert(tx, { ...StoredAlert.create({ alert }), id: 'alert' }));
    await shop.deploy('db', 'postgres', databaseOn('n1'));
    await shop.deploy('api', 'v1', API);
    await shop.release({ release: { number: 1, outcome: 'succeeded', restorable: true } });
    shop.time.turns.every(TICK_MS, () => shop.isApiBroken && shop.crashApi());
    shop.elect();
    await shop.pass(5 * MINUTE);
    return shop;
  }

  get now() {
    return timestampOf(this.env.nowMs());
  }

  get messages(): AlertMessage[] {
    return this.received.filter(({ type }) => type === 'problems');
  }

  /** The messages with new problems. */
  get alerts(): string[][] {
    return this.messages
      .filter(({ firing }) => firing.length > 0)
      .map(({ firing }) => firing.map(({ code, name }) => `${code} ${name}`));
  }

  get resolved(): string[] {
    return this.messages.flatMap(({ resolved }) => resolved.map(({ code }) => code));
  }

  get codes(): string[] {
    return this.#listed.map(({ code }) => code);
  }

  /** The nodes have no volumes, so the tests store what the controllers of volumes would. */
  override begin(): void {
    this.lead((leading) =>
      controllersOf(leading, undefined, this).filter(({ name }) => !name.startsWith('volume')),
    );
  }

  loseLeader(): void {
    this.#leader.dispose();
  }

  /** The new leader knows only what is stored. */
  elect(): void {
    this.loseLeader();
    this.begin();
    const stack = (this.#leader = new DisposableStack());
    const context = labContext(this);
    const tracker = stack.use(
      new ProblemTracker(context, [
        new ServiceProblems(context),
        failedReleases(context),
        new DownNodes(context),
        new VolumeProblems(context),
        unfinishedPatches(context),
        { subject: 'the rest', hasStacks: true, read: () => ({ found: this.found }) },
      ]),
    );
    tracker.subscribe(({ problems }) => (this.#listed = problems));
    const { store, env, log } = this;
    const send: Send = async (_, message) => void this.received.push(message);
    const term = { store, env, log, signal: new AbortController().signal };
    const sender = stack.use(new LeaderSender(term, tracker, send));
    stack.defer(this.time.turns.every(TICK_MS, () => sender.tick(store.view(allAlerts))));
  }

  async deploy(name: string, image: string, spec: Init<ServiceSpec>): Promise<void> {
    const applied = this.apply(image, spec, name);
    await this.pass(1000);
    await applied;
  }

  release({ release, ...fields }: Init<StoredRelease>): Promise<void> {
    const stored = StoredRelease.create({
      ...fields,
      release: { stack: 'shop', time: this.now, ...release },
    });
    const id = `release${stored.release.number}`;
    return this.write((tx) => RELEASE.write(tx, id, stored, releaseKey(stored.release)));
  }

  crashApi(): void {
    this.crash('api');
  }

  crash(name: string): void {
    const rows = this.store.view((view) =>
      view.tasks.byService(name).map(({ id, state }) => ({ id, state })),
    );
    for (const { id, state } of rows)
      if (state === TaskState.RUNNING) this.endTask(id, TaskState.FAILED);
  }

  setState(nodeId: string, state: NodeStatusState): void {
    this.setNode(nodeId, state, NodeSpecAvailability.ACTIVE);
  }

  changeNode(id: string, change: (node: Node) => Partial<Node>): Promise<void> {
    return this.write((tx) => {
      const node = tx.nodes.get(id);
      if (node !== undefined) tx.nodes.update({ ...node, ...change(node) });
    });
  }

  /** Marks a node as down, as the leader does. */
  silence(id: string, message: string = NODE_MESSAGE.lost): Promise<void> {
    const state = NodeStatusState.DOWN;
    return this.changeNode(id, ({ status }) => ({ status: { ...status, state, message } }));
  }

  /** Drains a manager and renews its mark, as `cluster patch` does. Returns a function that stops the command. */
  async patch(id: string): Promise<() => void> {
    const mark = () =>
      this.changeNode(id, ({ spec }) => {
        const labels = { [LABELS.patching.key]: String(this.env.nowMs()) };
        const annotations = { ...spec.annotations, labels };
        const availability = NodeSpecAvailability.DRAIN;
        return { role: NodeRole.MANAGER, spec: { ...spec, annotations, availability } };
      });
    await mark();
    return this.time.turns.every(20_000, () => void mark());
  }

  /** Gives the volume to n3, where the database starts after a time. */
  async failOver(dataAt: Shop['now'], startMs: number): Promise<void> {
    const [from, to] = ['n1', 'n3'].map((nodeId) => ({ nodeId, hostname: this.hostname(nodeId) }));
    await this.volume({ home: to, standbys: [], failedOver: { from, to, at: this.now, dataAt } });
    await this.pass(startMs);
    await this.deploy('db', 'postgres', databaseOn('n3'));
    this.isApiBroken = false;
  }

  hostname(id: string): string {
    return this.store.view(({ nodes }) => nodes.get(id)?.description?.hostname ?? '');
  }

  volume(fields: Init<VolumeRecord> = {}): Promise<void> {
    const record = VolumeRecord.create({
      name: 'shop_data',
      source: 'shop_data',
      mode: VolumeMode.FOLLOW,
      state: VolumeRecordState.BOUND,
      home: { nodeId: 'n1', hostname: 'n1' },
      since: this.now,
      users: [{ service: 'db' }],
      standbys: [
        { place: { nodeId: 'n3', hostname: 'n3' }, directory: 'copy', capturedAt: this.now },
      ],
      ...fields,
    });
    return this.write((tx) => {
      if (volumeRecords.get(tx, 'v') === undefined) volumeRecords.create(tx, 'v', record);
      else volumeRecords.update(tx, 'v', record);
    });
  }

  makePreview(stack: string): Promise<void> {
    return this.write((tx) => PREVIEWS.create(tx, stack, PreviewRecord.create({ stack })));
  }

  settings(init: Init<VolumeSettings>): Promise<void> {
    const settings = VolumeSettings.create(init);
    return this.write((tx) => updatePolicy(tx, 'shop_data', { settings }, this.env.newId));
  }
}
