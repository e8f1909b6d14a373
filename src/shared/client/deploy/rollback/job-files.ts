/** Finds the running services that see the sent files of a job whose deploy has ended before it reached them (RLS95). */
import type { Service, Task } from '../../../wire/gen/objects.ts';
import { TaskState } from '../../../wire/gen/types.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { jobTest } from '../../../model/services/releases.ts';
import { isRun } from '../../../model/services/runs.ts';
import { millisOf } from '../../../model/time.ts';
import { sentDirectoriesOf } from '../../../model/data/sent-directories.ts';

const { RUNNING, COMPLETE, FAILED } = TaskState;

export type OnJobFiles = {
  readonly service: Service;
  /** A task that has started with the job's files still runs, so a restart would not replace them (SENT4). */
  readonly isHeld: boolean;
};

type Use = { readonly task: Task; readonly files: string };

export const sendsDirectories = ({ spec }: Service): boolean =>
  !isRun(spec.annotations) && sentDirectoriesOf(spec).length > 0;

const changedAtMs = ({ task }: Use): number => millisOf(task.status.appliedAt);

/** Follows what the node does with one volume when its tasks start and end (SENT4, SENT6). */
function affectedAmong(uses: readonly Use[], jobIds: ReadonlySet<string>) {
  const [last] = uses
    .filter(({ task }) => jobIds.has(task.serviceId))
    .toSorted((a, b) => changedAtMs(b) - changedAtMs(a));
  if (last === undefined) return [];
  const running = uses.filter(({ task }) => task.status.state === RUNNING);
  const others = running.filter(({ files }) => files !== last.files);
  const isHeld = others.length < running.length;
  const isPutBack =
    last.task.status.state === FAILED ||
    others.some(({ task }) => millisOf(task.meta.createdAt) > changedAtMs(last));
  return isPutBack && !isHeld ? [] : others.map(({ task }) => ({ id: task.serviceId, isHeld }));
}

/**
 * @param services all of the stack
 * @param tasks those of the services that send directories
 * @param jobs the release's jobs. No stored service awaits a new one yet
 */
export function servicesOnJobFiles(
  services: readonly Service[],
  tasks: readonly Task[],
  jobs: readonly string[],
): OnJobFiles[] {
  const isAwaited = jobTest(services.map(({ spec }) => spec));
  const jobIds = new Set(
    services
      .filter(({ spec }) => isJob(spec) || isAwaited(spec) || jobs.includes(spec.annotations.name))
      .map(({ id }) => id),
  );
  const uses = tasks
    .filter(({ status }) => [RUNNING, COMPLETE, FAILED].some((state) => state === status.state))
    .flatMap((task) => sentDirectoriesOf({ task: task.spec }).map((each) => ({ ...each, task })));
  const affected = [...Map.groupBy(uses, ({ source }) => source).values()].flatMap((ofVolume) =>
    affectedAmong(ofVolume, jobIds),
  );
  return services.flatMap((service) => {
    const own = affected.filter(({ id }) => id === service.id && !jobIds.has(id));
    return own.length === 0 ? [] : { service, isHeld: own.some(({ isHeld }) => isHeld) };
  });
}

export const jobFilesText = (some: readonly OnJobFiles[], release: number): string =>
  `the sent files of release ${release} are live in ${some.map(({ service }) => service.spec.annotations.name).join(', ')}, although its deploy did not finish`;
