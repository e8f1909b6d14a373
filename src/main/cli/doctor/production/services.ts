/** What the loss of a host does to a service's tasks, and to its data outside tracked volumes. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isJob } from '../../../../shared/model/checks/service-checks.ts';
import {
  type DataUse,
  dataText,
  isNamedVolume,
  declaredSpecData,
} from '../../../../shared/model/data/data.ts';
import { DATA_LABEL, replicasShare, SHARED } from '../../../../shared/model/data/data-sharing.ts';
import { BIND_LABEL, bindModeOf, protectionText } from '../../../../shared/model/data/node-data.ts';
import { withDependencies } from '../../../../shared/model/depends-on.ts';
import { networkDriver } from '../../../../shared/model/networks/networks.ts';
import { stickyAdvice } from '../../../../shared/model/routes/http-routes.ts';
import { declaresPort } from '../../../../shared/model/services/declared-ports.ts';
import { isServer } from '../../../../shared/model/services/servers.ts';
import { isStopped } from '../../../../shared/model/stopped.ts';
import { volumeNameOf } from '../../../../shared/model/data/volume-names.ts';
import { isSticky, localVolumesOf } from '../../../../shared/model/data/volumes.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { TaskFate } from '../../../../shared/wire/gen/consequences.ts';
import type { ServiceData } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import {
  PortConfigPublishMode,
  RestartPolicyRestartCondition,
} from '../../../../shared/wire/gen/types.ts';
import { VolumeMode } from '../../../../shared/wire/gen/volume_records.ts';
import { startsFirst } from '../../../../shared/model/services/routed-updates.ts';
import type { Facts } from './facts.ts';
import { ADD_NODE, type Finding, type Fix, type Verdict } from './finding.ts';
import { gatherCommands, shareCommand } from '../../../../shared/client/consequences/fixes.ts';
import { scheduleOf } from '../../../../shared/model/services/schedule.ts';
import { ofSwarmDefaults } from './swarm-defaults.ts';
import { OWN_CONSTRAINT } from '../../../../shared/model/tasks/host-access.ts';

type Placed = Verdict & Pick<Finding, 'hosts'>;

const nameOf = ({ spec }: Service): string => spec.annotations.name;
const replicasOf = ({ spec: { mode } }: Service): bigint | undefined =>
  mode?.case === 'replicated' ? mode.value.replicas : undefined;
const hostsOf = (facts: Facts, service: Service): readonly string[] =>
  facts.hosts.of(facts.runningOf(service).map(({ nodeId }) => nodeId));

/** Through a volume with `o: bind`. */
const isBoundVolume = ({ kind, mount }: DataUse): boolean =>
  kind === 'directory' && mount !== undefined && isNamedVolume(mount);

/** The volumes and directories that a service writes to. The cluster lists the directories of a single replica, so its other binds are files. */
const localWrites = (service: Service, data: ServiceData | undefined): readonly DataUse[] =>
  declaredSpecData(service.spec).filter((use) => {
    if (use.kind !== 'directory') return use.writes && use.kind === 'volume';
    const isListed = data?.directories.some(({ path }) => path === use.key) === true;
    return use.writes && (isListed || isBoundVolume(use) || replicasOf(service) !== 1n);
  });

/** How to get a second host for these services; undefined if they have one. */
export function secondHostFix(
  { hosts }: Facts,
  host: string,
  services: readonly Service[],
): Fix | undefined {
  const constraints = [
    ...new Set(services.flatMap(({ spec }) => spec.task.placement?.constraints ?? [])),
  ];
  if (hosts.hasOther(host, constraints)) return undefined;
  const written = constraints.filter((each) => !OWN_CONSTRAINT.test(each));
  if (hosts.hasOther(host, written))
    return { advice: 'Run a current Skein worker with Docker, as root, on another node' };
  if (hosts.hasOther(host, []))
    return {
      advice: `Make another node meet the constraints ${written.join(', ')}, or remove them`,
    };
  const hasIdle = hosts.nodes.some(({ id }) => !hosts.isOn(id, host));
  return {
    advice: hasIdle ? 'Make another node ready and active, or add one' : '',
    commands: [ADD_NODE],
  };
}

