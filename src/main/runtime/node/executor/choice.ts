/** Chooses the executor of a starting node. A node keeps the executor of its first start. */
import type { ExecutorChoice } from '../../../../shared/lanes/tasks.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { StoredTask } from '../../../orchestration/agent/tasks.ts';
import type { Log } from '../../../log.ts';
import {
  type ExecutorHistory,
  type ExecutorRecord,
  executorRecordPath,
  processStateDir,
  writeExecutorRecord,
} from './record.ts';

/** What was found of a Docker Engine on this host. */
export type DetectedEngine = {
  readonly socketPath: string;
  /** It responds now. */
  readonly isThere: boolean;
  /** It responds, or there are signs that it is only stopped or slow. */
  readonly isInstalled: boolean;
  /** The operator named the socket. */
  readonly isNamed: boolean;
  /** The result in words, for the log. */
  readonly description: string;
};

/** An executor with all its settings, or one that also depends on the state directory. Undefined for none. */
export type ExecutorRequest =
  | ExecutorChoice
  | {
      readonly kind: 'auto' | 'engine';
      readonly engine: DetectedEngine;
      readonly pull: Extract<ExecutorChoice, { kind: 'docker' }>['pull'];
    }
  | undefined;

/** What the stored tasks show. */
type TaskEvidence = {
  /** Tasks that were started and have not ended. */
  readonly active: number;
  readonly hasContainers: boolean;
  readonly hasActiveProcesses: boolean;
};

const NO_TASKS: TaskEvidence = { active: 0, hasContainers: false, hasActiveProcesses: false };

export type AutoChoice = {
  readonly kind: 'docker' | 'process';
  readonly why: string;
  /** The node has run no tasks, and there is no sign of an engine. */
  readonly lacksDocker?: boolean;
};

const runsRealTasks = (kind: string | undefined): kind is AutoChoice['kind'] =>
  kind === 'docker' || kind === 'process';

/** What `--executor auto` means for a node. Only a node that has run processes gets `process`, which runs commands on the host. */
export function autoExecutor(
  { record, hasRun, hasProcessDirectory }: ExecutorHistory,
  engine: DetectedEngine,
  tasks: TaskEvidence = NO_TASKS,
): AutoChoice {
  if (runsRealTasks(record?.executor)) {
    const kind = record.executor;
    if (kind === 'docker' && engine.isThere) return { kind, why: engine.description };
    return {
      kind,
      why: 'keeping the executor chosen at the first start; use --executor to change it',
    };
  }
  if (record === undefined && hasRun) {
    if (tasks.hasContainers) return { kind: 'docker', why: 'this node has run containers' };
    if (tasks.hasActiveProcesses && hasProcessDirectory) {
      return { kind: 'process', why: 'this node is running process tasks' };
    }
    if (!hasProcessDirectory && !engine.isThere) {
      return {
        kind: 'docker',
        why: 'this node may have run containers; use --executor to change the executor',
      };
    }
    if (!engine.isInstalled) return { kind: 'process', why: engine.description };
  }
  return { kind: 'docker', why: engine.description, lacksDocker: !engine.isInstalled };
}

export const noDockerText = (why: string): string =>
  `cannot run tasks: ${why}; install Docker or get access to it, or use --executor process to run their commands on this host`;

export type ExecutorContext = {
  readonly stateDir: string;
  readonly history: ExecutorHistory;
  readonly tasks: Iterable<StoredTask>;
  readonly log: Log;
};

/**
 * Resolves the request and records the result.
 *
 * @throws if another executor is requested while tasks of the recorded one may still run
 */
export async function settleExecutor(
  request: ExecutorRequest,
  context: ExecutorContext,
): Promise<ExecutorChoice | undefined> {
  const { stateDir, history, log } = context;
  const path = executorRecordPath(stateDir);
  if (history.isDamaged) log.warn({}, `${path} is damaged; recreating it`);
  const tasks = evidenceOf(context.tasks);
  const choice = resolve(request, context, tasks);
  const executor = choice?.kind ?? 'none';
  const { record } = history;
  if (runsRealTasks(record?.executor) && record.executor !== executor) {
    if (tasks.active > 0) {
      throw new Error(
        `cannot change the executor from ${record.executor} to ${executor}: ${tasks.active} of this ` +
          `node's tasks may still be running; start it with --executor ${record.executor} and drain it ` +
          `first, or delete ${path} if they are gone`,
      );
    }
    // A later start with `auto` must still find what this node has run.
    if (!runsRealTasks(executor)) return choice;
  }
  const next: ExecutorRecord = { executor, socket: respondingSocket(request, choice, record) };
  if (next.executor !== record?.executor || next.socket !== record.socket) {
    await writeExecutorRecord(stateDir, next);
  }
  return choice;
}

function resolve(
  request: ExecutorRequest,
  { stateDir, history, log }: ExecutorContext,
  tasks: TaskEvidence,
): ExecutorChoice | undefined {
  if (request === undefined || !('engine' in request)) return request;
  const { engine, pull } = request;
  if (request.kind === 'auto') {
    const { kind, why, lacksDocker } = autoExecutor(history, engine, tasks);
    if (kind === 'process') {
      log.warn({}, `tasks run as processes: ${why}`);
      return { kind, stateDir: processStateDir(stateDir) };
    }
    if (lacksDocker) log.warn({}, noDockerText(why));
    else if (!engine.isThere) log.info({}, `tasks run as containers: ${why}`);
    if (history.record === undefined && tasks.hasActiveProcesses) {
      log.warn({}, 'tasks were also started as processes on this host; stop those processes');
    }
  }
  // Another engine that happens to respond does not have this node's containers.
  const mayMove = engine.isNamed || (engine.isThere && tasks.active === 0);
  const socketPath = mayMove ? engine.socketPath : (history.record?.socket ?? engine.socketPath);
  return { kind: 'docker', socketPath, pull };
}

/** A socket that has never responded is only a guess, and is not recorded. */
function respondingSocket(
  request: ExecutorRequest,
  choice: ExecutorChoice | undefined,
  record: ExecutorRecord | undefined,
): string | undefined {
  if (choice?.kind !== 'docker') return undefined;
  const responds = request !== undefined && 'engine' in request && request.engine.isThere;
  return responds ? choice.socketPath : record?.socket;
}

function evidenceOf(stored: Iterable<StoredTask>): TaskEvidence {
  const evidence = { ...NO_TASKS };
  for (const { id, bytes } of stored) {
    const { state, runtimeStatus } = Task.decode(bytes).status;
    const isActive = state === TaskState.STARTING || state === TaskState.RUNNING;
    // The process executor reports the task's id as its container id.
    const containerId = runtimeStatus?.value.containerId ?? '';
    evidence.active += Number(isActive);
    evidence.hasContainers ||= containerId !== '' && containerId !== id;
    evidence.hasActiveProcesses ||= isActive && containerId === id;
  }
  return evidence;
}
