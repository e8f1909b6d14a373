/** Servers and a leader in virtual time, with as much behavior as `cluster patch` depends on. */
import assert from 'node:assert/strict';
import { ClientError } from '../../../../../shared/client/errors.ts';
import { clusterStatus } from '../../../../../shared/client/nodes/cluster-status.ts';
import { Code, RpcError } from '../../../../../shared/rpc/errors.ts';
import { DrainEffects, TaskFate } from '../../../../../shared/wire/gen/consequences.ts';
import { Node, Service, Task } from '../../../../../shared/wire/gen/objects.ts';
import { StatusResponse } from '../../../../../shared/wire/gen/operations.ts';
import { ServiceCondition } from '../../../../../shared/wire/gen/problems.ts';
import { NodeSpecAvailability } from '../../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecordState } from '../../../../../shared/wire/gen/volume_records.ts';
import { NamedVolume } from '../../../../../shared/wire/gen/volumes.ts';
import type { JobResult } from '../../claim.ts';
import type { Control } from '../control.ts';
import { INSTALLED } from '../host.ts';
import type { Server } from '../plan.ts';
import { progressIn, progressText } from '../progress.ts';
import type { Host } from '../run.ts';
import type { State } from '../state.ts';

const { ACTIVE, DRAIN } = NodeSpecAvailability;
const TAKES_MS = {
  start: 2000,
  move: 3000,
  setAside: 6000,
  copy: 8000,
  install: 3000,
  shutdown: 2000,
  boot: 6000,
};
const MANAGERS_MAX = 3;

export type Layout = {
  /** They are named s0, s1 and so on. The first three are managers, and s0 leads. */
  readonly servers: readonly {
    readonly isDue: boolean;
    readonly availability?: NodeSpecAvailability;
  }[];
  /** Each is the volume `data0`, `data1` and so on of a service `db0`, `db1`. By the index of a server. */
  readonly volumes: readonly { readonly home: number; readonly standby?: number | undefined }[];
};

export class FakeServer {
  readonly id: string;
  availability: NodeSpecAvailability;
  packages: readonly string[];
  hasChangedSinceBoot = false;
  isUp = true;
  reboots = 0;
  note = '';
  /** These three are in /run. */
  owner: string | undefined;
  job: JobResult | undefined = { result: '', log: [] };
  isRebootPending = false;

  constructor(id: string, { isDue, availability = ACTIVE }: Layout['servers'][number]) {
    this.id = id;
    this.availability = availability;
    this.packages = isDue ? ['libc6'] : [];
  }
}

type FakeVolume = {
  readonly name: string;
  home: FakeServer;
  standby: FakeServer | undefined;
  target?: FakeServer | undefined;
  /** Of its last move. */
  source?: FakeServer;
  copiedAtMs: number;
  error: string;
  moves: number;
};

/** The only task of a service. */
type FakeTask = {
  readonly service: string;
  readonly volume?: FakeVolume;
  server?: FakeServer | undefined;
  readyAtMs: number;
  failures: number;
};

export type Fault = 'install' | 'boot' | 'move' | 'start';

export class World {
  nowMs = 0;
  fault: Fault | undefined;
  readonly servers: readonly FakeServer[];
  readonly volumes: readonly FakeVolume[];
  readonly tasks: readonly FakeTask[];
  /** Called after each change of a server. */
  check = (): void => {};
  #timers: { readonly atMs: number; readonly fire: () => void }[] = [];

  constructor({ servers, volumes }: Layout) {
    this.servers = servers.map((each, at) => new FakeServer(`s${at}`, each));
    this.volumes = volumes.map(({ home, standby }, at) => ({
      name: `data${at}`,
      home: this.server(`s${home}`),
      standby: standby === undefined ? undefined : this.server(`s${standby}`),
      copiedAtMs: 0,
      error: '',
      moves: 0,
    }));
    const started = { readyAtMs: 0, failures: 0 };
    this.tasks = [
      ...this.volumes.map((volume, at) => ({ service: `db${at}`, volume, ...started })),
      { service: 'web', ...started },
    ];
    this.advance(TAKES_MS.start + 1000);
  }

  server(id: string): FakeServer {
    return this.servers.find((each) => each.id === id) ?? assert.fail(`no server ${id}`);
  }

