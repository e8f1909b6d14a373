/** Turns the findings of a service's slots, and the state of its update, into problems in words. */
import { reopenedWarnings } from '../../../../shared/client/consequences/unprotected.ts';
import {
  diagnoseEmptyGlobal,
  placementCause,
} from '../../../../shared/client/diagnosis/diagnose-placement.ts';
import {
  diagnoseTask,
  isUnplaced,
  unplaced,
} from '../../../../shared/client/diagnosis/diagnose-task.ts';
import {
  dataAfterRollback,
  diagnoseUpdate,
} from '../../../../shared/client/diagnosis/diagnose-update.ts';
import {
  nodeName,
  nodeNames,
  skeinCommand,
} from '../../../../shared/client/diagnosis/diagnosis.ts';
import {
  hasDefaultRestart,
  NOT_RESTARTED,
} from '../../../../shared/model/services/default-restart.ts';
import { isCrash, type ProblemCode } from '../../../../shared/model/monitoring/problems.ts';
import { rollbackCauseOf } from '../../../../shared/model/services/rollback-cause.ts';
import { isServer } from '../../../../shared/model/services/servers.ts';
import { isWanted } from '../../../../shared/model/states.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import { overrunMs } from '../../../orchestration/leader/schedule/run.ts';
import type { Rules } from '../../../orchestration/leader/services/core/rules.ts';
import { gateOf } from '../../../orchestration/leader/services/core/survey.ts';
import { endedByItself, newestFirst } from '../../../orchestration/leader/services/core/tasks.ts';
import { releasesOf } from '../../../workloads/releases/stored.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { downText, isDownProblem } from '../nodes/nodes.ts';
import { releaseAdvice } from '../running-release.ts';
import type { Found } from '../source.ts';
import { RECENT_MS } from '../windows.ts';
import type { Finding } from './slot.ts';
import { reportsOf } from '../../../workloads/volumes/locate.ts';
import { lastCheckOf, wasInterrupted } from '../../../../shared/model/tasks/task-cause.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';

/** A frequent job may skip a few runs without being stuck. */
const OVERRUN_MS = 600_000;

export type Subject = {
  readonly service: Service;
  readonly rules: Rules;
  readonly view: View;
  /** Another service awaits its completion, whatever its mode. */
  readonly isMigration: boolean;
};

type Words = Pick<Found, 'reason' | 'command' | 'cause'>;

export const aboutService = (
  service: Service,
): Pick<Found, 'kind' | 'objectId' | 'name' | 'stack'> => ({
  kind: 'service',
  objectId: service.id,
  name: service.spec.annotations.name,
  stack: stackOf(service),
});

const showTasks = ({ spec }: Service): string =>
  skeinCommand('service', 'ps', '--no-trunc', spec.annotations.name);

/** One problem for each code. */
export function describeFindings(subject: Subject, findings: Iterable<Finding>): Found[] {
  const codeOf = ({ code, failure }: Finding): ProblemCode =>
    subject.isMigration && (code === 'stopped' || failure?.isFinal === true) ? 'job-failed' : code;
  return Array.from(Map.groupBy(findings, codeOf), ([code, group]) =>
    describeGroup(subject, code, group),
  );
}

/** The latest failure or, of equal findings, the same one on every manager. */
function isBetterExample(a: Finding, b: Finding): boolean {
  const laterMs = (a.failure?.atMs ?? 0) - (b.failure?.atMs ?? 0);
  return laterMs === 0 ? a.taskId < b.taskId : laterMs > 0;
}

function describeGroup(subject: Subject, code: ProblemCode, group: readonly Finding[]): Found {
  const { service, view } = subject;
  const ids = new Set(group.map(({ downNodeId }) => downNodeId));
  const down = [...ids].flatMap((id) => view.nodes.get(id ?? '') ?? []);
  const example = group.reduce((best, each) => (isBetterExample(each, best) ? each : best));
  const describe = subject.isMigration && code === 'job-failed' ? ofFailedMigration : wordsOf;
  const words = code === 'node-down' ? onDownNodes(down) : describe(subject, example);
  const times =
    code === 'node-down'
      ? down.map(({ meta }) => millisOf(meta.updatedAt))
      : group.map(({ sinceMs }) => sinceMs);
  const causes = down.length === ids.size ? down : [];
  const sinceMs = times.reduce((a, b) => Math.min(a, b), Infinity);
  const lastMs = group.reduce((last, { lastSeenMs = Infinity }) => Math.max(last, lastSeenMs), 0);
  const about = aboutService(service);
  const advice = isCrash(code) ? releaseAdvice(view, about.stack, about.name) : '';
  return {
    ...about,
    ...words,
    reason: words.reason + advice,
    code,
    sinceMs,
    lastSeenMs: lastMs === Infinity ? undefined : lastMs,
    tasks: group.length,
    downNodeIds: causingNodes(subject, words, causes),
  };
}

