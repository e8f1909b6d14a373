/** Services as lists show them. */
import { protocolWord } from '../../../shared/model/port-options.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { PortConfig, UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import { unpinned } from '../../../shared/spec/image-names.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { portsOfService, servedPortTexts } from '../../../shared/client/published-ports.ts';
import { type Json, messageJson, timeText } from '../../../shared/spec/message-json.ts';
import type { Column } from './table.ts';
import type { ServiceRow } from '../../../shared/client/lists.ts';

const MODE_WORDS = {
  replicated: 'replicated',
  global: 'global',
  replicatedJob: 'replicated-job',
  globalJob: 'global-job',
} as const;

export const modeWord = ({ spec }: Service): string =>
  spec.mode === undefined ? '' : MODE_WORDS[spec.mode.case];

function replicasText(row: ServiceRow): string {
  const notes = [updateText(row), row.waits ?? ''].filter((note) => note !== '');
  return notes.length === 0 ? countText(row) : `${countText(row)} (${notes.join('; ')})`;
}

function updateText({ service, status, haltedUpdate }: ServiceRow): string {
  if (haltedUpdate === undefined) return '';
  const { ROLLBACK_STARTED, ROLLBACK_PAUSED } = UpdateStatusUpdateState;
  const state = service.updateStatus?.state;
  const isRollback = state === ROLLBACK_STARTED || state === ROLLBACK_PAUSED;
  const halt = haltedUpdate.diagnosis.code === 'update-paused' ? 'paused' : 'stalled';
  const count = `${haltedUpdate.upToDate}/${status?.desiredTasks ?? '?'}`;
  return isRollback ? `rollback ${halt}, ${count} rolled back` : `update ${halt}, ${count} new`;
}

function countText({ service, status }: ServiceRow): string {
  if (status === undefined) return '?';
  const { runningTasks: running, desiredTasks: desired, completedTasks: completed } = status;
  const { mode } = service.spec;
  if (mode?.case === 'replicatedJob') {
    return `${running}/${desired} (${completed}/${mode.value.totalCompletions} completed)`;
  }
  if (mode?.case === 'globalJob') {
    return `${running}/${desired} (${completed}/${desired + completed} completed)`;
  }
  const done = completed === 0 ? '' : ` (${completed}/${desired} completed)`;
  return `${running}/${desired}${done}`;
}

const portsText = ({ service, mesh }: ServiceRow): string =>
  servedPortTexts(service, mesh).join(', ');

export const serviceColumns = (short: (id: string) => string): readonly Column<ServiceRow>[] => [
  { title: 'id', cell: ({ service }) => short(service.id) },
  { title: 'name', cell: ({ service }) => service.spec.annotations.name },
  { title: 'mode', cell: ({ service }) => modeWord(service) },
  { title: 'replicas', cell: replicasText, wraps: 'in column' },
  { title: 'image', cell: ({ service }) => unpinned(containerOf(service.spec).image) },
  { title: 'ports', cell: portsText },
];

/** By port and protocol: why nobody answers there. */
const unservedJson = ({ service, mesh }: ServiceRow): Json[] =>
  portsOfService(service).flatMap((port) => {
    const reason = mesh.problemOf(service, port);
    const { publishedPort, protocol } = port;
    const json = { port: publishedPort, protocol: protocolWord(protocol) };
    return reason === undefined ? [] : [{ ...json, reason }];
  });

export function serviceJson(row: ServiceRow): Json {
  const { service, status, waits, haltedUpdate } = row;
  const { createdAt, updatedAt } = service.meta;
  return {
    id: service.id,
    name: service.spec.annotations.name,
    mode: modeWord(service),
    desired: status?.desiredTasks ?? 0,
    running: status?.runningTasks ?? 0,
    completed: status?.completedTasks ?? 0,
    waits: waits || null,
    haltedUpdate: haltedUpdate ?? null,
    image: containerOf(service.spec).image,
    ports: portsOfService(service).map((port) => messageJson(PortConfig, port)),
    unservedPorts: unservedJson(row),
    labels: service.spec.annotations.labels,
    createdAt: createdAt === undefined ? null : timeText(createdAt),
    updatedAt: updatedAt === undefined ? null : timeText(updatedAt),
  };
}
