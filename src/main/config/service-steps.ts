/**
 * What each key of a service in the file changes in its spec. Every key goes through the table of the
 * flag of the same meaning, so that both read and refuse the same values.
 */
import type { ServiceSpec } from '../../shared/wire/gen/specs.ts';
import { MountType, ResourceRequirements } from '../../shared/wire/gen/types.ts';
import type { Init } from '../../shared/wire/runtime.ts';
import { containerOf, withContainer, withHealth, withTask } from '../spec/edit.ts';
import { LISTS } from '../cli/service/lists.ts';
import { SETTINGS } from '../cli/service/settings.ts';
import { mountOf, shortMountOf } from '../spec/syntax/mounts.ts';
import { integerOf, SyntaxProblem } from '../spec/syntax/problem.ts';
import { bytesOf } from '../spec/syntax/quantities.ts';
import { shellWords } from '../spec/syntax/words.ts';
import type { Outside } from './outside.ts';
import { withCredentialSpec, withPrivileges, withSecurityOption } from '../spec/privileges.ts';
import type { Pairs, ServiceShape } from './schema.ts';
import { isNames } from './source/shapes.ts';
import type { Path } from './source/tree.ts';

/** `path` is below the service. */
export type Step = { readonly path: Path; readonly edit: (spec: ServiceSpec) => ServiceSpec };