function causingNodes({ rules, view }: Subject, { cause }: Words, left: readonly Node[]): string[] {
  if (cause === 'constraint-unmet') return [];
  const nodes =
    left.length === 0 && cause === 'node-down'
      ? [...view.nodes.all()].filter((node) => rules.matches(node) && isDownProblem(node))
      : left;
  return nodes.every(isDownProblem) ? nodes.map(({ id }) => id).toSorted() : [];
}

function onDownNodes(nodes: readonly Node[]): Words {
  const [only] = nodes;
  if (only === undefined || nodes.length > 1) {
    const reason = `its tasks are on nodes that are down: ${nodeNames(nodes)}`;
    return { reason, command: skeinCommand('node', 'ls') };
  }
  return {
    reason: `node ${nodeName(only)} is down: ${downText(only)}`,
    command: skeinCommand('node', 'inspect', '--pretty', only.id),
  };
}

function wordsOf(subject: Subject, { code, taskId, failure }: Finding): Words {
  const { service, view } = subject;
  const row = view.tasks.get(taskId);
  const logs = skeinCommand('logs', '--previous', service.spec.annotations.name);
  const words = row && diagnosed(row, view);
  const node = view.nodes.get(row?.nodeId ?? '');
  if (code === 'move-failed' && node !== undefined)
    return {
      reason: `a task keeps running on the drained node ${nodeName(node)}, and ${row?.message}. Correct that, or end the drain`,
      command: skeinCommand('node', 'update', '--availability', 'active', nodeName(node)),
    };
  if (failure !== undefined) {
    const reason =
      words?.reason ?? (failure.err || 'the task exits with code 0 soon after it starts');
    const why = hasDefaultRestart(service.spec)
      ? 'without "restart", a service that fails is not tried again; set "restart: always" if it is a worker'
      : 'the restart policy allows no further attempt';
    const end = failure.isFinal ? `; ${why}` : '';
    // The command names the service: a crash loop removes this task before an alert is read.
    const other = words?.cause === 'task-failed' ? undefined : words;
    return { cause: 'task-failed', command: logs, ...other, reason: `${reason}${end}` };
  }
  const isInterrupted = row !== undefined && wasInterrupted(row);
  if (code === 'stopped' && hasDefaultRestart(service.spec)) {
    const other = isServer(service.spec)
      ? ''
      : ', or "restart: on-failure" if it has done its work';
    const command = skeinCommand('service', 'restart', service.spec.annotations.name);
    return { cause: 'task-stopped', reason: `the task ${NOT_RESTARTED}${other}`, command };
  }
  if (code === 'unhealthy' && words?.cause === 'task-failed' && row?.state === TaskState.RUNNING)
    return {
      ...words,
      reason: `the task fails its health check, and keeps running${lastCheckOf(row)}`,
    };
  if (words !== undefined && !isInterrupted) return words;
  if (code === 'stopped') {
    const reason = `${isInterrupted ? row.err : 'the task has ended'}, and its restart policy allows no other`;
    const command = skeinCommand('service', 'update', '--force', service.spec.annotations.name);
    return { cause: 'task-stopped', reason, command };
  }
  const reason = `the task has not started; ${stepText(row)}`;
  return { cause: 'task-waiting', reason, command: showTasks(service) };
}

/** Running it again by hand would not finish its deploy, so the advice is never to restart it. */
function ofFailedMigration(subject: Subject, finding: Finding): Words {
  const { service, view } = subject;
  const next = stackOf(service) ? '; fix the cause and deploy again' : '';
  const row = view.tasks.get(finding.taskId);
  if (row === undefined || (finding.failure !== undefined && !wasInterrupted(row))) {
    const words = wordsOf(subject, finding);
    return { ...words, reason: `${words.reason}${next}` };
  }
  const node = view.nodes.get(row.nodeId);
  const where = node === undefined ? '' : ` on node ${nodeName(node)}`;
  const why = wasInterrupted(row)
    ? `: ${row.err}`
    : isNodeOrEngineDown(node)
      ? ', which is down'
      : '';
  return {
    cause: 'task-stopped',
    reason: `its run was cut off${where}${why}; it may have done a part of its work${next}`,
    command: skeinCommand('logs', '--previous', service.spec.annotations.name),
  };
}

