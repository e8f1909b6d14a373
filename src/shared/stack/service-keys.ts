/** Which part of the model of a service (`src/shared/spec`) each key of a file writes. */
import { type Mount, MountType } from '../wire/gen/types.ts';
import { labelledPort, type List, LISTS } from '../spec/lists.ts';
import { withCredentialSpec, withSecurityOption } from '../spec/privileges.ts';
import { reservedResource } from '../spec/syntax/container-settings.ts';
import { shortMountOf } from '../spec/syntax/mounts.ts';
import { integerOf } from '../spec/syntax/problem.ts';
import { configReference, secretReference } from '../spec/syntax/references.ts';
import { VALUES } from '../spec/values.ts';
import {
  attachmentFrom,
  mountFrom,
  needFrom,
  pairFrom,
  portFrom,
  referenceFrom,
  spreadOver,
  ulimitFrom,
  variableFrom,
} from './long-forms.ts';
import type { Outside, VariableFile } from './outside.ts';
import type { MountKeys, Pairs, ServiceShape } from './schema.ts';
import { isNames } from './source/shapes.ts';
import type { SourcePosition } from './source/tree.ts';
import type { SpecWriter } from './spec-writer.ts';

/** @param place where the service is defined */
export function writeService(
  writer: SpecWriter,
  shape: ServiceShape,
  outside: Outside,
  place: SourcePosition,
): void {
  outside.budget.spend(place, { values: rangedPortCount(shape.ports) });
  writer.set(VALUES.replicas, shape.replicas, 'replicas');
  writer.set(VALUES.schedule, shape.schedule, 'schedule');
  writer.set(VALUES.maxConcurrent, shape.max_concurrent, 'max_concurrent');
  writePairs(writer, shape, outside, place);
  writeContainer(writer, shape);
  writeAttachments(writer, shape, outside);
  writePrivileges(writer, shape, outside, place);
  writeResources(writer, shape);
  writePlacement(writer, shape);
  writeRestart(writer, shape);
  writeRollout(writer, shape, 'update');
  writeRollout(writer, shape, 'rollback');
  writeHealth(writer, shape);
  writeNeeds(writer, shape);
}

/** How many ports the ranges expand to, without expanding them. */
const rangedPortCount = (ports: ServiceShape['ports'] = []): number =>
  ports.reduce((sum, port) => sum + (typeof port === 'string' ? portRangeSize(port) : 0), 0);

export function portRangeSize(text: string): number {
  const [, first, last] = /(\d{1,5})-(\d{1,5})/.exec(text) ?? [];
  return first === undefined ? 0 : Math.max(0, Number(last) - Number(first) + 1);
}

/** A text, or its words without those that were told as wrong. */
const wordsOf = (words: ServiceShape['command']): string | readonly string[] | undefined =>
  typeof words === 'object' ? words.filter((word) => word !== undefined) : words;

export function variableFilesOf(files: ServiceShape['env_file'] = []): readonly VariableFile[] {
  return (typeof files === 'string' ? [files] : files).flatMap((file) => {
    if (file === undefined) return [];
    if (typeof file === 'string') return [{ path: file, isRequired: true, isRaw: false }];
    const { path = '', required = true, format } = file;
    return [{ path, isRequired: required, isRaw: format === 'raw' }];
  });
}

/** What the file itself says goes over the files that it names. */
function writePairs(
  writer: SpecWriter,
  shape: ServiceShape,
  outside: Outside,
  place: SourcePosition,
): void {
  const add = <Item>(
    list: List<Item>,
    pairs: Pairs | undefined,
    key: string,
    from: (name: string, value: string) => Item,
  ): void =>
    isNames(pairs) ? writer.addNamed(list, pairs, [key], from) : writer.addTexts(list, pairs, key);
  const filesOf = (key: 'env_file' | 'label_file'): readonly (Pairs | undefined)[] =>
    variableFilesOf(shape[key]).map((file) =>
      writer.at([key], () => outside.variablesIn(file, place)),
    );
  for (const pairs of filesOf('env_file')) add(LISTS.env, pairs, 'env_file', variableFrom);
  for (const pairs of filesOf('label_file'))
    add(LISTS.containerLabels, pairs, 'label_file', pairFrom);
  const environment = writer.at(['environment'], () =>
    outside.withValues(shape.environment ?? [], place),
  );
  add(LISTS.env, environment, 'environment', variableFrom);
  add(LISTS.labels, shape.labels, 'labels', pairFrom);
  add(LISTS.containerLabels, shape.container_labels, 'container_labels', pairFrom);
  add(LISTS.sysctls, shape.sysctls, 'sysctls', pairFrom);
}

