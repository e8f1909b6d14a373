/** The labels that a deployer may set. Skein and Docker act on their own, so those are refused unless listed here. */
import { HOST_LABEL_PREFIX } from '../../../../shared/model/tasks/host-access.ts';
import { ROUTE_LABEL_PREFIX } from '../../../../shared/model/routes/http-routes.ts';
import {
  IGNORED_LABEL,
  MOUNT_LABELS,
  OWNER_LABEL,
} from '../../../../shared/model/data/mount-labels.ts';
import { routeFindings } from './addresses.ts';
import { type Checking, type Finding, hostAccess, unlessAllowed } from './finding.ts';

type Labels = Readonly<Record<string, string>>;

const RESERVED = /^com\.(?:skein|docker\.(?:swarm|stack))\./i;
const OF_STACK = new Set(['com.docker.stack.namespace', 'com.skein.cluster']);

/** Keys, or `KEY=VALUE` where other values are refused. */
const ALLOWED = {
  service: [
    'com.skein.client-address',
    'com.docker.stack.image',
    'com.skein.abandoned-run',
    'com.skein.completed-for',
    'com.skein.data',
    'com.skein.data-group',
    'com.skein.data-group.constraints',
    'com.skein.defaults',
    'com.skein.data-group.one-host',
    'com.skein.drain',
    'com.skein.exec',
    'com.skein.logs.store',
    'com.skein.metrics.path',
    'com.skein.metrics.port',
    'com.skein.peer',
    'com.skein.pull',
    'com.skein.rebalance',
    'com.skein.restart-default',
    'com.skein.runtime=docker',
    'com.skein.runtime=simulated',
    'com.skein.schedule',
    'com.skein.skipped-jobs',
    'com.skein.start-timeout',
    'com.skein.stopped-job',
    'com.skein.stopped-replicas',
    'com.skein.update-defaults',
    'com.skein.virtual-ips',
    'com.skein.volumes-of',
  ],
  container: [
    'com.skein.domainname',
    'com.skein.expose',
    'com.skein.host.ipc=none',
    'com.skein.host.ipc=private',
    'com.skein.host.network=none',
  ],
  volume: ['com.skein.directory', 'com.skein.directory.whole', 'com.skein.volume.mode'],
  network: [],
  payload: [
    'com.skein.digest',
    'com.skein.name',
    'com.skein.sent-file',
    IGNORED_LABEL,
    OWNER_LABEL,
  ],
} satisfies Readonly<Record<string, readonly string[]>>;

/** They reach nothing outside the container. The node checks their values. */
const OF_OWN_MOUNTS = [MOUNT_LABELS.file, MOUNT_LABELS.tmpfs];

export function labelFindings(
  on: keyof typeof ALLOWED,
  labels: Labels,
  stack: string,
): readonly Finding[] {
  const allowed: readonly string[] = ALLOWED[on];
  return Object.entries(labels).flatMap(([key, value]) => {
    const isListed =
      (on === 'container' && OF_OWN_MOUNTS.some((prefix) => key.startsWith(prefix))) ||
      (!key.includes('=') && allowed.includes(key)) ||
      allowed.includes(`${key}=${value}`);
    return unlessAllowed(
      OF_STACK.has(key) ? value === stack : isListed || !RESERVED.test(key),
      `the label ${key}=${value}`,
    );
  });
}

export function serviceLabelFindings(labels: Labels, checking: Checking): readonly Finding[] {
  const { own } = checking;
  return Object.entries(labels).flatMap(([key, value]) => {
    if (key.startsWith(ROUTE_LABEL_PREFIX)) return routeFindings(value, checking);
    // Checked with their ports.
    if (key.startsWith('com.skein.port.')) return [];
    const [, needed] = /^com\.skein\.depends-on\.(.*)$/s.exec(key) ?? [];
    if (needed === undefined) return labelFindings('service', { [key]: value }, own.token.stack);
    return unlessAllowed(own.mayName('service', needed), `a dependency on service ${needed}`);
  });
}

export const containerLabelFindings = (
  labels: Labels,
  { own, spec }: Checking,
): readonly Finding[] =>
  labelFindings('container', labels, own.token.stack).flatMap(({ text }) =>
    hostAccess(text.replace(`the label ${HOST_LABEL_PREFIX}`, 'the host access '), undefined, spec),
  );