  #after(ms: number, fire: () => void): void {
    this.#timers.push({ atMs: this.nowMs + ms, fire });
  }

  advance(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += 1000;
      const due = this.#timers.filter(({ atMs }) => atMs <= this.nowMs);
      this.#timers = this.#timers.filter((timer) => !due.includes(timer));
      for (const { fire } of due) fire();
      for (const task of this.tasks) this.#schedule(task);
      this.check();
    }
  }

  #schedule(task: FakeTask): void {
    const { server, volume } = task;
    const fitting = this.servers.filter((each) => each.isUp && (volume?.home ?? each) === each);
    const mayStay =
      server !== undefined && fitting.includes(server) && server.availability !== DRAIN;
    if (!mayStay) {
      task.server = fitting.find(({ availability }) => availability === ACTIVE);
      task.readyAtMs = this.nowMs + TAKES_MS.start;
    } else if (this.fault === 'start' && volume === undefined && task.readyAtMs === this.nowMs) {
      task.failures += 1;
      task.readyAtMs += TAKES_MS.start;
    }
  }

  isReady({ server, readyAtMs }: FakeTask): boolean {
    return server?.isUp === true && readyAtMs <= this.nowMs;
  }

  isProtected({ home, standby, copiedAtMs }: FakeVolume): boolean {
    return standby?.isUp === true && home.availability !== DRAIN && copiedAtMs <= this.nowMs;
  }

  #taskObjects(task: FakeTask): readonly Task[] {
    const { service, server, failures } = task;
    const common = { serviceId: service, slot: 1, serviceAnnotations: { name: service } };
    const state = this.isReady(task) ? TaskState.RUNNING : TaskState.STARTING;
    const status = server ? { state } : { state: TaskState.PENDING, err: 'no suitable node' };
    const failed = { desiredState: TaskState.SHUTDOWN, status: { state: TaskState.FAILED } };
    return [
      Task.create({ ...common, nodeId: server?.id ?? '', desiredState: TaskState.RUNNING, status }),
      ...Array.from({ length: failures }, (_, at) =>
        Task.create({ ...common, ...failed, id: `${service}-${at}` }),
      ),
    ];
  }

  #volumeObject(volume: FakeVolume, at: number): NamedVolume {
    const { name, home, standby, target, source, copiedAtMs, error } = volume;
    const directory = copiedAtMs <= this.nowMs ? 'copy' : '';
    const isExposed = standby !== undefined && !this.isProtected(volume);
    return NamedVolume.create({
      id: name,
      name,
      mode: VolumeMode.FOLLOW,
      nodeIds: [home.id],
      usedBy: [`db${at}`],
      settings: standby && { copies: { count: 1 } },
      record: {
        name,
        state: VolumeRecordState.BOUND,
        home: { nodeId: home.id },
        users: [{ service: `db${at}`, slot: 1 }],
        standbys: standby ? [{ place: { nodeId: standby.id }, directory }] : [],
        operation: target && { target: { nodeId: target.id } },
        setAside: source ? [{ place: { nodeId: source.id } }] : [],
        outcome: { error },
        lease: standby && { homeId: home.id, armed: true },
        failoverObstacle: isExposed ? { error: 'no copy is available' } : undefined,
      },
    });
  }

  state(): State {
    const managers = this.servers.slice(0, MANAGERS_MAX);
    const up = managers.filter(({ isUp }) => isUp);
    if (2 * up.length <= managers.length) throw new RpcError(Code.UNAVAILABLE, 'no leader');
    const memberOf = (server: FakeServer) => ({
      nodeId: server.id,
      raftId: BigInt(managers.indexOf(server) + 1),
    });
    const leader = up[0] ?? assert.fail();
    const reportOf = (server: FakeServer) => ({
      ...memberOf(server),
      leader: memberOf(leader).raftId,
      lastIndex: 1,
    });
    const peers = managers
      .filter((each) => each !== leader)
      .map((each) => ({ member: memberOf(each), manager: each.isUp ? reportOf(each) : undefined }));
    return {
      nodes: this.servers.map((each) =>
        Node.create({
          id: each.id,
          spec: { availability: each.availability },
          description: { hostname: each.id },
          status: { state: each.isUp ? NodeStatusState.READY : NodeStatusState.DOWN },
          managerStatus: managers.includes(each) ? {} : undefined,
        }),
      ),
      managers: clusterStatus(StatusResponse.create({ manager: reportOf(leader), peers })),
      ports: [],
      isUsed: () => true,
      services: this.tasks.map(({ service: name }) =>
        Service.create({
          id: name,
          spec: { annotations: { name }, mode: { case: 'replicated', value: { replicas: 1n } } },
        }),
      ),
      conditions: this.tasks.map((task) =>
        ServiceCondition.create({
          serviceId: task.service,
          name: task.service,
          stack: task.service,
          ready: Number(this.isReady(task)),
          wanted: 1,
        }),
      ),
      tasks: this.tasks.flatMap((task) => this.#taskObjects(task)),
      volumes: this.volumes.map((volume, at) => this.#volumeObject(volume, at)),
      dnsHosts: [],
    };
  }

  /** What the plan is made from. */
  survey(state: State): readonly Server[] {
    return state.nodes.map((node) => {
      const { packages, hasChangedSinceBoot, note } = this.server(node.id);
      const progress = progressIn(note, node.id);
      const here = this.volumes.filter(({ home, target }) => (target ?? home).id === node.id);
      const effects = DrainEffects.create({
        services: here.map(({ name }) => ({
          service: name.replace('data', 'db'),
          fate: TaskFate.WAITS,
          volumeIds: [name],
        })),
        moves: here.flatMap(({ name, standby }) =>
          standby ? { volumeIds: [name], nodeId: standby.id } : [],
        ),
      });
      return { node, packages, hasChangedSinceBoot, progress, consequences: [], effects };
    });
  }

  #move(volume: FakeVolume, target: FakeServer): void {
    assert.equal(target, volume.standby, 'data moves only to its standby');
    assert.equal(volume.target, undefined, 'no move begins during another');
    volume.target = target;
    this.#after(TAKES_MS.move, () => {
      if (volume.target === undefined) return;
      volume.target = undefined;
      volume.error = this.fault === 'move' ? 'the disk is full' : '';
      if (volume.error !== '') return;
      const source = volume.home;
      [volume.home, volume.source] = [target, source];
      this.#after(TAKES_MS.setAside, () => {
        const candidates = [source, ...this.servers].filter((each) => each !== target);
        volume.standby = candidates.find(({ availability }) => availability === ACTIVE) ?? source;
      });
      volume.copiedAtMs = this.nowMs + TAKES_MS.copy;
      volume.moves += 1;
    });
  }

  #install(server: FakeServer): void {
    server.job = undefined;
    this.#after(TAKES_MS.install, () => {
      server.hasChangedSinceBoot = true;
      const isBroken = this.fault === 'install';
      server.job = isBroken ? { result: '', log: ['E: broken'] } : { result: INSTALLED, log: [] };
      if (!isBroken) server.packages = [];
    });
  }

  #reboot(server: FakeServer): void {
    server.job = undefined;
    server.isRebootPending = true;
    const boot = (): void => {
      if (this.fault === 'boot') return this.#after(1000, boot);
      server.isUp = true;
      server.hasChangedSinceBoot = server.isRebootPending = false;
      server.owner = undefined;
      server.job = { result: '', log: [] };
    };
    this.#after(TAKES_MS.shutdown, () => {
      server.isUp = false;
      server.reboots += 1;
      this.#after(TAKES_MS.boot, boot);
    });
  }

  /** @param call makes each call, and may fail before or after it */
  controlFor(call: Caller): Control {
    const onLeader = (name: string, change: () => void): Promise<void> =>
      call(name, () => {
        this.state();
        change();
        this.check();
      });
    return {
      clock: { nowMs: () => this.nowMs, sleep: async (ms) => this.advance(ms) },
      read: () => call('read', () => this.state()),
      beginMove: (id, nodeId) =>
        onLeader('beginMove', () =>
          this.#move(
            this.volumes.find(({ name }) => name === id) ?? assert.fail(),
            this.server(nodeId),
          ),
        ),
      cancelMove: (id) =>
        call('cancelMove', () => {
          (this.volumes.find(({ name }) => name === id) ?? assert.fail()).target = undefined;
          return true;
        }),
      mark: () => call('mark', () => new DisposableStack()),
      unmark: () => onLeader('unmark', () => {}),
      withdraw: () => onLeader('withdraw', () => {}),
      beginDrain: (id) => onLeader('beginDrain', () => (this.server(id).availability = DRAIN)),
      endDrain: (id, to) => onLeader('endDrain', () => (this.server(id).availability = to)),
      rebalance: () => onLeader('rebalance', () => {}),
    };
  }

  hostFor(id: string, owner: string, call: Caller): Host {
    const server = this.server(id);
    const overSsh = <T>(name: string, work: () => T): Promise<T> =>
      call(name, () => {
        if (!server.isUp) throw new ClientError('failed', `cannot connect to ${id}`);
        return work();
      });
    const asOwner = (name: string, work = (): unknown => undefined): Promise<void> =>
      overSsh(name, () => {
        if (server.owner !== owner) throw new ClientError('failed', 'another run has taken over');
        work();
      });
    return {
      claim: () => overSsh('claim', () => void (server.owner = owner)),
      renewClaim: () => overSsh('renewClaim', () => void (server.owner ??= owner)),
      requireClaim: () => asOwner('requireClaim'),
      isTakenOver: () => overSsh('isTakenOver', () => (server.owner ?? owner) !== owner),
      whyNoContainer: () => overSsh('whyNoContainer', () => undefined),
      jobResult: () => overSsh('jobResult', () => server.job),
      untilIdle: () => overSsh('untilIdle', () => server.job ?? assert.fail('a job runs')),
      download: () => asOwner('download'),
      saveProgress: (progress) =>
        asOwner('saveProgress', () => (server.note = progressText(id, progress))),
      clearProgress: () => asOwner('clearProgress', () => (server.note = '')),
      beginInstall: () => asOwner('beginInstall', () => this.#install(server)),
      beginReboot: () => asOwner('beginReboot', () => this.#reboot(server)),
      whyNotBooted: () =>
        overSsh('whyNotBooted', () => (server.isRebootPending ? 'it has not rebooted' : undefined)),
    };
  }
}

export type Caller = <T>(name: string, work: () => T) => Promise<T>;