/** Whether its clients reach it at its own host's address. */
const hasHostAddress = ({ networks }: Facts, { spec }: Service): boolean =>
  spec.endpoint?.ports.some(({ publishMode }) => publishMode === PortConfigPublishMode.HOST) ||
  spec.task.networks.some(({ target }) =>
    networks.some((each) => each.id === target && networkDriver(each.spec) === 'host'),
  );

function spreadFix(facts: Facts, service: Service, data: ServiceData | undefined): Fix {
  const name = nameOf(service);
  const replicas = replicasOf(service);
  if (replicas === undefined)
    return {
      advice: `Find out why its other tasks do not run: ${skeinCommand('service', 'ps', name)}`,
    };
  const uses = localWrites(service, data);
  const shared = uses.find((use) => use.kind === 'directory' && replicasShare(service.spec, use));
  if (shared !== undefined)
    return {
      advice: `All replicas run on the host of ${dataText(shared)}. Move that data to a named volume with a standby copy, or to shared storage`,
    };
  if (data !== undefined || uses.length > 0)
    return { advice: 'Run replicas on several hosts only if each can have its own data' };
  if (hasHostAddress(facts, service))
    return {
      advice:
        "Its clients know only this host's address. Give it a route, or a port that all nodes publish, and let the clients use several hosts",
    };
  if (replicas > 1n) {
    const spread = startsFirst(service.spec) ? ['rebalance'] : ['service', 'restart'];
    return { commands: [skeinCommand(...spread, name)] };
  }
  return {
    advice: `Add a replica, unless it must run only once or keeps shared state in memory${stickyAdvice(service.spec)}`,
    commands: [skeinCommand('service', 'scale', `${name}=2`)],
    compose: 'deploy: { replicas: 2 }',
  };
}

/** Whether clients are known to wait for it. The work of any other service, such as a worker or a scheduler, is only delayed. */
function hasClients({ services }: Facts, service: Service): boolean {
  const servers = services.filter(({ spec }) => isServer(spec));
  return declaresPort(service.spec) || withDependencies(servers, services).has(service);
}

function* ofTasks(facts: Facts, service: Service, data: ServiceData | undefined): Iterable<Placed> {
  const { spec } = service;
  if (isJob(spec) || isStopped(spec) || replicasOf(service) === 0n) return;
  const name = nameOf(service);
  const hosts = hostsOf(facts, service);
  const [host] = hosts;
  const condition = facts.conditionOf(service);
  // Its tasks have done their work.
  if (condition?.state === 'idle') return;
  const isDown = host === undefined || condition?.state === 'down';
  if (isDown || condition?.state === 'degraded') {
    const [cause] = condition?.causes ?? [];
    yield {
      code: isDown ? 'not-running' : 'degraded',
      severity: isDown ? 'outage' : 'risk',
      hosts: [],
      text: `service ${name} is already ${isDown ? 'down' : 'degraded'}${cause ? `: ${cause.reason}` : ''}`,
      advice: `Begin with: ${cause?.command || skeinCommand('service', 'ps', name)}`,
    };
  }
  if (host === undefined) return;
  // The volume's own finding says when the service is back.
  const followsVolume = facts.volumes.some(
    ({ record, usedBy }) => isSticky(record?.mode) && usedBy.includes(name),
  );
  if (hosts.length > 1 || followsVolume) return;
  const lack = secondHostFix(facts, host, [service]);
  const effects = facts.losses.get(host)?.services.filter((each) => each.service === name);
  const isReplaced =
    facts.hosts.keepsQuorumWithout(host) &&
    effects?.some(({ fate }) => fate === TaskFate.MOVES) === true;
  const cause = effects?.find(({ fate }) => fate !== TaskFate.MOVES)?.cause;
  const outage = `stays down${cause === undefined || lack !== undefined ? '' : `: ${cause}`}`;
  const recovery = hasHostAddress(facts, service)
    ? 'starts on another host, but stays down at the address that its clients use'
    : 'is down until it has started on another host';
  // A second scheduler would run everything twice.
  const isWorker = replicasOf(service) === 1n && !hasClients(facts, service);
  const workerSeverity = isReplaced ? 'note' : 'risk';
  yield {
    code: replicasOf(service) === 1n ? 'single-replica' : 'single-host',
    severity: isWorker ? workerSeverity : 'outage',
    hosts,
    text: `service ${name} ${isReplaced ? recovery : outage}`,
    ...(localWrites(service, data).some(isBoundVolume)
      ? {
          advice:
            'Keep it on this host until its data is in a volume without driver options, or on shared storage',
        }
      : (lack ?? (isWorker ? {} : spreadFix(facts, service, data)))),
  };
}

