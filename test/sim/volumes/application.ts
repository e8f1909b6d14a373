/** What a user does to an application whose services share data of any kind, in the random simulation. */
import assert from 'node:assert/strict';
import { Calls } from '../../../src/main/orchestration/dispatcher/testing/calls.ts';
import { silentLog } from '../../../src/main/log.ts';
import { consequencesService } from '../../../src/main/workloads/volumes/consequences.ts';
import { NO_REPORTS } from '../../../src/main/workloads/volumes/moves/job-board.ts';
import { NodeVolumes } from '../../../src/main/workloads/volumes/node-volumes.ts';
import {
  type Mount,
  MountType,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
} from '../../../src/shared/wire/gen/types.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import type { Choices } from '../leader/choices.ts';
import { type Options, specOf, type VolumeCluster } from './cluster.ts';
import type { Container, SimulatedEngine } from './engine.ts';
import { isOnNode, type Kind, KINDS, SharedData } from './shared-data.ts';
import { splitProblems } from './status.ts';

const STACK = { 'com.docker.stack.namespace': 'shop' };

/** A role keeps its data when its service is renamed. `indexer` connects the data of the others. */
const ROLES = [
  { role: 'web', data: ['files'], sizes: [1, 1, 0, 2, 3] },
  { role: 'worker', data: ['files'], sizes: [0, 1, 1] },
  { role: 'search', data: ['index'], sizes: [1] },
  { role: 'indexer', data: ['files', 'index'], sizes: [1] },
] as const;
type Role = (typeof ROLES)[number];

function mountOf(data: string, kind: Kind): Init<Mount> {
  const target = `/${data}`;
  const device = `/srv/${data}`;
  const volume = (options: Readonly<Record<string, string>>): Init<Mount> => ({
    type: MountType.VOLUME,
    source: data,
    target,
    volumeOptions: { labels: STACK, driverConfig: { options } },
  });
  return {
    named: volume({}),
    bind: { type: MountType.BIND, source: device, target },
    'o: bind': volume({ type: 'none', o: 'bind', device }),
    anonymous: { type: MountType.VOLUME, target },
    nfs: volume({ type: 'nfs', o: 'addr=192.0.2.1', device: `:${device}` }),
  }[kind];
}

export class Application {
  /** Whether a node is sometimes cut off before it can report a start. */
  losesReports = true;
  readonly #checks: SharedData;
  readonly #cluster: VolumeCluster;
  readonly #random: Choices;
  readonly #kinds: Readonly<Record<'files' | 'index', Kind>>;
  readonly #isLabelled: boolean;
  readonly #labels: Readonly<Record<string, string>>;
  readonly #renames = new Map<Role, number>();
  readonly #images = new Map<Role, string>();

  constructor(cluster: VolumeCluster, random: Choices, count: (what: string) => void) {
    this.#cluster = cluster;
    this.#random = random;
    const draw = (): Kind => random.pick(['named', ...KINDS]);
    this.#kinds = { files: draw(), index: draw() };
    this.#isLabelled = random.chance(60);
    // A deploy names the group if the connecting service is in the file from the start.
    const isGroup =
      this.#isLabelled && Object.values(this.#kinds).every(isOnNode) && random.chance(50);
    this.#labels = {
      ...STACK,
      ...(this.#isLabelled && { 'com.skein.data': 'shared' }),
      ...(isGroup && { 'com.skein.data-group': 'web' }),
    };
    cluster.world.note(`data: ${JSON.stringify([this.#kinds, this.#labels])}`);
    for (const engine of cluster.engines) engine.isSkein = true;
    this.#checks = new SharedData(cluster, this.#kinds, this.#isLabelled, count);
  }

  onStart(engine: SimulatedEngine, container: Container): void {
    this.#checks.check(engine, container);
    if (this.losesReports && this.#random.chance(4)) engine.isCutOff = true;
  }

  events(): Readonly<Record<string, () => Promise<void>>> {
    const random = this.#random;
    const role = random.pick([ROLES[0], ...ROLES]);
    const replicas = random.pick<number>(role.sizes);
    const image = random.pick(['a', 'b', 'c', 'missing']);
    const update = random.chance(10) ? { order: UpdateConfigUpdateOrder.START_FIRST } : undefined;
    const replace = async (renames: number): Promise<void> => {
      await this.#cluster.remove(this.#nameOf(role));
      this.#renames.set(role, (this.#renames.get(role) ?? 0) + renames);
      await this.#deploy(role, { replicas });
    };
    return {
      'a service is updated': () => this.#deploy(role, { replicas, image, update }),
      'a service is scaled': () => this.#deploy(role, { replicas }),
      'a service is created again': () => replace(0),
      'a service is renamed': () => replace(1),
    };
  }

  #nameOf(role: Role): string {
    return `${role.role}-${this.#renames.get(role) ?? 0}`;
  }

  /** Asks for the consequences first, as every client does. */
  async #deploy(role: Role, change: Options): Promise<void> {
    const cluster = this.#cluster;
    const name = this.#nameOf(role);
    const options = {
      image: this.#images.get(role) ?? 'a',
      mounts: role.data.map((data) => mountOf(data, this.#kinds[data])),
      serviceLabels: this.#labels,
      ...change,
    };
    this.#images.set(role, options.image);
    const spec = specOf(name, options);
    const { store } = cluster.stage.leader();
    const nodes = new NodeVolumes(store, cluster.world.env(cluster.stage.nowMs), silentLog);
    const service = consequencesService({ store, nodes, reports: NO_REPORTS });
    const { consequences } = await cluster.during(
      new Calls('Consequences', [service]).ask('operator', 'ListConsequences', { specs: [spec] }),
    );
    this.#checks.noteWarnings(spec, consequences);
    await cluster.deploy(name, options);
  }

  /** Without faults every service runs, unless its data is on two nodes and cannot move. Split data is a problem. */
  async checkRest(canMove: boolean): Promise<void> {
    const cluster = this.#cluster;
    const update = { parallelism: 0, failureAction: UpdateConfigFailureAction.CONTINUE };
    for (const role of ROLES)
      await this.#deploy(role, { replicas: Math.max(...role.sizes), image: 'last', update });
    await cluster.world.pass(400_000);
    const problems = (await splitProblems(cluster)).map(({ name }) => name);
    const canGather = canMove && this.#isLabelled && Object.values(this.#kinds).includes('named');
    for (const role of ROLES) {
      const name = this.#nameOf(role);
      const reason = cluster.wanted(name)[0]?.status.err ?? '';
      if (!canGather && reason.includes('files') && reason.includes('index')) continue;
      assert.equal(
        cluster.runsOn(name).length,
        Math.max(...role.sizes),
        `containers of ${name}: ${reason}`,
      );
      const isSplit = isOnNode(this.#kinds.files) && new Set(cluster.runsOn(name)).size > 1;
      const isListed = problems.includes(name) || problems.includes('files');
      assert.ok(!isSplit || isListed, `the data of ${name} is split, and no problem says so`);
    }
  }
}
