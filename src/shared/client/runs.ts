/** One-off commands in a new task of a service. */
import { Code, hasCode, RpcError } from '../rpc/errors.ts';
import type { CreateRunRequest, CreateRunResponse } from '../wire/gen/runs.ts';
import { TaskState } from '../wire/gen/types.ts';
import { converseWithTask, type ExecOptions, type WithAccess } from './access.ts';
import { Changes } from './changes.ts';
import type { Cluster } from './cluster.ts';
import { ClientError } from './errors.ts';
import { requireFeature } from './features.ts';

/** How long the task may find no node. */
const UNPLACED_MS = 15_000;
const REMOVE_MS = 5000;

export type RunOptions = ExecOptions &
  Partial<
    Pick<
      CreateRunRequest,
      'entrypoint' | 'detach' | 'writeVolumes' | 'image' | 'platforms' | 'spec'
    >
  > & {
    readonly onCreated?: (run: CreateRunResponse) => void;
    /** Receives each new reason why the task does not start yet. */
    readonly onWait?: (reason: string) => void;
  };

/** The exit code of a detached run is 0 once it has started. */
export type RunResult = {
  readonly name: string;
  readonly taskId: string;
  readonly exitCode: number;
};

/** Returns the ID of the run's task once it waits for its client. */
async function preparedTask(
  cluster: Cluster,
  serviceId: string,
  { signal, onWait }: RunOptions,
): Promise<string> {
  const { control, clock } = cluster;
  const serviceIds = [serviceId];
  const giveUpAtMs = clock.nowMs() + UNPLACED_MS;
  using changes = await Changes.open(cluster, { kinds: ['task'], serviceIds }, signal);
  for (let reported = ''; ; await changes.next(1000)) {
    signal?.throwIfAborted();
    const [task] = (await control.ListTasks({ filters: { serviceIds } })).tasks;
    if (task === undefined) {
      // Fails if the run has been removed.
      await control.GetService({ serviceId });
      continue;
    }
    const { state, err } = task.status;
    const isStuck = state < TaskState.ASSIGNED && err !== '' && clock.nowMs() >= giveUpAtMs;
    if (isStuck || state > TaskState.STARTING || task.desiredState > TaskState.COMPLETE) {
      throw new ClientError('failed', err || 'its task was stopped before it started');
    }
    if (state === TaskState.STARTING) return task.id;
    if (err !== '' && err !== reported) onWait?.((reported = err));
  }
}

/** Runs a command once, in a new task with the service's image, settings and data. */
export async function runCommand(
  cluster: Cluster & WithAccess,
  serviceId: string,
  options: RunOptions,
): Promise<RunResult> {
  await requireFeature(cluster, 'runs');
  const { stdin, terminal, detach = false } = options;
  const run = await cluster.runs.CreateRun({
    ...options,
    serviceId,
    stdin: stdin !== undefined,
    tty: terminal !== undefined,
  });
  let isKept = false;
  try {
    options.onCreated?.(run);
    const taskId = await preparedTask(cluster, run.serviceId, options);
    const exitCode = await converseWithTask(cluster, 'Attach', taskId, options).catch(
      (cause: unknown) => {
        if (!hasCode(cause, Code.UNAVAILABLE) || !(cause instanceof RpcError)) throw cause;
        throw new ClientError(
          'unavailable',
          `${cause.message}; the command may have done some or all of its work`,
          { cause },
        );
      },
    );
    isKept = detach;
    return { name: run.name, taskId, exitCode };
  } finally {
    // If this fails, the node still stops the task and the leader removes the run. The command's result matters more.
    if (!isKept)
      await Promise.allSettled([
        cluster.runs.RemoveRun({ serviceId: run.serviceId }, { timeoutMs: REMOVE_MS }),
      ]);
  }
}