function writeContainer(writer: SpecWriter, shape: ServiceShape): void {
  writer.set(VALUES.args, wordsOf(shape.command), 'command');
  writer.set(VALUES.entrypoint, wordsOf(shape.entrypoint), 'entrypoint');
  writer.set(VALUES.hostname, shape.hostname, 'hostname');
  writer.set(VALUES.workdir, shape.working_dir, 'working_dir');
  writer.set(VALUES.stopSignal, shape.stop_signal, 'stop_signal');
  writer.set(VALUES.stopGracePeriod, shape.stop_grace_period, 'stop_grace_period');
  writer.set(VALUES.tty, shape.tty, 'tty');
  writer.set(VALUES.openStdin, shape.stdin_open, 'stdin_open');
  writer.set(VALUES.readOnly, shape.read_only, 'read_only');
  writer.set(VALUES.init, shape.init, 'init');
  writer.set(VALUES.isolation, shape.isolation, 'isolation');
  writer.addTexts(LISTS.hosts, shape.extra_hosts, 'extra_hosts');
  writer.addTexts(LISTS.nameservers, shape.dns, 'dns');
  writer.addTexts(LISTS.searchDomains, shape.dns_search, 'dns_search');
  writer.addTexts(LISTS.dnsOptions, shape.dns_opt, 'dns_opt');
  writer.set(VALUES.logDriver, shape.logging?.driver, 'logging', 'driver');
  writer.addNamed(LISTS.logOptions, shape.logging?.options, ['logging', 'options'], pairFrom);
}

function writeAttachments(writer: SpecWriter, shape: ServiceShape, outside: Outside): void {
  const { ports, secrets, configs, networks, volumes } = shape;
  writer.addForms(LISTS.ports, ports, 'ports', (keys) => labelledPort(portFrom(keys)));
  writer.set(VALUES.endpointMode, shape.endpoint_mode, 'endpoint_mode');
  writer.addForms(LISTS.secrets, secrets, 'secrets', (keys) =>
    secretReference(referenceFrom(keys)),
  );
  writer.addForms(LISTS.configs, configs, 'configs', (keys) =>
    configReference(referenceFrom(keys)),
  );
  if (isNames(networks)) writer.addNamed(LISTS.networks, networks, ['networks'], attachmentFrom);
  else writer.addTexts(LISTS.networks, networks, 'networks');
  const mounts = writer.items(volumes, ['volumes'], (form) => [mountIn(form, outside)]);
  // Two at one target both stay, for the checks to refuse them.
  writer.edit(['volumes'], (spec) => LISTS.mounts.set(spec, mounts));
}

