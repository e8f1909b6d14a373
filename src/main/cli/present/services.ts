/** Services as lists show them. */
import { protocolWord } from '../../../shared/model/port-options.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { ListServiceStatusesResponseServiceStatus as Status } from '../../../shared/wire/gen/control.ts';
import { PortConfig } from '../../../shared/wire/gen/types.ts';
import { unpinned } from '../../../shared/spec/image-names.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { type PortMesh, portsOfService, servedPortText } from '../service/port-mesh.ts';
import { type Json, messageJson, timeText } from '../../../shared/spec/message-json.ts';
import type { Column } from './table.ts';

export type ServiceRow = {
  readonly service: Service;
  readonly status: Status | undefined;
  readonly mesh: PortMesh;
  /** What its tasks wait for before they start; empty when they do not. */
  readonly waits?: string;
};

const MODE_WORDS = {
  replicated: 'replicated',
  global: 'global',
  replicatedJob: 'replicated-job',
  globalJob: 'global-job',
} as const;

export const modeWord = ({ spec }: Service): string =>
  spec.mode === undefined ? '' : MODE_WORDS[spec.mode.case];

const replicasText = (row: ServiceRow): string =>
  `${countText(row)}${row.waits ? ` (${row.waits})` : ''}`;

function countText({ service, status }: ServiceRow): string {
  if (status === undefined) return '?';
  const { runningTasks: running, desiredTasks: desired, completedTasks: completed } = status;
  const { mode } = service.spec;
  if (mode?.case === 'replicatedJob') {
    return `${running}/${desired} (${completed}/${mode.value.totalCompletions} completed)`;
  }
  return mode?.case === 'globalJob'
    ? `${running}/${desired} (${completed}/${desired + completed} completed)`
    : `${running}/${desired}`;
}

const portsText = ({ service, mesh }: ServiceRow): string =>
  portsOfService(service)
    .map((port) => servedPortText(service, port, mesh))
    .join(', ');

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
  const { service, status, waits } = row;
  const { createdAt, updatedAt } = service.meta;
  return {
    id: service.id,
    name: service.spec.annotations.name,
    mode: modeWord(service),
    desired: status?.desiredTasks ?? 0,
    running: status?.runningTasks ?? 0,
    completed: status?.completedTasks ?? 0,
    waits: waits || null,
    image: containerOf(service.spec).image,
    ports: portsOfService(service).map((port) => messageJson(PortConfig, port)),
    unservedPorts: unservedJson(row),
    labels: service.spec.annotations.labels,
    createdAt: createdAt === undefined ? null : timeText(createdAt),
    updatedAt: updatedAt === undefined ? null : timeText(updatedAt),
  };
}