/** `a=b,c=d`, with values that hold commas in quotes. */
function fieldsText(fields: readonly (readonly [key: string, value: unknown])[]): string {
  return fields
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => `${key}=${String(value)}`)
    .map((field) => (/[",]/.test(field) ? `"${field.replaceAll('"', '""')}"` : field))
    .join(',');
}

/** A short form stays; the long one becomes fields. */
const textOf = (item: string | object | undefined): string | undefined =>
  typeof item === 'object' ? fieldsText(Object.entries(item)) : item;

type Words = string | readonly (string | undefined)[];

/** A text alone is a list of one. */
export const listOf = (value: Words | undefined): readonly string[] =>
  typeof value === 'string' ? [value] : (value ?? []).filter((item) => item !== undefined);

const wordsOf = (value: Words): readonly string[] =>
  typeof value === 'string' ? shellWords(value) : listOf(value);

class Steps {
  readonly steps: Step[] = [];

  /** One value for a flag. */
  set(flag: string, value: string | boolean | undefined, ...path: Path): void {
    if (value === undefined) return;
    const setting = SETTINGS[flag];
    if (setting === undefined) throw new Error(`no setting is called ${flag}`);
    this.steps.push({ path, edit: (spec) => setting.edit(spec, String(value)) });
  }

  /** Many values for a flag; each with its own place. */
  add(flag: string, texts: Words | undefined, path: Path): void {
    const list = LISTS[flag];
    if (list === undefined) throw new Error(`no list is called ${flag}`);
    const isList = typeof texts !== 'string';
    for (const [at, text] of (isList ? (texts ?? []) : [texts]).entries()) {
      if (text === undefined) continue;
      const place = isList ? [...path, at] : path;
      this.steps.push({ path: place, edit: (spec) => list.add(spec, [text]) });
    }
  }

  pairs(flag: string, pairs: Pairs | undefined, key: string): void {
    if (!isNames(pairs)) return this.add(flag, pairs, [key]);
    for (const [name, value] of pairs) {
      if (value === undefined) continue;
      if (value !== null && name.includes('=')) {
        this.do([key, name], () => {
          throw new SyntaxProblem(`"${name}" has a value after "=" and another after ":"`);
        });
      }
      this.add(flag, value === null ? name : `${name}=${value}`, [key, name]);
    }
  }

  do(path: Path, edit: Step['edit']): void {
    this.steps.push({ path, edit });
  }
}

/** Every change that the service's keys ask for, in the order of the spec. */
export function stepsOf(shape: ServiceShape, outside: Outside): readonly Step[] {
  const steps = new Steps();
  const { command, entrypoint } = shape;
  if (command !== undefined) {
    steps.do(['command'], (spec) => withContainer(spec, { args: wordsOf(command) }));
  }
  if (entrypoint !== undefined) {
    steps.do(['entrypoint'], (spec) => withContainer(spec, { command: wordsOf(entrypoint) }));
  }
  containerSteps(steps, shape);
  attachmentSteps(steps, shape);
  privilegeSteps(steps, shape, outside);
  for (const [at, item] of (shape.volumes ?? []).entries()) {
    if (item !== undefined) mountStep(steps, { item, path: ['volumes', at], outside });
  }
  taskSteps(steps, shape);
  healthSteps(steps, shape);
  needSteps(steps, shape);
  return steps.steps;
}

function containerSteps(steps: Steps, shape: ServiceShape): void {
  steps.set('replicas', shape.replicas, 'replicas');
  steps.set('schedule', shape.schedule, 'schedule');
  steps.set('max-concurrent', shape.max_concurrent, 'max_concurrent');
  steps.pairs('env', shape.environment, 'environment');
  steps.pairs('label', shape.labels, 'labels');
  steps.pairs('container-label', shape.container_labels, 'container_labels');
  steps.pairs('sysctl', shape.sysctls, 'sysctls');
  steps.set('hostname', shape.hostname, 'hostname');
  steps.set('user', shape.user, 'user');
  steps.set('workdir', shape.working_dir, 'working_dir');
  steps.set('stop-signal', shape.stop_signal, 'stop_signal');
  steps.set('stop-grace-period', shape.stop_grace_period, 'stop_grace_period');
  steps.set('tty', shape.tty, 'tty');
  const { stdin_open: openStdin } = shape;
  if (openStdin !== undefined) {
    steps.do(['stdin_open'], (spec) => withContainer(spec, { openStdin }));
  }
  steps.set('read-only', shape.read_only, 'read_only');
  steps.set('init', shape.init, 'init');
  const { no_new_privileges: noNewPrivileges } = shape;
  if (noNewPrivileges !== undefined) {
    steps.do(['no_new_privileges'], (spec) => withPrivileges(spec, { noNewPrivileges }));
  }
  steps.set('isolation', shape.isolation, 'isolation');
  steps.set('oom-score-adj', shape.oom_score_adj, 'oom_score_adj');
  for (const [key, flag] of [
    ['group_add', 'group'],
    ['cap_add', 'cap-add'],
    ['cap_drop', 'cap-drop'],
    ['extra_hosts', 'host'],
  ] as const) {
    steps.add(flag, shape[key], [key]);
  }
  for (const [key, flag] of [
    ['dns', 'dns'],
    ['dns_search', 'dns-search'],
    ['dns_opt', 'dns-option'],
  ] as const) {
    steps.add(flag, shape[key], [key]);
  }
  for (const [name, limit] of shape.ulimits ?? []) {
    const text = typeof limit === 'object' ? `${limit.soft}:${limit.hard}` : limit;
    if (text !== undefined) steps.add('ulimit', `${name}=${text}`, ['ulimits', name]);
  }
}

function privilegeSteps(steps: Steps, shape: ServiceShape, outside: Outside): void {
  for (const [at, text] of (shape.security_opt ?? []).entries()) {
    if (text === undefined) continue;
    const read = (path: string): Uint8Array => outside.file(path);
    steps.do(['security_opt', at], (spec) => withSecurityOption(spec, text, read));
  }
  const { credential_spec: credentials } = shape;
  if (credentials === undefined) return;
  steps.do(['credential_spec'], (spec) => withCredentialSpec(spec, credentials));
}

function attachmentSteps(steps: Steps, shape: ServiceShape): void {
  steps.add('publish', shape.ports?.map(textOf), ['ports']);
  steps.add('secret', shape.secrets?.map(textOf), ['secrets']);
  steps.add('config', shape.configs?.map(textOf), ['configs']);
  const { networks } = shape;
  if (!isNames(networks)) return steps.add('network', networks, ['networks']);
  for (const [name, { aliases, driver_opts: options } = {}] of networks) {
    const text = fieldsText([
      ['name', name],
      ...listOf(aliases).map((alias) => ['alias', alias] as const),
      ...[...(options ?? [])].map(([key, value]) => ['driver-opt', `${key}=${value}`] as const),
    ]);
    steps.add('network', text, ['networks', name]);
  }
}

type MountShape = NonNullable<NonNullable<ServiceShape['volumes']>[number]>;

/** A folder of this machine, not the name of a volume. */
const isPath = (source: string | undefined): boolean => /^[./~]/.test(source ?? '');

function mountStep(
  steps: Steps,
  { item, path, outside }: { item: MountShape; path: Path; outside: Outside },
): void {
  steps.do(path, (spec) => {
    const mount = typeof item === 'string' ? shortMountOf(item) : mountOf(longMount(item));
    const isHere = mount.type === MountType.BIND && !/^(?:\/|[A-Za-z]:|\\|\{\{)/.test(mount.source);
    const source = isHere ? outside.pathOf(mount.source) : mount.source;
    return withContainer(spec, { mounts: [...containerOf(spec).mounts, { ...mount, source }] });
  });
}

const longMount = (item: Exclude<MountShape, string>): string =>
  fieldsText([
    ['type', item.type ?? (isPath(item.source) ? 'bind' : undefined)],
    ['source', item.source],
    ['target', item.target],
    ['readonly', item.read_only],
    ['bind-propagation', item.propagation],
    ['bind-create-src', item.create_host_path === true ? true : undefined],
    ['bind-recursive', item.recursive],
    ['volume-nocopy', item.nocopy],
    ['volume-subpath', item.subpath],
    ['volume-driver', item.driver],
    ...[...(item.driver_opts ?? [])].map(
      ([key, value]) => ['volume-opt', `${key}=${value}`] as const,
    ),
    ...[...(item.labels ?? [])].map(([key, value]) => ['volume-label', `${key}=${value}`] as const),
    ['tmpfs-size', item.size],
    ['tmpfs-mode', item.mode],
  ]);

/** Compose's keys; a service that is not required may be missing in the file. */
function needSteps(steps: Steps, { depends_on: needs }: ServiceShape): void {
  if (!isNames(needs)) return steps.add('depends-on', needs, ['depends_on']);
  for (const [name, { condition = 'started', restart } = {}] of needs) {
    steps.add('depends-on', `${name}:${condition}`, ['depends_on', name]);
    if (restart !== true) continue;
    steps.do(['depends_on', name, 'restart'], () => {
      throw new SyntaxProblem(
        'tasks that run are not restarted with the service they waited for; leave it out',
      );
    });
  }
}

const UPDATE_KEYS = [
  'parallelism',
  'delay',
  'monitor',
  'failure_action',
  'max_failure_ratio',
  'order',
] as const;

function taskSteps(steps: Steps, shape: ServiceShape): void {
  const { resources, restart } = shape;
  steps.set('limit-cpu', resources?.limits?.cpus, 'resources', 'limits', 'cpus');
  steps.set('limit-memory', resources?.limits?.memory, 'resources', 'limits', 'memory');
  steps.set('limit-pids', resources?.limits?.pids, 'resources', 'limits', 'pids');
  steps.set('reserve-cpu', resources?.reservations?.cpus, 'resources', 'reservations', 'cpus');
  steps.set(
    'reserve-memory',
    resources?.reservations?.memory,
    'resources',
    'reservations',
    'memory',
  );
  for (const [kind, count] of resources?.reservations?.generic ?? []) {
    const path = ['resources', 'reservations', 'generic', kind];
    if (count !== undefined) steps.add('generic-resource', `${kind}=${count}`, path);
  }
  swapSteps(steps, shape);
  if (typeof restart === 'string') steps.set('restart-condition', restart, 'restart');
  else {
    steps.set('restart-condition', restart?.condition, 'restart', 'condition');
    steps.set('restart-delay', restart?.delay, 'restart', 'delay');
    steps.set('restart-max-attempts', restart?.max_attempts, 'restart', 'max_attempts');
    steps.set('restart-window', restart?.window, 'restart', 'window');
  }
  for (const part of ['update', 'rollback'] as const) {
    for (const key of UPDATE_KEYS) {
      steps.set(`${part}-${key.replaceAll('_', '-')}`, shape[part]?.[key], part, key);
    }
  }
  steps.add('constraint', shape.constraints, ['constraints']);
  steps.add('placement-pref', shape.prefer, ['prefer']);
  const preferences = listOf(shape.spread).map((over) => `spread=${over}`);
  steps.add('placement-pref', preferences, ['spread']);
  steps.set('replicas-max-per-node', shape.max_replicas_per_node, 'max_replicas_per_node');
  steps.set('log-driver', shape.logging?.driver, 'logging', 'driver');
  for (const [key, value] of shape.logging?.options ?? []) {
    steps.add('log-opt', `${key}=${value}`, ['logging', 'options', key]);
  }
  steps.set('endpoint-mode', shape.endpoint_mode, 'endpoint_mode');
}

/** Memory and swap together, as engines have it; -1 for as much swap as there is. */
function swapSteps(steps: Steps, shape: ServiceShape): void {
  const { memswap_limit: total, mem_swappiness: swappiness } = shape;
  if (total !== undefined && total !== '0') {
    steps.do(['memswap_limit'], (spec) => {
      const memory = spec.task.resources?.limits?.memoryBytes ?? 0;
      const isUnlimited = total === '-1';
      const value = isUnlimited ? -1 : bytesOf(total) - memory;
      if (memory > 0 && (isUnlimited || value >= 0))
        return withSwap(spec, { swapBytes: { value } });
      throw new SyntaxProblem(
        'memory and swap together: needs a limit of memory, which is no more',
      );
    });
  }
  if (swappiness === undefined) return;
  steps.do(['mem_swappiness'], (spec) =>
    withSwap(spec, { memorySwappiness: { value: integerOf(swappiness, 0, 100) } }),
  );
}

function withSwap(spec: ServiceSpec, change: Init<ResourceRequirements>): ServiceSpec {
  const resources = ResourceRequirements.create({ ...spec.task.resources, ...change });
  return withTask(spec, { resources });
}

function healthSteps(steps: Steps, { healthcheck }: ServiceShape): void {
  if (healthcheck === undefined) return;
  const { test, disable } = healthcheck;
  if (typeof test === 'string') steps.set('health-cmd', test, 'healthcheck', 'test');
  else if (test !== undefined) {
    steps.do(['healthcheck', 'test'], (spec) => {
      if (!['CMD', 'CMD-SHELL', 'NONE'].includes(test[0] ?? '')) {
        throw new SyntaxProblem(
          'a list begins with CMD, CMD-SHELL or NONE, e.g. [CMD, curl, localhost]',
        );
      }
      return withHealth(spec, { test: listOf(test) });
    });
  }
  if (disable === true) steps.set('no-healthcheck', true, 'healthcheck', 'disable');
  for (const key of ['interval', 'timeout', 'retries', 'start_period', 'start_interval'] as const) {
    steps.set(`health-${key.replaceAll('_', '-')}`, healthcheck[key], 'healthcheck', key);
  }
}
