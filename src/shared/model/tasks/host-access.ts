/**
 * What a container gets of its host: devices, privileged mode, namespaces and CPUs (docs/reference/compose.md#host-access).
 *
 * SwarmKit's spec has no fields for these, so they are container labels. Those are part of the task spec: a change
 * replaces the tasks, and a rollback restores it.
 */
import type { TaskSpec } from '../../wire/gen/specs.ts';
import { cpusetProblem } from './cpuset.ts';
import { workerConstraint } from '../labels/label.ts';
import { LABELS, OWN_PREFIX } from '../labels/table.ts';

export type Device = {
  /** A path on the host, or a CDI name such as `nvidia.com/gpu=all`. */
  readonly source: string;
  readonly target: string;
  /** Some of `r`, `w` and `m`. */
  readonly permissions: string;
};

/** Devices that one of the engine's drivers picks, usually GPUs. */
export type DeviceRequest = {
  /** Empty for any GPU driver. */
  readonly driver: string;
  /** `ALL`, or 0 if `ids` names them. */
  readonly count: number;
  readonly ids: readonly string[];
  readonly capabilities: readonly string[];
  readonly options: Readonly<Record<string, string>>;
};

export const ALL = -1;

/** The values of each setting that has a fixed set of them. */
export const MODES = {
  privileged: ['true'],
  pid: ['host'],
  ipc: ['host', 'private', 'shareable', 'none'],
  userns: ['host'],
  network: ['none'],
} as const;

export type HostSetting = keyof typeof MODES | 'cpuset';

/** A setting that is not used is empty. */
export type HostAccess = Readonly<Record<HostSetting, string>> & {
  readonly devices: readonly Device[];
  readonly requests: readonly DeviceRequest[];
};

export const HOST_LABEL_PREFIX = LABELS.anyHost.key;
const DEVICE = 'device.';
const REQUEST = 'request.';
const OPTION = 'option.';

/** The engine label of the workers that implement these labels. */
export const HOST_ACCESS_LABEL = LABELS.hasHostAccess.key;

/**
 * Every service with these labels has this constraint. Any leader honors it, even a Docker Engine, so the task
 * never reaches a node that would ignore the labels.
 */
export const HOST_ACCESS_CONSTRAINT = workerConstraint(LABELS.anyHost);

/** The namespaces that a container can share with the container of another service, as `service:NAME`. */
const NAMESPACES = ['network', 'pid', 'ipc'] as const;
export type Namespace = (typeof NAMESPACES)[number];
export type Join = { readonly namespace: Namespace; readonly service: string };
export const JOIN_PREFIX = 'service:';

/** The engine label of the workers that implement that. Older ones reject such a task. */
export const JOIN_LABEL = LABELS.joins.key;
export const JOIN_CONSTRAINT = `engine.labels.${JOIN_LABEL}==true`;

/** Devices and device requests of one service. Placement compares each with every node. */
const DEVICES_MAX = 256;

type Labels = Readonly<Record<string, string>>;

export const containerLabelsOf = ({ runtime }: TaskSpec): Labels =>
  runtime?.case === 'container' ? runtime.value.labels : {};

export const isHostLabel = (key: string): boolean => key.startsWith(HOST_LABEL_PREFIX);

export const usesHostAccess = (labels: Labels): boolean => Object.keys(labels).some(isHostLabel);

export const hasAccessConstraint = ({ placement }: TaskSpec): boolean =>
  placement?.constraints.includes(HOST_ACCESS_CONSTRAINT) ?? false;

export const hostSetting = (labels: Labels, name: HostSetting): string =>
  labels[HOST_LABEL_PREFIX + name] ?? '';

export function joinsOf(labels: Labels): readonly Join[] {
  // Placement asks this of every task, and few have such labels.
  if (!usesHostAccess(labels)) return [];
  return NAMESPACES.flatMap((namespace) => {
    const [, service] = /^service:(.+)$/.exec(hostSetting(labels, namespace)) ?? [];
    return service === undefined ? [] : { namespace, service };
  });
}

export const joinsNetwork = (labels: Labels): boolean =>
  hostSetting(labels, 'network').startsWith(JOIN_PREFIX);

export const isCdiName = (name: string): boolean => /^[a-z][\w.-]*\/[\w.-]+=[\w.:-]+$/i.test(name);

/** The labels under a prefix, without it, in an order that does not depend on the decoder. */
const entriesUnder = (labels: Labels, prefix: string): readonly (readonly [string, string])[] =>
  Object.entries(labels)
    .filter(([key]) => key.startsWith(prefix))
    .toSorted(([a], [b]) => a.length - b.length || (a < b ? -1 : 1))
    .map(([key, value]) => [key.slice(prefix.length), value]);

