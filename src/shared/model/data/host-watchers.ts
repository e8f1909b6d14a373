/** Services that watch the host on which they run, such as node_exporter (BIND16). */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';
import { needsOneHost } from './data-groups.ts';
import { isBind } from './data.ts';
import { cleanPath, mountsOf } from '../tasks/docker-socket.ts';
import { bindModeOf } from './node-data.ts';

const WHOLE_HOST: ReadonlySet<string> = new Set(['/', '/proc', '/sys']);

/** The path through which a service's only replica sees its whole host. */
export function watchedPathOf(spec: ServiceSpec): string | undefined {
  const { mode, annotations, task } = spec;
  if (mode?.case !== 'replicated' || mode.value.replicas !== 1n) return undefined;
  if (!hasComposeDefaults(annotations) || bindModeOf(spec) === 'unpinned') return undefined;
  return mountsOf(task)
    .filter(isBind)
    .map(({ source }) => cleanPath(source))
    .find((path) => WHOLE_HOST.has(path));
}

/** A member of a group watches the group's host, and must not keep the others from leaving a lost one. */
export const staysOnWatchedHost = (spec: ServiceSpec): boolean =>
  watchedPathOf(spec) !== undefined && !needsOneHost(spec);