/** A volume that holds the job on its host has a finding of its own. */
function* ofSchedule(facts: Facts, service: Service): Iterable<Placed> {
  if (scheduleOf(service.spec) === undefined || isStopped(service.spec)) return;
  const name = nameOf(service);
  for (const [host, loss] of facts.losses) {
    const wait = loss.services.find(
      (each) => each.service === name && each.fate === TaskFate.WAITS,
    );
    if (wait === undefined || wait.volumeIds.length > 0) continue;
    yield {
      code: 'single-host',
      severity: 'risk',
      hosts: [host],
      text: `scheduled job ${name} cannot run: ${wait.cause}`,
      ...secondHostFix(facts, host, [service]),
    };
  }
}

/** Volumes of which each node has its own. */
function* ofUntracked(facts: Facts, service: Service): Iterable<Placed> {
  for (const { source, readonly } of localVolumesOf(service.spec.task)) {
    if (readonly) continue;
    const tasks = facts.runningOf(service).map((task) => {
      const { name } = volumeNameOf(source, task);
      return {
        nodeId: task.nodeId,
        volumes: facts.volumes.filter((each) => [name, source].includes(each.name)),
      };
    });
    const own = tasks.filter(
      ({ nodeId, volumes }) => !volumes.some(({ nodeIds }) => nodeIds.includes(nodeId)),
    );
    // A job or a stopped service has left its data on nodes that the cluster does not know.
    const idle =
      tasks.length > 0
        ? []
        : facts.volumes.filter(({ name, mode }) => name === source && mode === VolumeMode.PER_NODE);
    if (own.length + idle.length === 0) continue;
    const base = {
      code: 'per-node-volume',
      hosts: facts.hosts.of(own.map(({ nodeId }) => nodeId)),
      text: `service ${nameOf(service)} loses that host's own volume ${source}, which can get no copy or backup`,
    };
    const isChosen = [...idle, ...own.flatMap(({ volumes }) => volumes)].some(
      ({ writtenMode }) => writtenMode === VolumeMode.PER_NODE,
    );
    const advice =
      'Keep the replicas on one volume with mode follow, or give each replica a new volume with {{.Task.Slot}} in its name. If the data may be ' +
      `lost, declare that: ${skeinCommand('volume', 'update', '--mode', 'per-node', source)}`;
    yield isChosen ? { ...base, severity: 'note' } : { ...base, severity: 'data-loss', advice };
  }
}

function* ofOtherData(
  facts: Facts,
  service: Service,
  data: ServiceData | undefined,
): Iterable<Placed> {
  const name = nameOf(service);
  const isChosen = bindModeOf(service.spec) === 'unpinned';
  const advice = isChosen
    ? ''
    : 'Copy the data into a named volume, or mount it read-only. If it may be lost, and replicas need not share it, declare that: ' +
      skeinCommand('service', 'update', '--label-add', `${BIND_LABEL}=unpinned`, name);
  for (const { path, nodeIds } of data?.directories ?? []) {
    const text = `service ${name} loses the bind mount ${path}, which Skein cannot copy or back up`;
    yield {
      code: 'bind-mount',
      severity: isChosen ? 'note' : 'data-loss',
      hosts: facts.hosts.of(nodeIds),
      text,
      advice,
    };
  }
  for (const { path, nodeIds } of data?.stateFiles ?? []) {
    yield {
      code: 'bind-mount',
      severity: 'data-loss',
      hosts: facts.hosts.of(nodeIds),
      text: `service ${name} loses its changes to the file ${path}, which Skein cannot copy or back up`,
      advice,
    };
  }
  for (const use of localWrites(service, data)) {
    if (use.kind !== 'directory' || data?.directories.some(({ path }) => path === use.key))
      continue;
    const source = use.mount?.source ?? use.name;
    const [what, severity] = isBoundVolume(use)
      ? ([`volume ${source}, a bind mount of ${use.name}`, 'data-loss'] as const)
      : ([`the bind mount ${source}`, 'risk'] as const);
    yield {
      code: 'bind-mount',
      severity: isChosen ? 'note' : severity,
      hosts: hostsOf(facts, service),
      text: `service ${name} loses ${what}, unless that is on shared storage`,
      advice,
    };
  }
}