function stepText(row: TaskRow | undefined): string {
  if (row?.state === TaskState.STARTING) return 'it is starting, and not healthy yet';
  if (row?.state === TaskState.PREPARING)
    return 'its node is still preparing it, or pulling its image';
  if (row?.state === TaskState.READY) return 'it waits for the previous task to stop';
  return `its last status is "${row?.message ?? ''}"`;
}

function diagnosed(row: TaskRow, view: View): Words | undefined {
  const task = row.toTask();
  const diagnosis = isUnplaced(task)
    ? unplaced(task, placementCause(task, [...view.nodes.all()]))
    : diagnoseTask(task, view.nodes.get(task.nodeId));
  return (
    diagnosis && { cause: diagnosis.code, reason: diagnosis.message, command: diagnosis.command }
  );
}

/** A global service that no node fits has no task that could say so. */
export function describeEmptyGlobal(subject: Subject): Found | undefined {
  const { service, rules, view } = subject;
  if (service.spec.mode?.case !== 'global' || rules.isStopped) return undefined;
  const fits = (node: Node): boolean => ['open', 'held'].includes(gateOf(node, rules));
  const diagnosis = Iterator.from(view.nodes.all()).some(fits)
    ? undefined
    : diagnoseEmptyGlobal(service, []);
  if (diagnosis === undefined) return undefined;
  const words = { cause: diagnosis.code, reason: diagnosis.message, command: diagnosis.command };
  const matching = [...view.nodes.all()].filter(rules.matches);
  const changes = [service, ...matching].map(({ meta }) => millisOf(meta.updatedAt));
  return {
    ...aboutService(service),
    ...words,
    code: 'unplaced',
    sinceMs: changes.reduce((a, b) => Math.max(a, b)),
    downNodeIds: causingNodes(subject, words, matching.filter(isDownProblem)),
  };
}

/** A scheduled job that hangs never runs again. */
export function describeOverrun({ service, view }: Subject): Found | undefined {
  if (service.jobStatus === undefined || overrunMs(service) < OVERRUN_MS) return undefined;
  const tasks = view.tasks
    .byService(service.id)
    .filter((row) => isWanted(row) && row.state === TaskState.RUNNING).length;
  if (tasks === 0) return undefined;
  return {
    ...aboutService(service),
    code: 'waiting',
    cause: 'task-waiting',
    tasks,
    reason: 'its scheduled runs are skipped, because an earlier run has not finished',
    command: showTasks(service),
  };
}

/** Until when a rollback is reported; 0 for none. Only a manual rollback leaves a previous spec. */
export function rolledBackUntilMs({ updateStatus, previousSpec }: Service): number {
  const isDone = updateStatus?.state === UpdateStatusUpdateState.ROLLBACK_COMPLETED;
  if (!isDone || previousSpec !== undefined) return 0;
  return millisOf(updateStatus.completedAt) + RECENT_MS;
}

const isDeployedAfter = ({ service, view }: Subject, timeMs: number): boolean =>
  releasesOf(view, stackOf(service) ?? '').some(
    ({ release: { outcome, time } }) => outcome === 'succeeded' && millisOf(time) > timeMs,
  );

export function describeUpdate(subject: Subject, nowMs: number): Found | undefined {
  const { service } = subject;
  const diagnosis = diagnoseUpdate(service);
  if (diagnosis === undefined || subject.rules.isStopped) return undefined;
  const { code: cause, message, command } = diagnosis;
  if (cause === 'update-paused' && subject.isMigration) return undefined;
  const common = { ...aboutService(service), cause, command };
  if (cause !== 'update-rolled-back') {
    const sinceMs = millisOf(service.meta.updatedAt);
    return { ...common, code: 'update-paused', sinceMs, reason: message };
  }
  const sinceMs = millisOf(service.updateStatus?.completedAt);
  if (rolledBackUntilMs(service) <= nowMs || isDeployedAfter(subject, sinceMs)) return undefined;
  const data = dataAfterRollback(service, subject.view.services.all(), reportsOf(subject.view));
  const reason = `the last update failed and was rolled back${updateError(subject)}${data && `; ${data}`}`;
  return { ...common, code: 'rolled-back', sinceMs, reason };
}

function updateError({ service, rules, view }: Subject): string {
  const cause = rollbackCauseOf(service.updateStatus);
  if (cause !== '') return `: ${cause}`;
  const failed = view.tasks
    .byService(service.id)
    .filter((row) => endedByItself(row) && !rules.isFresh(row, view.nodes.get(row.nodeId)));
  const [last] = newestFirst(failed);
  if (last === undefined) return '';
  const undone = { ...service.spec, annotations: last.shared().serviceAnnotations };
  return [last.err && `: ${last.err}`, ...reopenedWarnings([undone], [service.spec])].join('; ');
}