/** A folder that is bound counts from the file's own. */
function mountIn(form: string | MountKeys, outside: Outside): Mount {
  const mount = typeof form === 'string' ? shortMountOf(form) : mountFrom(form);
  const isHere = mount.type === MountType.BIND && !/^(?:\/|[A-Za-z]:|\\|\{\{)/.test(mount.source);
  if (isHere) return outside.bind(mount);
  if (mount.type === MountType.BIND) outside.noteAbsolute(mount);
  return mount;
}

function writePrivileges(
  writer: SpecWriter,
  shape: ServiceShape,
  outside: Outside,
  place: SourcePosition,
): void {
  writer.set(VALUES.user, shape.user, 'user');
  writer.set(VALUES.noNewPrivileges, shape.no_new_privileges, 'no_new_privileges');
  writer.addTexts(LISTS.groups, shape.group_add, 'group_add');
  writer.addTexts(LISTS.addedCapabilities, shape.cap_add, 'cap_add');
  writer.addTexts(LISTS.droppedCapabilities, shape.cap_drop, 'cap_drop');
  const read = (path: string): Uint8Array => outside.file(path, place);
  for (const [at, text] of (shape.security_opt ?? []).entries()) {
    if (text === undefined) continue;
    writer.edit(['security_opt', at], (spec) => withSecurityOption(spec, text, read));
  }
  const { credential_spec: credentials } = shape;
  if (credentials === undefined) return;
  writer.edit(['credential_spec'], (spec) => withCredentialSpec(spec, credentials));
}

function writeResources(writer: SpecWriter, shape: ServiceShape): void {
  const { resources = {} } = shape;
  for (const part of ['limits', 'reservations'] as const) {
    writer.set(VALUES[part].cpus, resources[part]?.cpus, 'resources', part, 'cpus');
    writer.set(VALUES[part].memory, resources[part]?.memory, 'resources', part, 'memory');
  }
  writer.set(VALUES.limits.pids, resources.limits?.pids, 'resources', 'limits', 'pids');
  writer.addNamed(
    LISTS.genericResources,
    resources.reservations?.generic,
    ['resources', 'reservations', 'generic'],
    (kind, count) => reservedResource(kind, integerOf(count)),
  );
  writer.set(VALUES.memoryAndSwap, shape.memswap_limit, 'memswap_limit');
  writer.set(VALUES.swappiness, shape.mem_swappiness, 'mem_swappiness');
  writer.set(VALUES.oomScoreAdj, shape.oom_score_adj, 'oom_score_adj');
  writer.addNamed(LISTS.ulimits, shape.ulimits, ['ulimits'], ulimitFrom);
}

function writePlacement(writer: SpecWriter, shape: ServiceShape): void {
  writer.addTexts(LISTS.constraints, shape.constraints, 'constraints');
  writer.addTexts(LISTS.preferences, shape.prefer, 'prefer');
  const spread = writer.items([shape.spread].flat(), ['spread'], (label) => [spreadOver(label)]);
  writer.add(LISTS.preferences, spread);
  writer.set(VALUES.maxReplicasPerNode, shape.max_replicas_per_node, 'max_replicas_per_node');
}

function writeRestart(writer: SpecWriter, { restart = {} }: ServiceShape): void {
  const keys = typeof restart === 'string' ? { condition: restart } : restart;
  writer.set(VALUES.restart.condition, keys.condition, 'restart', 'condition');
  writer.set(VALUES.restart.delay, keys.delay, 'restart', 'delay');
  writer.set(VALUES.restart.maxAttempts, keys.max_attempts, 'restart', 'max_attempts');
  writer.set(VALUES.restart.window, keys.window, 'restart', 'window');
}

function writeRollout(writer: SpecWriter, shape: ServiceShape, part: 'update' | 'rollback'): void {
  const keys = shape[part] ?? {};
  writer.set(VALUES[part].parallelism, keys.parallelism, part, 'parallelism');
  writer.set(VALUES[part].delay, keys.delay, part, 'delay');
  writer.set(VALUES[part].monitor, keys.monitor, part, 'monitor');
  writer.set(VALUES[part].failureAction, keys.failure_action, part, 'failure_action');
  writer.set(VALUES[part].maxFailureRatio, keys.max_failure_ratio, part, 'max_failure_ratio');
  writer.set(VALUES[part].order, keys.order, part, 'order');
}

function writeHealth(writer: SpecWriter, { healthcheck: keys = {} }: ServiceShape): void {
  writer.set(VALUES.health.test, wordsOf(keys.test), 'healthcheck', 'test');
  if (keys.disable === true) writer.set(VALUES.health.isOff, true, 'healthcheck', 'disable');
  writer.set(VALUES.health.interval, keys.interval, 'healthcheck', 'interval');
  writer.set(VALUES.health.timeout, keys.timeout, 'healthcheck', 'timeout');
  writer.set(VALUES.health.retries, keys.retries, 'healthcheck', 'retries');
  writer.set(VALUES.health.startPeriod, keys.start_period, 'healthcheck', 'start_period');
  writer.set(VALUES.health.startInterval, keys.start_interval, 'healthcheck', 'start_interval');
}

function writeNeeds(writer: SpecWriter, { depends_on: needs }: ServiceShape): void {
  if (!isNames(needs)) return writer.addTexts(LISTS.needs, needs, 'depends_on');
  writer.addNamed(LISTS.needs, needs, ['depends_on'], (name, keys) =>
    needFrom(name, keys.condition),
  );
  for (const [name, { restart } = {}] of needs) {
    if (restart !== true) continue;
    const text = 'running tasks are not restarted when a dependency restarts; remove this key';
    writer.problem(['depends_on', name, 'restart'], text);
  }
}