function* ofAnonymous(
  facts: Facts,
  service: Service,
  data: ServiceData | undefined,
): Iterable<Placed> {
  const name = nameOf(service);
  for (const { target, names, isUnwritten, isBackedUp } of data?.nodeIds.length
    ? data.anonymousVolumes
    : []) {
    // Such a volume has findings of its own.
    if (isBackedUp) continue;
    yield {
      ...((names.length > 0 || isUnwritten) && { part: 'backup' }),
      code: 'anonymous-volume',
      severity: 'data-loss',
      hosts: hostsOf(facts, service),
      text: `service ${name} loses the anonymous volume at ${target}`,
      advice: `${protectionText(name, target)}. If it may be lost, mount a tmpfs there`,
    };
  }
}

/** A stack's service whose replicas would share their data if it were created today. */
function* ofOldDefault(
  facts: Facts,
  service: Service,
  data: ServiceData | undefined,
): Iterable<Placed> {
  const { spec } = service;
  const { name, labels } = spec.annotations;
  if (stackOf(service) === undefined || replicasOf(service) === undefined || DATA_LABEL in labels)
    return;
  const labelled = {
    ...spec,
    annotations: { ...spec.annotations, labels: { ...labels, [DATA_LABEL]: SHARED } },
  };
  const apart = localWrites(service, data).filter((use) => {
    const policy = facts.volumes.find((each) => each.name === use.key)?.writtenMode || undefined;
    return replicasShare(labelled, use, policy) && !replicasShare(spec, use, policy);
  });
  if (apart.length === 0) return;
  const isSplit = hostsOf(facts, service).length > 1;
  yield {
    code: 'unshared-data',
    severity: 'risk',
    hosts: [],
    text: `replicas of service ${name} on different hosts ${isSplit ? 'do' : 'would'} not share ${apart.map(dataText).join(', ')}`,
    advice: isSplit ? 'Bring them to one host. The data on the others is kept, but not merged' : '',
    commands: gatherCommands(isSplit ? [spec] : [], shareCommand(name)),
    compose: `deploy: { labels: { ${DATA_LABEL}: ${SHARED} } }`,
  };
}

/** A scheduled job that fails after its work repeats that work until it succeeds. */
function* ofRetries({ spec }: Service): Iterable<Placed> {
  const { name } = spec.annotations;
  const { condition, maxAttempts = 0 } = spec.task.restart ?? {};
  if (scheduleOf(spec) === undefined || condition === RestartPolicyRestartCondition.NONE) return;
  if (maxAttempts > 0) return;
  yield {
    code: 'endless-retries',
    severity: 'risk',
    hosts: [],
    text: `scheduled job ${name} is retried without limit when it fails, and repeats its work each time`,
    commands: [skeinCommand('service', 'update', '--restart-condition', 'none', name)],
    compose: 'restart: "no"',
  };
}

export const ofServices = (facts: Facts): Iterable<Finding> =>
  facts.services.flatMap((service) => {
    const name = nameOf(service);
    const data = facts.serviceData.find((each) => each.service === name);
    return [
      ...ofTasks(facts, service, data),
      ...ofSchedule(facts, service),
      ...ofUntracked(facts, service),
      ...ofOtherData(facts, service, data),
      ...ofAnonymous(facts, service, data),
      ...ofOldDefault(facts, service, data),
      ...ofRetries(service),
      ...[...ofSwarmDefaults(service, facts)].map((each) => ({ ...each, hosts: [] })),
    ].map((each): Finding => ({ ...each, kind: 'service', name, stack: stackOf(service) ?? '' }));
  });
