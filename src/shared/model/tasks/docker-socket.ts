/** Which socket a container gets when its service mounts Docker's (docs/operate/docker-tools.md). */
import type { Task } from '../../wire/gen/objects.ts';
import type { ServiceSpec, TaskSpec } from '../../wire/gen/specs.ts';
import {
  type Mount,
  MountBindOptions,
  MountBindOptionsPropagation,
  MountType,
} from '../../wire/gen/types.ts';
import { LABELS } from '../labels/table.ts';

/** A service label. */
export const SOCKET_LABEL = LABELS.dockerSocket.key;

export const SOCKET_MODES = ['cluster', 'read-only', 'engine'] as const;
export type SocketMode = (typeof SOCKET_MODES)[number];

/** The modes that a Skein manager serves. */
export type ApiSocketMode = Exclude<SocketMode, 'engine'>;

const SOCKET_PATHS: ReadonlySet<string> = new Set(['/var/run/docker.sock', '/run/docker.sock']);

/**
 * The stored source of a read-only socket mount starts with this. Nothing can be created below /proc, so a
 * leader or node that ignores the label fails the task instead of giving it the engine's socket.
 */
const READ_ONLY_PREFIX = '/proc/skein-read-only';

type Labels = Readonly<Record<string, string>>;

const unguarded = (source: string): string =>
  source.startsWith(`${READ_ONLY_PREFIX}/`) ? source.slice(READ_ONLY_PREFIX.length) : source;

/** An absolute path without empty parts, `.` and `..`. */
export function cleanPath(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}

export const isSocketPath = (source: string): boolean =>
  source.startsWith('/') && SOCKET_PATHS.has(cleanPath(unguarded(source)));

export const isSocketMount = ({ type, source }: Mount): boolean =>
  type === MountType.BIND && isSocketPath(source);

export const mountsOf = ({ runtime }: TaskSpec): readonly Mount[] =>
  runtime?.case === 'container' ? runtime.value.mounts : [];

export const mountsSocket = (task: TaskSpec): boolean => mountsOf(task).some(isSocketMount);

/** An invalid value, which only a leader without validation can have stored, counts as the narrowest mode. */
export function labelledSocketMode(labels: Labels): SocketMode {
  const value = labels[SOCKET_LABEL] ?? 'cluster';
  return SOCKET_MODES.find((mode) => mode === value) ?? 'read-only';
}

/** Undefined for a task that does not mount the socket. */
export function socketModeOf(
  task: Pick<Task, 'spec' | 'serviceAnnotations'>,
): SocketMode | undefined {
  if (!mountsSocket(task.spec)) return undefined;
  const isGuarded = mountsOf(task.spec).some(({ source }) => unguarded(source) !== source);
  return isGuarded ? 'read-only' : labelledSocketMode(task.serviceAnnotations.labels);
}

/** The task spec with `change` applied to each mount of the socket. */
export function withSocketMounts(task: TaskSpec, change: (mount: Mount) => Mount): TaskSpec {
  const { runtime } = task;
  if (runtime?.case !== 'container') return task;
  const mounts = runtime.value.mounts.map((mount) =>
    isSocketMount(mount) ? change(mount) : mount,
  );
  return { ...task, runtime: { case: 'container', value: { ...runtime.value, mounts } } };
}

/** The mount with a source that exists on no host. */
export const guardedSocketMount = (mount: Mount): Mount => ({
  ...mount,
  source: READ_ONLY_PREFIX + unguarded(mount.source),
});

/**
 * The spec as it is stored: its socket mounts are guarded exactly when the label says read-only. Adding or
 * removing that label therefore replaces the tasks.
 */
export function withSocketGuard(spec: ServiceSpec): ServiceSpec {
  if (!mountsSocket(spec.task)) return spec;
  const change =
    labelledSocketMode(spec.annotations.labels) === 'read-only'
      ? guardedSocketMount
      : (mount: Mount): Mount => ({ ...mount, source: unguarded(mount.source) });
  return { ...spec, task: withSocketMounts(spec.task, change) };
}

/** The file in a manager's socket directory that containers bind. */
export const socketFile = (directory: string, mode: ApiSocketMode): string =>
  `${directory}/${mode}/docker.sock`;

/** Binds a manager's socket file, and receives the socket that each later start of the manager mounts on it. */
export const propagatingMount = (mount: Mount, source: string): Mount => ({
  ...mount,
  source,
  bindOptions: MountBindOptions.create({ propagation: MountBindOptionsPropagation.RSLAVE }),
});

/** A node's answer to a task that wants the socket of its manager. */
export type SocketOffer =
  /** For `propagatingMount`. */
  | { readonly kind: 'mounted'; readonly path: string }
  /** The manager cannot mount. It recreates this file, which is alone in its directory, at each start. */
  | { readonly kind: 'plain'; readonly path: string }
  /** The manager is starting; ask again. */
  | { readonly kind: 'later' }
  | { readonly kind: 'none'; readonly reason: string };

export const NO_MANAGER: SocketOffer = {
  kind: 'none',
  reason: 'this node is not a manager; add the constraint node.role==manager',
};
