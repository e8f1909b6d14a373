/**
 * Converts a task's container spec, resources, ports and networks to the engine's create options (SPEC.md, rules
 * DOC1, DOC2, DOC4, DOC7).
 */
import type Docker from 'dockerode';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { DOMAIN_NAME_LABEL, EXPOSE_LABEL } from '../../../../shared/model/networks/named-places.ts';
import { taskName, TASK_ID_LABEL } from '../../../../shared/model/names.ts';
import {
  addressesOf,
  isWildcard,
  portOptionsOf,
} from '../../../../shared/model/networks/port-options.ts';
import { isStubResolverPort, separateAddresses } from '../../../../shared/host/stub-resolver.ts';
import { serviceKey, STACK_LABEL } from '../../../../shared/model/stack-names.ts';
import { durationMs } from '../../../../shared/model/time.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  PortConfigProtocol,
  PortConfigPublishMode,
  PrivilegesAppArmorOptsAppArmorMode,
  PrivilegesSeccompOptsSeccompMode,
  type HealthConfig,
  type PortConfig,
  type Privileges,
  type ResourceRequirements,
} from '../../../../shared/wire/gen/types.ts';
import type { Duration } from '../../../../shared/wire/gen/well-known.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';
import { taskOomScore } from '../../../../shared/host/oom-score.ts';
import { resourceEnv } from '../resource-env.ts';
import { entrypointOf } from '../entrypoint.ts';
import { hostSettings } from './host-settings.ts';
import { type FileMount, storage } from './mounts.ts';
import {
  networkingConfig,
  networkSettings,
} from '../../../../shared/host/docker/network-settings.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { fieldProblems, fieldsOf } from '../../../../shared/model/labels/field-keys.ts';

const LABEL = 'com.docker.swarm';
export const NODE_ID_LABEL = `${LABEL}.node.id`;
export const SERVICE_NAME_LABEL = `${LABEL}.service.name`;

/** The default stop grace period. */
export const GRACE_MS = 10_000;

type HostConfig = NonNullable<Docker.ContainerCreateOptions['HostConfig']>;

/**
 * @param spec the task's container spec, expanded
 * @param api the minor number of the API version
 */
export function containerSettings(
  task: Task,
  spec: ContainerSpec,
  files: readonly FileMount[],
  api: number,
): Docker.ContainerCreateOptions {
  const ports = hostPorts(task);
  const networks = networkSettings(task);
  return {
    name: taskName(task),
    Image: spec.image,
    ...(spec.command.length > 0 && { Entrypoint: entrypointOf(spec) }),
    ...(spec.args.length > 0 && { Cmd: [...spec.args] }),
    Hostname: spec.hostname,
    ...(DOMAIN_NAME_LABEL in spec.labels && { Domainname: spec.labels[DOMAIN_NAME_LABEL] }),
    Env: [...spec.env, ...resourceEnv(task)],
    WorkingDir: spec.dir,
    User: spec.user,
    Labels: labels(task, spec),
    StopSignal: spec.stopSignal,
    StopTimeout: Math.ceil(durationMs(spec.stopGracePeriod, GRACE_MS) / 1000),
    Tty: spec.tty,
    OpenStdin: spec.openStdin,
    // For `skein run`, close the command's stdin when the client's input ends.
    ...(isRun(task.serviceAnnotations) && { StdinOnce: spec.openStdin }),
    ...(spec.healthcheck && { Healthcheck: healthcheck(spec.healthcheck) }),
    ExposedPorts: Object.fromEntries(
      [...ports.map(portKey), ...exposed(spec)].map((key) => [key, {}]),
    ),
    HostConfig: {
      ...resources(task.spec.resources),
      ...fields(task),
      ...spaces(spec),
      ...hostSettings(spec),
      ...storage(spec, files, api),
      NetworkMode: networks.mode,
      PortBindings: portBindings(task, ports),
      ...logConfig(task),
    },
    ...networkingConfig(task, api),
  };
}

const exposed = ({ labels: own }: ContainerSpec): string[] =>
  Array.from(own[EXPOSE_LABEL]?.match(/\d+/g) ?? [], (port) => `${port}/tcp`);

/**
 * Compose's project and service labels, by which log shippers and dashboards name containers. Compose ignores a
 * container that has only these.
 */
function composeLabels({ serviceAnnotations: service, spec }: Task): Record<string, string> {
  const stack = service.labels[STACK_LABEL];
  if (stack === undefined || !hasComposeDefaults(service) || isRun(service)) return {};
  return {
    'com.docker.compose.project': stack,
    'com.docker.compose.service': serviceKey(service, spec.networks),
  };
}

