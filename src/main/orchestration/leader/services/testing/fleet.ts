/**
 * Simulates the scheduler and the nodes for tests of the leader. It assigns pending tasks and moves
 * tasks to their desired state, each step shortly after the commit that requests it. A task's image
 * name determines its behaviour.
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
import type { RunsContainer } from '../live-containers.ts';
import type { InspectPorts } from '../predecessors.ts';
import type { Puller } from '../slot-pulls.ts';
import { controllersOf } from '../../leader.ts';
import { LeaderLab } from '../../testing/lab.ts';

/**
 * Parses an image name into a behaviour. `reject` fails to prepare, `crash MS` fails after MS
 * milliseconds, `done MS` completes after that time, and `late MS` becomes healthy after it. Tasks
 * of `late` and all other images run until they are told to stop.
 */
const behaviourOf = (image: string): { readonly kind: string; readonly afterMs: number } => {
  const [kind = '', afterMs] = image.split(' ');
  return { kind, afterMs: Number(afterMs ?? 0) };
};

/** The maximum simulated delay of one step of a node or the scheduler. */
const STEP_MS = 40;

export class Fleet extends LeaderLab {
  /** How many tasks, of all services, fit on each node. */
  roomPerNode = Infinity;
  /** The IDs of nodes that take no tasks. */
  readonly fullNodes = new Set<string>();
  /** Selects tasks that fail to prepare, in addition to those with the image `reject`. */
  rejects: (row: TaskRow) => boolean = () => false;
  /** How long a task of a `late` image takes to become healthy. */
  startMs = (row: TaskRow): number => behaviourOf(imageOf(row)).afterMs;
  /** Whether tasks finish pulling their image. Call `wake` after setting it. */
  prepares = true;
  /** The simulated node RPCs. A change takes effect at the next call of `begin`. */
  puller: Puller | undefined;
  inspectPorts: InspectPorts | undefined;
  runsContainer: RunsContainer | undefined;
  /** Whether tasks stop when they are told to. */
  stops = true;
  /** How many tasks were created. */
  created = 0;
  readonly #waiting = new Set<string>();

  constructor(seed = 1n, nodes = 3) {
    super(seed);
    this.store.watch(({ changes }) => {
      for (const change of changes) {
        if (change.kind === 'task' && change.action !== 'remove') this.#plan(change.object.id);
        if (change.kind === 'task' && change.action === 'create') this.created += 1;
        // When a task stops, retry the pending tasks in order, so the one that has waited longest
        // gets the capacity.
        if (change.kind === 'task' && change.object.desiredState >= TaskState.SHUTDOWN) {
          for (const id of this.#waiting) this.time.after(0, () => this.#step(id));
        }
        if (change.kind === 'node')
          for (const id of this.#tasksOf(change.object.id)) this.#plan(id);
      }
    });
    // Add an empty raft entry first, as a real cluster's log has entries besides these tests'
    // writes.
    this.raft.receive(undefined);
    const spec = { orchestration: { taskHistoryRetentionLimit: 5 } };
    void this.store.update((tx) => tx.clusters.create(Cluster.create({ id: 'cluster', spec })));
    for (let i = 1; i <= nodes; i += 1) this.addNode(`n${i}`);
    this.begin();
  }

  /** Starts a new leader with all its controllers. */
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

  /**
   * Counts the tasks of `web` that are running, are meant to run, and are on a ready node. With
   * `image`, counts only that image's tasks.
   */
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

  /** How many slots have completed in the job's current run. */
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

  /** The IDs of the tasks of `web` that are meant to run. */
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

  /** Makes a task end on its own. @param atMs the time of the end, if its node reports it late */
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

  /** Writes to the store, and drops the write if the leader is just being deposed. */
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

  /** Advances a task by one step: assigns it, or reports its next state. */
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

  /** Writes a task's new state as its node would report it, if that node is up. */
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
