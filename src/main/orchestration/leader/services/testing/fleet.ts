/**
 * Simulated nodes for tests of the leader: they place what is pending and do what tasks are told, each step a
 * moment after the commit that asks for it. How a task fares is said by its image.
 */
import { timestampOf } from '../../../../../shared/model/time.ts';
import { Cluster, Node, Service } from '../../../../../shared/wire/gen/objects.ts';
import type { NodeSpecAvailability, ServiceSpec } from '../../../../../shared/wire/gen/specs.ts';
import { NodeSpecAvailability as Availability } from '../../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../../shared/wire/runtime.ts';
import type { Transaction } from '../../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../../cluster/store/view.ts';
import { isGlobal } from '../core/rules.ts';
import { slotOf } from '../core/survey.ts';
import type { InspectPorts } from '../predecessors.ts';
import type { Puller } from '../slot-pulls.ts';
import { controllersOf } from '../../leader.ts';
import { LeaderLab } from '../../testing/lab.ts';

/**
 * What tasks of an image do: `reject` can't be prepared, `crash MS` and `done MS` end after so long, `late MS` is
 * healthy after so long; that one and any other runs until it is told to stop.
 */
const behaviourOf = (image: string): { readonly kind: string; readonly afterMs: number } => {
  const [kind = '', afterMs] = image.split(' ');
  return { kind, afterMs: Number(afterMs ?? 0) };
};

/** The longest that a node, or whoever places tasks, takes for a step. */
const STEP_MS = 40;

export class Fleet extends LeaderLab {
  /** Tasks of any service that a node takes. */
  roomPerNode = Infinity;
  /** Nodes that take none. */
  readonly fullNodes = new Set<string>();
  /** Which tasks can't be prepared, beside those whose image says so. */
  rejects: (row: TaskRow) => boolean = () => false;
  /** How long a task of a `late` image takes to become healthy. */
  startMs = (row: TaskRow): number => behaviourOf(imageOf(row)).afterMs;
  /** Whether tasks get beyond their pull. Call `wake` after setting it. */
  prepares = true;
  /** For the next leader. */
  puller: Puller | undefined;
  inspectPorts: InspectPorts | undefined;
  /** Whether tasks stop when they are told to. */
  stops = true;
  /** Tasks that were made. */
  created = 0;
  readonly #waiting = new Set<string>();

  constructor(seed = 1n, nodes = 3) {
    super(seed);
    this.store.watch(({ changes }) => {
      for (const change of changes) {
        if (change.kind === 'task' && change.action !== 'remove') this.#plan(change.object.id);
        if (change.kind === 'task' && change.action === 'create') this.created += 1;
        // Who has waited for a node longest comes first to the room of one that ends.
        if (change.kind === 'task' && change.object.desiredState >= TaskState.SHUTDOWN) {
          for (const id of this.#waiting) this.time.after(0, () => this.#step(id));
        }
        if (change.kind === 'node')
          for (const id of this.#tasksOf(change.object.id)) this.#plan(id);
      }
    });
    // A cluster's log has more than what these tests write.
    this.raft.receive(undefined);
    const spec = { orchestration: { taskHistoryRetentionLimit: 5 } };
    void this.store.update((tx) => tx.clusters.create(Cluster.create({ id: 'cluster', spec })));
    for (let i = 1; i <= nodes; i += 1) this.addNode(`n${i}`);
    this.begin();
  }

  /** A manager begins to lead with all that a leader runs. */
  begin(): void {
    this.lead((leading) => controllersOf(leading, undefined, this));
  }

  wake(): void {
    for (const id of this.wanted) this.#plan(id);
  }

  addNode(id: string): void {
    const ready = { status: { state: NodeStatusState.READY }, description: { hostname: id } };
    void this.#write((tx) => tx.nodes.create(Node.create({ id, ...ready })));
  }

  setNode(id: string, state: NodeStatusState, availability: NodeSpecAvailability): void {
    void this.#write((tx) => {
      const node = tx.nodes.get(id);
      if (node === undefined) return;
      const spec =
        node.spec.availability === availability ? node.spec : { ...node.spec, availability };
      tx.nodes.update({ ...node, status: { ...node.status, state }, spec });
    });
  }