function labels(task: Task, spec: ContainerSpec): Record<string, string> {
  return {
    ...composeLabels(task),
    ...spec.labels,
    ...task.annotations.labels,
    [`${LABEL}.task`]: '',
    [TASK_ID_LABEL]: task.id,
    [`${LABEL}.task.name`]: taskName(task),
    [NODE_ID_LABEL]: task.nodeId,
    [`${LABEL}.service.id`]: task.serviceId,
    [SERVICE_NAME_LABEL]: task.serviceAnnotations.name,
  };
}

function resources(requirements: ResourceRequirements | undefined): HostConfig {
  const limits = requirements?.limits;
  const memory = limits?.memoryBytes ?? 0;
  const reserved = requirements?.reservations?.memoryBytes ?? 0;
  const swap = requirements?.swapBytes?.value;
  const swappiness = requirements?.memorySwappiness?.value;
  return {
    Memory: memory,
    NanoCpus: limits?.nanoCpus ?? 0,
    // The engine refuses a reservation above the limit, so only the limit is set then.
    ...(reserved > 0 && (memory === 0 || reserved <= memory) && { MemoryReservation: reserved }),
    // The engine refuses a swap limit without a memory limit.
    ...(swap !== undefined && memory > 0 && { MemorySwap: swap < 0 ? -1 : memory + swap }),
    ...(swappiness !== undefined && { MemorySwappiness: swappiness }),
  };
}

/** @throws FatalError for a label that is not valid, which a Docker Engine as leader stores unchecked */
function fields({ spec }: Task): HostConfig {
  for (const problem of fieldProblems(spec)) throw new FatalError(problem);
  return Object.fromEntries(fieldsOf(spec).map(([{ field }, text]) => [field, Number(text)]));
}

/** Groups, privileges, process limits and DNS settings. */
function spaces(spec: ContainerSpec): HostConfig {
  return {
    GroupAdd: [...spec.groups],
    ...(spec.init && { Init: spec.init.value }),
    ReadonlyRootfs: spec.readOnly,
    OomScoreAdj: taskOomScore(spec.oomScoreAdj),
    ...(spec.pidsLimit > 0 && { PidsLimit: spec.pidsLimit }),
    Sysctls: { ...spec.sysctls },
    CapAdd: [...spec.capabilityAdd],
    CapDrop: [...spec.capabilityDrop],
    Ulimits: spec.ulimits.map(({ name, soft, hard }) => ({ Name: name, Soft: soft, Hard: hard })),
    ExtraHosts: spec.hosts.flatMap(extraHosts),
    Dns: [...(spec.dnsConfig?.nameservers ?? [])],
    DnsSearch: [...(spec.dnsConfig?.search ?? [])],
    DnsOptions: [...(spec.dnsConfig?.options ?? [])],
    SecurityOpt: securityOptions(spec.privileges),
    Isolation: ['', 'process', 'hyperv'][spec.isolation] ?? '',
  };
}

/** From a line of a hosts file (`IP name alias…`) to the engine's `name:IP`. */
function extraHosts(line: string): string[] {
  const [address = '', ...names] = line.trim().split(/\s+/);
  return names.map((name) => `${name}:${address}`);
}

function securityOptions(privileges: Privileges | undefined): string[] {
  if (privileges === undefined) return [];
  const options: string[] = [];
  const { credentialSpec, selinuxContext: selinux, seccomp, apparmor } = privileges;
  if (credentialSpec?.source !== undefined) {
    const { case: kind, value } = credentialSpec.source;
    if (kind === 'config')
      throw new FatalError('credential specs from configs are supported only on Windows');
    options.push(`credentialspec=${kind}://${value}`);
  }
  if (selinux?.disable === true) options.push('label=disable');
  for (const part of ['user', 'role', 'type', 'level'] as const) {
    const value = selinux?.[part] ?? '';
    if (value !== '') options.push(`label=${part}:${value}`);
  }
  if (seccomp?.mode === PrivilegesSeccompOptsSeccompMode.UNCONFINED) {
    options.push('seccomp=unconfined');
  } else if (seccomp?.mode === PrivilegesSeccompOptsSeccompMode.CUSTOM) {
    options.push(`seccomp=${Buffer.from(seccomp.profile).toString()}`);
  }
  if (apparmor?.mode === PrivilegesAppArmorOptsAppArmorMode.DISABLED) {
    options.push('apparmor=unconfined');
  }
  if (privileges.noNewPrivileges) options.push('no-new-privileges');
  return options;
}

