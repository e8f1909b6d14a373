/** The client library's `Cluster` over a gRPC channel, with the real clock. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { WithAccess } from '../../../shared/client/access.ts';
import type { Clock, Cluster, WithUploads } from '../../../shared/client/cluster.ts';
import type { ServiceClient } from '../../../shared/rpc/service.ts';
import type { Channel } from './client.ts';

export const realClock: Clock = {
  nowMs: () => Date.now(),
  sleep: (ms, signal) => sleep(ms, undefined, { signal }),
};

const SERVICE_NAMES = {
  access: 'TaskAccess',
  alerts: 'Alerts',
  authority: 'CA',
  backups: 'Backups',
  certificates: 'Certificates',
  dns: 'Dns',
  companions: 'Companions',
  logins: 'Console',
  pages: 'Pages',
  edge: 'Edge',
  events: 'Events',
  images: 'Images',
  imageBlobs: 'ImageBlobs',
  logs: 'Logs',
  metrics: 'Metrics',
  disks: 'Disks',
  consequences: 'Consequences',
  mounts: 'Mounts',
  operations: 'Operations',
  operator: 'Operator',
  previews: 'Previews',
  problems: 'Problems',
  releases: 'Releases',
  registries: 'Registries',
  variables: 'Variables',
  routes: 'Routes',
  runs: 'Runs',
  storedLogs: 'StoredLogs',
  tokens: 'Tokens',
  usage: 'Usage',
  volumes: 'Volumes',
  watch: 'Watch',
} as const;

type Names = typeof SERVICE_NAMES;

/** Each client is created when it is first used, since most commands call only one or two services. */
function lazyClients(channel: Channel): { readonly [K in keyof Names]: ServiceClient<Names[K]> };
function lazyClients(channel: Channel): object {
  const clients = {};
  for (const [key, name] of Object.entries(SERVICE_NAMES)) {
    Object.defineProperty(clients, key, { enumerable: true, get: () => channel.service(name) });
  }
  return clients;
}

export const clusterOver = (
  channel: Channel,
  control: Cluster['control'] = channel.service('Control'),
): Cluster & WithAccess & WithUploads =>
  Object.assign(lazyClients(channel), { control, clock: realClock });