  /** Creates the service, or updates it as the control service does. */
  async apply(image: string, spec: Init<ServiceSpec>, name = 'web'): Promise<void> {
    const runtime = { case: 'container', value: { image } } as const;
    const annotations = { name, ...spec.annotations };
    const service = Service.create({
      id: name,
      specVersion: {},
      spec: { ...spec, annotations, task: { runtime, ...spec.task } },
    });
    const isJob = spec.mode?.case === 'replicatedJob' || spec.mode?.case === 'globalJob';
    await this.#write((tx) => {
      const stored = tx.services.get(name);
      const index = stored?.jobStatus === undefined ? 0 : stored.jobStatus.jobIteration.index + 1;
      const jobStatus = isJob ? { jobIteration: { index }, lastExecution: undefined } : undefined;
      if (stored === undefined) tx.services.create({ ...service, jobStatus });
      else {
        tx.services.update({
          ...stored,
          jobStatus,
          spec: service.spec,
          specVersion: stored.meta.version,
          previousSpec: stored.spec,
          previousSpecVersion: stored.specVersion,
          updateStatus: undefined,
        });
      }
    });
  }

  get service(): Service | undefined {
    return this.store.head((view) => view.services.get('web'));
  }

  /** Tasks that run and are to, on nodes that are there; those of one image if one is named. */
  running(image?: string): number {
    return this.store.head(
      (view) =>
        view.tasks
          .byService('web')
          .filter((row) => row.state === TaskState.RUNNING && row.desiredState < TaskState.SHUTDOWN)
          .filter((row) => isUp(view.nodes.get(row.nodeId)))
          .filter((row) => image === undefined || imageOf(row) === image).length,
    );
  }

  /** Slots in which this run of the job has come to its end. */
  get completed(): number {
    const service = this.service;
    const iteration = service?.jobStatus?.jobIteration.index ?? 0;
    const rules = { isGlobal: service !== undefined && isGlobal(service) };
    return this.store.head((view) => {
      const ended = view.tasks
        .byService('web')
        .filter((row) => row.state === TaskState.COMPLETE && row.jobIteration === iteration);
      return new Set(ended.map((row) => slotOf(row, rules))).size;
    });
  }

  /** The tasks that are to run. */
  get wanted(): readonly string[] {
    return this.store.head((view) =>
      view.tasks
        .byService('web')
        .filter((row) => row.desiredState < TaskState.SHUTDOWN)
        .map((row) => row.id),
    );
  }

  removeTask(id: string): void {
    void this.#write((tx) => {
      if (tx.tasks.get(id) !== undefined) tx.tasks.remove(id);
    });
  }

  /** A task ends by itself. @param atMs when that was, if its node tells it late */
  endTask(id: string, state: TaskState, atMs?: number): void {
    this.#report(id, (row) => (row.state <= TaskState.RUNNING ? state : undefined), atMs);
  }

  print(): string {
    const lines = this.store.head((view) =>
      view.tasks
        .byService('web')
        .toSorted((a, b) => a.slot - b.slot || a.createdAtMs - b.createdAtMs)
        .map(
          (row) =>
            `${row.slot}@${row.nodeId} v${row.specVersion} ${imageOf(row)} ${row.state} of ` +
            `${row.desiredState} made ${row.createdAtMs % 1e7} heard ${row.appliedAtMs % 1e7}`,
        ),
    );
    const { state, message } = this.service?.updateStatus ?? {};
    return [`${this.env.nowMs() % 1e7} update ${state} ${message}`, ...lines].join('\n');
  }

  /** What a leader that is just being deposed does not take is lost. */
  async #write(fn: (tx: Transaction) => void): Promise<void> {
    await this.store.update(fn).catch(() => undefined);
  }

  #tasksOf(nodeId: string): readonly string[] {
    const ofNode = this.store.head((view) => view.tasks.byNode(nodeId).map((row) => row.id));
    return [...ofNode, ...this.#waiting];
  }

  #plan(id: string): void {
    this.time.after(this.random.unit() * STEP_MS, () => this.#step(id));
  }

  /** Does the next thing about a task, if there is one to do. */
  #step(id: string): void {
    const row = this.store.head((view) => view.tasks.get(id));
    if (row === undefined || row.state > TaskState.RUNNING) return;
    if (row.state < TaskState.ASSIGNED) this.#place(id);
    else this.#report(id, (now) => this.#nextState(now));
  }

  #place(id: string): void {
    void this.#write((tx) => {
      this.#waiting.delete(id);
      const row = tx.tasks.get(id);
      if (row === undefined || row.state >= TaskState.ASSIGNED) return;
      const isWanted = row.desiredState < TaskState.SHUTDOWN;
      const nodeId = isWanted ? this.#nodeFor(tx, row) : row.nodeId;
      if (nodeId === undefined) {
        this.#waiting.add(id);
        if (row.err === '')
          tx.tasks.patch(id, { state: TaskState.PENDING, err: 'no suitable node' });
      } else {
        const state = isWanted ? TaskState.ASSIGNED : TaskState.SHUTDOWN;
        tx.tasks.patch(id, { nodeId, status: { ...row.status(), state, err: '' } });
      }
    });
  }

  #nodeFor(view: View, row: TaskRow): string | undefined {
    const load = (nodeId: string): number =>
      view.tasks.byNode(nodeId).filter((other) => {
        const runs = other.state >= TaskState.ASSIGNED && other.state <= TaskState.RUNNING;
        return runs && other.desiredState < TaskState.SHUTDOWN;
      }).length;
    return Array.from(view.nodes.all())
      .filter((node) => isUp(node) && node.spec.availability === Availability.ACTIVE)
      .filter(({ id }) => row.nodeId === '' || row.nodeId === id)
      .filter(({ id }) => load(id) < this.roomPerNode && !this.fullNodes.has(id))
      .toSorted((a, b) => load(a.id) - load(b.id))
      .at(0)?.id;
  }

  /** A node reports a state, if it is up. */
  #report(id: string, stateOf: (row: TaskRow) => TaskState | undefined, atMs?: number): void {
    void this.#write((tx) => {
      const row = tx.tasks.get(id);
      const state = row === undefined ? undefined : stateOf(row);
      if (row === undefined || state === undefined || !isUp(tx.nodes.get(row.nodeId))) return;
      const now = timestampOf(this.env.nowMs());
      const timestamp = atMs === undefined ? now : timestampOf(atMs);
      tx.tasks.patch(id, {
        status: { ...row.status(), state, err: '', timestamp, appliedAt: now },
      });
      if (state === TaskState.RUNNING) this.#runToEnd(id, imageOf(row));
      if (state === TaskState.STARTING) this.#becomeHealthy(id, this.startMs(row));
    });
  }

  #nextState(row: TaskRow): TaskState | undefined {
    if (row.state > TaskState.RUNNING) return undefined;
    if (row.desiredState >= TaskState.SHUTDOWN) return this.stops ? TaskState.SHUTDOWN : undefined;
    const isBad = behaviourOf(imageOf(row)).kind === 'reject' || this.rejects(row);
    if (row.state < TaskState.READY && !this.prepares) return undefined;
    if (row.state < TaskState.READY) return isBad ? TaskState.REJECTED : TaskState.READY;
    const starts = row.state === TaskState.READY && row.desiredState !== TaskState.READY;
    if (!starts) return undefined;
    return behaviourOf(imageOf(row)).kind === 'late' ? TaskState.STARTING : TaskState.RUNNING;
  }

  #becomeHealthy(id: string, afterMs: number): void {
    this.time.after(afterMs, () => this.#report(id, healthy));
  }

  #runToEnd(id: string, image: string): void {
    const { kind, afterMs } = behaviourOf(image);
    if (kind !== 'crash' && kind !== 'done') return;
    const state = kind === 'done' ? TaskState.COMPLETE : TaskState.FAILED;
    this.time.after(afterMs, () => this.endTask(id, state));
  }
}

const healthy = ({ state }: TaskRow): TaskState | undefined =>
  state === TaskState.STARTING ? TaskState.RUNNING : undefined;

const isUp = (node: Node | undefined): boolean => node?.status.state === NodeStatusState.READY;

export function imageOf(row: TaskRow): string {
  const { runtime } = row.shared().spec;
  return runtime?.case === 'container' ? runtime.value.image : '';
}
