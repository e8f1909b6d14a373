/** Starts the managers that are compared, each with its own workers and networks. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DockerEngine } from '../../test/support/dockerd.ts';
import { LabNetwork } from '../../test/support/lab-network.ts';
import type { Undo } from '../../test/support/undo.ts';
import { Crowd } from '../crowd/crowd.ts';
import type { Session } from '../kit/bench.ts';
import { onDisk } from '../raft/disk.ts';
import { type Base, extractBase, preparedBase } from '../regress/base.ts';
import { DockerManager } from '../support/docker-manager.ts';
import { FloorManager } from '../support/floor-manager.ts';
import { learnIdle } from '../support/process-stat.ts';
import { SkeinManager, type SkeinOptions } from '../support/skein-manager.ts';
import { INGRESS, STACK_NETWORK } from '../support/specs.ts';
import type { Subject } from '../support/subject.ts';
import type { Plan } from './plan.ts';

const TREE = join(import.meta.dirname, '../..');
/**
 * The heartbeat period for the `loss` workload: short enough that a lost worker is noticed within
 * seconds.
 */
const LOSS_HEARTBEAT_MS = 1000;
/**
 * With this many workers, heartbeats are slowed down, or the manager would never be idle. The
 * `sessions` benchmark measures their cost.
 */
const MANY_WORKERS = { from: 500, heartbeatMs: 60_000 } as const;

export type Side = {
  readonly name: string;
  readonly manager: Subject;
  /** The other managers of its cluster. */
  readonly followers: readonly SkeinManager[];
  readonly crowd: Crowd;
  readonly plan: Plan;
  /** The ID of the services' network; undefined in a plan without one. */
  readonly networkId: string | undefined;
};

export type Cleanup = { readonly undo: Undo; readonly stack: AsyncDisposableStack };

export function scratch(undo: Undo): string {
  const directory = mkdtempSync(join(onDisk(), 'skein-bench-tasks-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true, maxRetries: 3 }));
  return directory;
}

type Managers = readonly [leader: Subject, ...followers: SkeinManager[]];

async function sideOf(name: string, managers: Managers, plan: Plan, { stack }: Cleanup) {
  const [manager, ...followers] = managers;
  const { address, membership } = manager;
  const { workers, processes, like, report } = plan;
  if (plan.network) await manager.createNetwork(INGRESS);
  const networkId = plan.network ? await manager.createNetwork(STACK_NETWORK) : undefined;
  const options = { address, membership, workers, processes, like, report };
  const reconnects = like === 'skein' ? 'skein' : 'engine';
  const crowd = stack.use(
    await Crowd.join({
      ...options,
      followers: followers.map((follower) => follower.address),
      returns: plan.shapes.includes('failover') && reconnects,
    }),
  );
  const isRestless = workers >= MANY_WORKERS.from || plan.profile || plan.shapes.includes('loss');
  if (isRestless) await learnIdle(manager.stat);
  return { name, manager, followers, crowd, plan, networkId } satisfies Side;
}

/**
 * Starts a cluster with this checkout's manager or, for the comparison `base`, another checkout's.
 */
export async function skeinSide(
  plan: Plan,
  cleanup: Cleanup,
  options: Partial<Pick<SkeinOptions, 'checkout' | 'host' | 'prefix' | 'isInline'>>,
): Promise<Side> {
  const { undo, stack } = cleanup;
  const own = options.isInline ? 'inline' : 'skein';
  const name = options.checkout === undefined ? own : 'base';
  const profile = name === 'skein' ? plan.profile : undefined;
  if (profile !== undefined) mkdirSync(profile, { recursive: true });
  const slowMs = plan.workers >= MANY_WORKERS.from ? MANY_WORKERS.heartbeatMs : undefined;
  const common = { host: '127.0.0.1', port: 0, undo, watchTurns: plan.detail, ...options };
  const manager = await SkeinManager.start({
    ...common,
    directory: scratch(undo),
    profile,
    heartbeatMs: plan.shapes.includes('loss') ? LOSS_HEARTBEAT_MS : slowMs,
  });
  // Only a graceful stop writes the CPU profiles.
  stack.defer(() => manager.stop(profile === undefined ? 'SIGKILL' : 'SIGTERM'));
  const followers: SkeinManager[] = [];
  while (followers.length < plan.managers - 1) {
    const directory = scratch(undo);
    const follower = await SkeinManager.start({ ...common, directory, joins: manager });
    stack.defer(() => follower.stop('SIGKILL'));
    followers.push(follower);
  }
  return sideOf(name, [manager, ...followers], plan, cleanup);
}

export function baseOf({ base }: Pick<Plan, 'base'>, undo: Undo): Base | undefined {
  if (base !== undefined) return extractBase(TREE, base, undo);
  const directory = process.env['SKEIN_BASE'];
  return directory === undefined ? undefined : preparedBase(directory);
}

/**
 * Returns a manager's address and command prefix. In a comparison with Docker, each manager has its
 * own network namespace, on one bridge.
 */
export function placeIn(lab: LabNetwork | undefined): Pick<SkeinOptions, 'host' | 'prefix'> {
  const { address: host = '127.0.0.1', prefix } = lab?.namespace() ?? {};
  return { host, prefix };
}

export async function dockerSide(
  session: Session,
  plan: Plan,
  cleanup: Cleanup,
  lab: LabNetwork,
): Promise<Side> {
  const { undo } = cleanup;
  const { address, prefix } = lab.namespace();
  const flags = ['--bip=172.31.255.1/24'];
  const engine = await DockerEngine.start({ directory: scratch(undo), undo, prefix, flags });
  const docker = await DockerManager.init(engine, address);
  session.note(`docker is Docker Engine ${await docker.version()}`);
  if (plan.network) session.note(GOSSIP);
  return sideOf('docker', [docker], plan, cleanup);
}

export async function openSides(session: Session, plan: Plan, cleanup: Cleanup): Promise<Side[]> {
  const { undo } = cleanup;
  const lab = plan.docker ? new LabNetwork(undo) : undefined;
  const sides = [await skeinSide(plan, cleanup, placeIn(lab))];
  const base = baseOf(plan, undo);
  if (base !== undefined) {
    session.note(`base is ${base.name}`);
    sides.push(await skeinSide(plan, cleanup, { ...placeIn(lab), checkout: base.checkout }));
  }
  if (plan.inline) sides.push(await skeinSide(plan, cleanup, { ...placeIn(lab), isInline: true }));
  if (lab !== undefined) sides.push(await dockerSide(session, plan, cleanup, lab));
  if (plan.floor && !plan.network && plan.like === 'docker' && plan.shapes.join() === 'one') {
    const floor = await FloorManager.start(lab?.address ?? '127.0.0.1', undo);
    sides.push(await sideOf('floor', [floor], plan, cleanup));
  }
  return sides;
}

const GOSSIP =
  "Docker's nodes spread network state among themselves, which is not measured: " +
  'neither manager sends it to Docker-like workers.';
