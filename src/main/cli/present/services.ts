/** Services as lists show them. */
import { protocolWord } from '../../../shared/model/networks/port-options.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import { PortConfig } from '../../../shared/wire/gen/types.ts';
import { unpinned } from '../../../shared/spec/image-names.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import {
  portsOfService,
  servedPortTexts,
} from '../../../shared/client/diagnosis/published-ports.ts';
import { type Json, messageJson, timeText } from '../../../shared/spec/message-json.ts';
import { stateJson, stateText } from './conditions.ts';
import type { Column } from './table.ts';
import type { ServiceRow } from '../../../shared/client/lists.ts';
import { modeWord, replicasText } from '../../../shared/client/text/service-text.ts';

const portsText = ({ service, mesh }: ServiceRow): string =>
  servedPortTexts(service, mesh).join(', ');

export const serviceColumns = (short: (id: string) => string): readonly Column<ServiceRow>[] => [
  { title: 'id', cell: ({ service }) => short(service.id) },
  { title: 'name', cell: ({ service }) => service.spec.annotations.name },
  { title: 'mode', cell: ({ service }) => modeWord(service) },
  { title: 'replicas', cell: replicasText, wraps: 'in column' },
  { title: 'image', cell: ({ service }) => unpinned(containerOf(service.spec).image) },
  { title: 'ports', cell: portsText },
  { title: 'state', cell: (row) => stateText(row, Date.now()), wraps: 'below' },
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
    ...stateJson(row, Date.now()),
    stopped: isStopped(service.spec),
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
