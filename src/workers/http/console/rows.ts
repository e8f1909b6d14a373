/** The rows of the console's views. Counts and states come from the functions that the CLI uses. */
import { commitText } from '../../../shared/client/releases.ts';
import { eventDetails, requesterText } from '../../../shared/client/text/event-text.ts';
import { nextRunMs } from '../../../shared/client/text/job-results.ts';
import type * as lists from '../../../shared/client/lists.ts';
import {
  availabilityWord,
  managerWord,
  statusMessage,
  statusWord,
} from '../../../shared/client/text/node-text.ts';
import { servedPortTexts } from '../../../shared/client/diagnosis/published-ports.ts';
import { modeWord, replicasText, stateOf } from '../../../shared/client/text/service-text.ts';
import { slotName } from '../../../shared/client/task-order.ts';
import { doubtOf, errorText, imageOf, stateWord } from '../../../shared/client/text/task-text.ts';
import type {
  AddressRow,
  Amounts,
  EndpointRow,
  EventRow,
  Health,
  NodeRow,
  ServiceRow,
  TaskRow,
} from '../../../shared/console/views.ts';
import { scheduleOf } from '../../../shared/model/services/schedule.ts';
import { parseStoredImage } from '../../../shared/model/images/stored-images.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { hostDate } from '../../../shared/model/host-time.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { unpinned } from '../../../shared/spec/image-names.ts';
import { wordFor } from '../../../shared/spec/message-json.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { HistoryEvent } from '../../../shared/wire/gen/events.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import { NodeRole, TaskState, UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import type { CpuAndMemory, HostUsage } from '../../../shared/wire/gen/usage.ts';
import { nodeVersion } from '../../../shared/model/nodes/node-version.ts';
import type { HostTime } from '../../../shared/wire/runtime.ts';

const TEXT_MAX = 2000;
const ENDPOINTS_MAX = 50;

/** Nodes and users choose these texts, so a page of rows would otherwise have no bounded size. */
export const clipped = (text: string, max = TEXT_MAX): string =>
  text.length > max ? `${text.slice(0, max).toWellFormed()}…` : text;

export const timeOf = (time: HostTime | undefined): number | null =>
  hostDate(time).getTime() || null;

/** Rounded, so that noise causes no patch. */
export const cores = (cpus: number): number => Math.round(cpus * 1000) / 1000;

export const amountsOf = (used: CpuAndMemory | undefined): Amounts =>
  used === undefined
    ? { cpu: null, memory: null }
    : { cpu: cores(used.cpus), memory: used.memoryBytes };

/** No running task has 0 bytes, so a cgroup that counts none says nothing about its memory. */
const usageOfRunning = (used: CpuAndMemory | undefined): Amounts => ({
  ...amountsOf(used),
  memory: used?.memoryBytes || null,
});

/** All built images have one registry address and tag, which say nothing. `releases` are newest first. */
export function imageText(image: string, releases: readonly Release[]): string {
  const stored = parseStoredImage(image);
  if (stored === undefined) return clipped(unpinned(image));
  const first = releases.findLast(({ services }) => services.some((each) => each.image === image));
  const name = ['', 'latest'].includes(stored.tag) ? stored.name : `${stored.name}:${stored.tag}`;
  if (first === undefined) return `${name}@${stored.digest.replace('sha256:', '').slice(0, 12)}`;
  return [name, `release ${first.number}`, commitText(first)].filter(Boolean).join(' · ');
}

/** A line of a plan, with built images named as by `imageText`. */
export const differenceText = (line: string, releases: readonly Release[]): string =>
  line.startsWith('image: ')
    ? line.replace(/\S+/g, (word) => (parseStoredImage(word) ? imageText(word, releases) : word))
    : line;

export function healthOf(row: lists.ServiceRow): Health {
  const state = stateOf(row);
  if (state === 'serving') return 'healthy';
  const isDone = row.lastRun?.result === 'succeeded' && scheduleOf(row.service.spec) === undefined;
  return state === 'idle' && isDone ? 'completed' : state;
}

/** Whether the service's problems are an outage. */
export const isOut = ({ condition, status }: lists.ServiceRow): boolean =>
  condition === undefined ? status?.runningTasks === 0 : condition.state === 'down';

const endpointRows = ({ condition }: lists.ServiceRow): EndpointRow[] =>
  (condition?.endpoints ?? [])
    .toSorted((a, b) => Number(a.state === 'answers') - Number(b.state === 'answers'))
    .slice(0, ENDPOINTS_MAX)
    .map(({ name, state, reason }) => ({
      name: clipped(name, 300),
      state,
      reason: clipped(reason, 300),
    }));

const jobRow = ({ service, lastRun }: lists.ServiceRow): ServiceRow['job'] =>
  lastRun === undefined
    ? null
    : {
        result: lastRun.result,
        at: Math.round(lastRun.atMs ?? 0) || null,
        nextAt: nextRunMs(service, Date.now()) ?? null,
      };

export function serviceRow(
  row: lists.ServiceRow,
  used: CpuAndMemory | undefined,
  { addresses, releases }: { addresses: readonly AddressRow[]; releases: readonly Release[] },
): ServiceRow {
  const { service, status, mesh } = row;
  const { id, spec, meta, updateStatus } = service;
  return {
    id,
    name: spec.annotations.name,
    stack: clipped(stackOf(service) ?? ''),
    mode: modeWord(service),
    running: status?.runningTasks ?? null,
    desired: status?.desiredTasks ?? null,
    replicas: clipped(replicasText(row)),
    health: healthOf(row),
    endpoints: endpointRows(row),
    job: jobRow(row),
    hasHealthCheck: (containerOf(spec).healthcheck?.test[0] ?? 'NONE') !== 'NONE',
    addresses,
    update:
      updateStatus === undefined
        ? null
        : {
            state: wordFor(UpdateStatusUpdateState, updateStatus.state).replaceAll('_', '-'),
            message: clipped(updateStatus.message),
          },
    image: imageText(containerOf(spec).image, releases),
    updatedAt: timeOf(meta.updatedAt),
    ports: servedPortTexts(service, mesh).map((text) => clipped(text)),
    used: status?.runningTasks === 0 ? amountsOf(used) : usageOfRunning(used),
  };
}

export function taskRow(
  row: lists.TaskRow,
  used: CpuAndMemory | undefined,
  releases: readonly Release[],
): TaskRow {
  const { task, node } = row;
  const { state, timestamp, runtimeStatus } = task.status;
  return {
    id: task.id,
    name: slotName(task),
    node: clipped(node?.description?.hostname || task.nodeId),
    image: imageText(imageOf(task), releases),
    state: stateWord(state),
    desiredState: stateWord(task.desiredState),
    doubt: doubtOf(row) ?? null,
    since: timeOf(timestamp),
    reason: clipped(errorText(row)),
    exitCode: state < TaskState.COMPLETE ? null : (runtimeStatus?.value.exitCode ?? null),
    // The process executor reports the task's ID as its container's.
    isProcess: runtimeStatus?.value.containerId === task.id,
    used: usageOfRunning(used),
  };
}

export function eventRow(event: HistoryEvent, id: string): EventRow {
  const { kind, action, name, attributes, by } = event;
  const isGap = kind === 'gap';
  return {
    id,
    time: millisOf(event.time),
    what: isGap ? 'gap' : `${kind} ${action}`,
    name,
    details: clipped(
      isGap
        ? `earlier events may be missing: ${attributes['reason']}`
        : eventDetails(event).join(' '),
    ),
    by: by === undefined ? '' : requesterText(by),
  };
}

export function nodeRow(node: Node, usage: HostUsage | undefined): NodeRow {
  const { id, description, status } = node;
  const resources = description?.resources;
  return {
    id,
    name: clipped(description?.hostname || id),
    address: clipped(status.addr),
    role: wordFor(NodeRole, node.role),
    status: statusWord(node),
    availability: availabilityWord(node),
    manager: managerWord(node),
    message: clipped(statusMessage(node)),
    engine: clipped(description?.engine?.engineVersion ?? ''),
    version: nodeVersion(node) ?? '',
    used: amountsOf(usage?.used),
    reserved: amountsOf(usage?.reserved),
    total: amountsOf(
      resources && { cpus: resources.nanoCpus / 1e9, memoryBytes: resources.memoryBytes },
    ),
    tasks: usage?.runningTasks ?? null,
  };
}