/** Reads the labels without validating them; see `hostLabelProblems`. */
export function hostAccessOf(labels: Labels): HostAccess {
  return {
    privileged: hostSetting(labels, 'privileged'),
    pid: hostSetting(labels, 'pid'),
    ipc: hostSetting(labels, 'ipc'),
    userns: hostSetting(labels, 'userns'),
    network: hostSetting(labels, 'network'),
    cpuset: hostSetting(labels, 'cpuset'),
    devices: entriesUnder(labels, HOST_LABEL_PREFIX + DEVICE).map(([target, value]) => {
      const [permissions = '', ...source] = value.split(':');
      return { source: source.join(':'), target, permissions };
    }),
    requests: entriesUnder(labels, HOST_LABEL_PREFIX + REQUEST).map(([, value]) =>
      requestOf(value),
    ),
  };
}

/** The labels that `hostAccessOf` reads. They are stored, so their form must not change. */
export function hostLabelsOf({ devices, requests, ...settings }: HostAccess): Labels {
  const entries: readonly (readonly [string, string])[] = [
    ...Object.entries(settings).filter(([, value]) => value !== ''),
    ...devices.map((each) => [DEVICE + each.target, `${each.permissions}:${each.source}`] as const),
    ...requests.map((each, at) => [REQUEST + at, requestLabel(each)] as const),
  ];
  return Object.fromEntries(entries.map(([key, value]) => [HOST_LABEL_PREFIX + key, value]));
}

function requestOf(label: string): DeviceRequest {
  const fields = new URLSearchParams(label);
  return {
    driver: fields.get('driver') ?? '',
    count: Number(fields.get('count') ?? 0),
    ids: fields.getAll('id'),
    capabilities: fields.getAll('capability'),
    options: Object.fromEntries(entriesUnder(Object.fromEntries(fields), OPTION)),
  };
}

/** A query string, such as `driver=nvidia&count=1&capability=gpu`. */
export function requestLabel({ driver, count, ids, capabilities, options }: DeviceRequest): string {
  const fields = new URLSearchParams();
  if (driver !== '') fields.append('driver', driver);
  if (count !== 0) fields.append('count', String(count));
  for (const id of ids) fields.append('id', id);
  for (const capability of capabilities) fields.append('capability', capability);
  for (const [key, value] of entriesUnder(options, '')) fields.append(OPTION + key, value);
  return fields.toString();
}

export function deviceProblem({ source, target, permissions }: Device): string | undefined {
  if (isCdiName(source)) {
    return target === source ? undefined : `the CDI device "${source}" takes no container path`;
  }
  const relative = [source, target].find((path) => !path.startsWith('/'));
  if (relative !== undefined) {
    return `"${relative}" is not a device; use an absolute path such as /dev/ttyUSB0, or a CDI name such as nvidia.com/gpu=all`;
  }
  const isValid =
    /^[rwm]{1,3}$/.test(permissions) && new Set(permissions).size === permissions.length;
  return isValid ? undefined : `"${permissions}" are not device permissions; use r, w and m`;
}

export function requestProblem({
  driver,
  count,
  ids,
  capabilities,
}: DeviceRequest): string | undefined {
  if (!Number.isSafeInteger(count) || count < ALL) return 'the count must be a number or "all"';
  if (count !== 0 && ids.length > 0) return 'give either a count or device IDs, not both';
  if (count === 0 && ids.length === 0) return 'give a count of at least 1, or device IDs';
  if (ids.length > DEVICES_MAX) return `a request can have at most ${DEVICES_MAX} device IDs`;
  if (ids.includes('')) return 'a device ID cannot be empty';
  if (driver === '' && capabilities.length === 0)
    return 'give a driver, or capabilities such as gpu';
  return undefined;
}

export function settingProblem(name: string, value: string): string | undefined {
  if (name === 'cpuset') return cpusetProblem(value);
  const modes: readonly string[] | undefined = Object.entries(MODES).find(
    ([key]) => key === name,
  )?.[1];
  if (modes === undefined) return `this version of Skein has no setting "${name}"`;
  return modes.includes(value) ? undefined : `"${value}" is not valid; use ${modes.join(', ')}`;
}

/** Unknown labels are errors too: a newer client may have written a setting that must not be ignored. */
export function* hostLabelProblems(labels: Labels): Generator<string, void> {
  if (!usesHostAccess(labels)) return;
  const access = hostAccessOf(labels);
  const { devices, requests } = access;
  if (devices.length + requests.length > DEVICES_MAX) {
    yield `a service can have at most ${DEVICES_MAX} devices and device requests`;
    return;
  }
  const written = hostLabelsOf(access);
  for (const [name, value] of entriesUnder(labels, HOST_LABEL_PREFIX)) {
    if (joinsOf(labels).some(({ namespace }) => namespace === name)) continue;
    const key = HOST_LABEL_PREFIX + name;
    const isItem = name.startsWith(DEVICE) || name.startsWith(REQUEST);
    const malformed = written[key] === value ? undefined : `"${value}" is malformed`;
    const problem = isItem ? malformed : settingProblem(name, value);
    if (problem !== undefined) yield `container label ${key}: ${problem}`;
  }
  for (const problem of [...devices.map(deviceProblem), ...requests.map(requestProblem)]) {
    if (problem !== undefined) yield `invalid device: ${problem}`;
  }
}

/** Skein adds these for a node's abilities. */
export const OWN_CONSTRAINT = new RegExp(`^${RegExp.escape(`engine.labels.${OWN_PREFIX}`)}`);
