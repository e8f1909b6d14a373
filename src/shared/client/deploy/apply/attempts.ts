/** The attempts of jobs that still run after their deploy has ended. Only `service stop` and a removal end one (RLS10). */
import { featureRefusal } from '../../../model/features.ts';
import { isStopped } from '../../../model/stopped.ts';
import { BRIEF } from '../../../rpc/brief.ts';
import type { Task } from '../../../wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../wire/gen/types.ts';
import { Changes } from '../../changes.ts';
import type { Cluster } from '../../cluster.ts';
import { skeinCommand } from '../../diagnosis/diagnosis.ts';
import { ClientError } from '../../errors.ts';
import { managerFeatures } from '../../features.ts';
import type { StackLock } from './lock.ts';
import { resuming } from './resume.ts';

type Job = { readonly id: string; readonly name: string };

const isPastReady = ({ status }: Task): boolean => status.state >= TaskState.STARTING;

/** Tasks on a node that is down do not count: the node stops them when it returns. */
async function liveTasksOf({ control }: Cluster, jobs: readonly Job[]): Promise<readonly Task[]> {
  if (jobs.length === 0) return [];
  const filters = { serviceIds: jobs.map(({ id }) => id) };
  const { tasks } = await control.ListTasks({ filters }, { metadata: BRIEF });
  const live = tasks.filter(({ status }) => status.state <= TaskState.RUNNING);
  if (live.length === 0) return [];
  const { nodes } = await control.ListNodes({});
  const down = nodes.filter(({ status }) => status.state === NodeStatusState.DOWN);
  return live.filter(({ nodeId }) => !down.some(({ id }) => id === nodeId));
}

const namesOf = (jobs: readonly Job[], attempts: readonly Task[]): string[] =>
  jobs
    .filter(({ id }) => attempts.some(({ serviceId }) => serviceId === id))
    .map(({ name }) => name);

const howToStop = (names: readonly string[]): string =>
  `to end it, run "${skeinCommand('service', 'stop', ...names)}"`;

async function findJobs({ control }: Cluster, names: readonly string[]): Promise<Job[]> {
  if (names.length === 0) return [];
  const { services } = await control.ListServices({ filters: { names } });
  return services.flatMap(({ id, spec }) =>
    isStopped(spec) ? [] : { id, name: spec.annotations.name },
  );
}

/** Those of the jobs that have a running attempt. */
export async function runningJobs(cluster: Cluster, names: readonly string[]): Promise<string[]> {
  const jobs = await findJobs(cluster, names);
  return namesOf(jobs, (await liveTasksOf(cluster, jobs)).filter(isPastReady));
}

/** Warnings about those of a failed or undone release's jobs that still run, or that a Docker Engine as leader would retry. */
export async function jobWarnings(
  cluster: Cluster,
  jobNames: readonly string[],
): Promise<string[]> {
  const jobs = await findJobs(cluster, jobNames);
  const live = await liveTasksOf(cluster, jobs);
  if (live.length === 0) return [];
  const need = { feature: 'abandoned-runs', of: 'leader' } as const;
  if (featureRefusal([need], await managerFeatures(cluster)) !== undefined) {
    const names = namesOf(jobs, live);
    return [
      `Warning: the leader is a Docker Engine, so job ${names.join(', ')} may still run and be retried; to end it, run "${skeinCommand('service', 'rm', ...names)}"`,
    ];
  }
  const names = namesOf(jobs, live.filter(isPastReady));
  if (names.length === 0) return [];
  return [
    `Warning: job ${names.join(', ')} is still running and may change your data, but is not retried; ${howToStop(names)}`,
  ];
}

/**
 * Waits for the attempts that are running now, but not for later ones.
 *
 * @param timeoutMs 0 waits without a limit
 * @throws ClientError `timeout`
 */
export async function awaitAttempts(
  cluster: Cluster,
  lock: StackLock,
  jobs: readonly Job[],
  timeoutMs: number,
): Promise<void> {
  const { clock } = cluster;
  const deadlineMs = timeoutMs > 0 ? clock.nowMs() + timeoutMs : Infinity;
  const read = async (): Promise<Task[]> =>
    (await resuming(cluster, () => liveTasksOf(cluster, jobs), lock)).filter(isPastReady);
  const first = await read();
  if (first.length === 0) return;
  const all = namesOf(jobs, first);
  lock.onNote?.(`Waiting for job ${all.join(', ')}, which is still running; ${howToStop(all)}`);
  const ids = new Set(first.map(({ id }) => id));
  const scope = { kinds: ['task', 'node'], serviceIds: jobs.map(({ id }) => id) } as const;
  using changes = await Changes.open(cluster, scope, lock.signal);
  for (;;) {
    const names = namesOf(
      jobs,
      (await read()).filter(({ id }) => ids.has(id)),
    );
    if (names.length === 0) return;
    if (clock.nowMs() >= deadlineMs) {
      const text = `job ${names.join(', ')} did not end in time and may still change your data`;
      throw new ClientError('timeout', `${text}; ${howToStop(names)}`);
    }
    await changes.next(deadlineMs - clock.nowMs());
  }
}