const nanos = (span: Duration | undefined): number => Math.round(durationMs(span) * 1e6);

/** Clients get a new task only once it is healthy, so Docker's 5 seconds would prolong every restart and failover. */
const START_INTERVAL_NANOS = 2e9;

export function healthcheck(
  config: HealthConfig,
): NonNullable<Docker.ContainerCreateOptions['Healthcheck']> {
  // An image's own check keeps the image's times.
  const isOwn = config.test.length > 0 && nanos(config.startPeriod) > 0;
  const StartInterval = nanos(config.startInterval) || (isOwn ? START_INTERVAL_NANOS : 0);
  return {
    Test: [...config.test],
    Interval: nanos(config.interval),
    Timeout: nanos(config.timeout),
    Retries: config.retries,
    StartPeriod: nanos(config.startPeriod),
    ...(StartInterval > 0 && { StartInterval }),
  };
}

const PROTOCOLS = ['tcp', 'udp', 'sctp'] as const;

/** The ports of a task that are published on its node. */
export function hostPorts(task: Task): readonly PortConfig[] {
  return (task.endpoint?.ports ?? []).filter(
    (port) => port.publishMode === PortConfigPublishMode.HOST,
  );
}

function portKey(port: PortConfig): string {
  return `${port.targetPort}/${PROTOCOLS[port.protocol] ?? 'tcp'}`;
}

/** A published port of 0 leaves the choice to the engine. */
type Binding = { readonly HostIp?: string; readonly HostPort: string };

/** The host addresses to which a port is bound. An empty list means all addresses. */
function hostAddresses(task: Task, port: PortConfig): readonly string[] {
  const asked = addressesOf(portOptionsOf(task.serviceAnnotations.labels, port));
  if (!asked.every(isWildcard) || !isStubResolverPort(port.publishedPort)) return asked;
  // A container's bindings cannot change, and IPv6 addresses often do.
  return separateAddresses().filter((address) => !address.includes(':'));
}

function portBindings(task: Task, ports: readonly PortConfig[]): Record<string, Binding[]> {
  const bindings: Record<string, Binding[]> = {};
  for (const port of ports) {
    const list = (bindings[portKey(port)] ??= []);
    const addresses = hostAddresses(task, port);
    const HostPort = port.publishedPort === 0 ? '' : String(port.publishedPort);
    if (addresses.length === 0) list.push({ HostPort });
    else list.push(...addresses.map((HostIp) => ({ HostIp, HostPort })));
  }
  return bindings;
}

/**
 * The published ports in the engine's bindings. A port bound for IPv4 and IPv6 is listed once, even if the numbers
 * differ.
 */
export function portsOf(bindings: EngineBindings, task: Task): PortConfig[] {
  const found = new Map<string, PortConfig>();
  for (const [key, hosts] of Object.entries(bindings)) {
    const [target = '', protocolName = 'tcp'] = key.split('/');
    const protocol = protocolOf(protocolName);
    for (const { HostPort } of ofOneFamily(hosts ?? [])) {
      const targetPort = Number(target);
      const asked = hostPorts(task).find(
        (port) => port.targetPort === targetPort && port.protocol === protocol,
      );
      // Skip the loopback bindings of src/shared/host/docker/reach.ts.
      if (asked === undefined) continue;
      found.set(`${key} ${HostPort}`, {
        name: asked.name,
        protocol,
        targetPort,
        publishedPort: Number(HostPort),
        publishMode: PortConfigPublishMode.HOST,
      });
    }
  }
  return [...found.values()];
}

type EngineBinding = { readonly HostIp?: string; readonly HostPort: string };
export type EngineBindings = Readonly<Record<string, readonly EngineBinding[] | null>>;

const ofOneFamily = (hosts: readonly EngineBinding[]): readonly EngineBinding[] => {
  const isV6 = ({ HostIp = '' }: EngineBinding): boolean => HostIp.includes(':');
  return hosts.every(isV6) ? hosts : hosts.filter((host) => !isV6(host));
};

function protocolOf(name: string): PortConfigProtocol {
  if (name === 'udp') return PortConfigProtocol.UDP;
  return name === 'sctp' ? PortConfigProtocol.SCTP : PortConfigProtocol.TCP;
}

function logConfig(task: Task): HostConfig {
  const driver = task.logDriver;
  // A service's options without a driver are for the engine's default driver.
  const hasOptions = Object.keys(task.spec.logDriver?.options ?? {}).length > 0;
  if (driver === undefined || (driver.name === '' && !hasOptions)) return {};
  return { LogConfig: { Type: driver.name, Config: { ...driver.options } } };
}
