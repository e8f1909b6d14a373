/** The services of Compose files that Swarm's defaults harm (MNG18). */
import type { Control } from '../../../../shared/client/cluster.ts';
import { isJob } from '../../../../shared/model/checks/service-checks.ts';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { isNamedVolume } from '../../../../shared/model/data/data.ts';
import { needsOf } from '../../../../shared/model/depends-on.ts';
import { routedPorts } from '../../../../shared/model/routes/routed-ports.ts';
import { isServer } from '../../../../shared/model/services/servers.ts';
import { BRIEF } from '../../../../shared/rpc/brief.ts';
import { containerOf } from '../../../../shared/spec/edit.ts';
import { DOCKER_LABEL } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Verdict } from './finding.ts';

/** A service with the value `swarm` has chosen them. */
const hasOldDefaults = ({ spec }: Service): boolean =>
  DOCKER_LABEL in spec.annotations.labels &&
  !(DEFAULTS_LABEL in spec.annotations.labels) &&
  !isJob(spec);

export async function readRepeating(
  control: Control,
  services: readonly Service[],
): Promise<ReadonlySet<string>> {
  const serviceIds = services
    .filter((each) => hasOldDefaults(each) && !each.spec.task.restart && !isServer(each.spec))
    .map(({ id }) => id);
  if (serviceIds.length === 0) return new Set();
  const filters = { serviceIds, desiredStates: [TaskState.SHUTDOWN] };
  const { tasks } = await control.ListTasks({ filters }, { metadata: BRIEF });
  const completed = tasks.filter(({ status }) => status.state === TaskState.COMPLETE);
  // A server exits with 0 now and then, because someone has stopped it.
  const runs = [...Map.groupBy(completed, ({ serviceId }) => serviceId)];
  return new Set(runs.flatMap(([id, { length }]) => (length > 1 ? id : [])));
}

function filesDataByHostname({ spec }: Service): boolean {
  const { image, hostname, env, mounts } = containerOf(spec);
  return (
    /(?:^|\/)rabbitmq(?:[:@]|$)/.test(image) &&
    hostname === '' &&
    !env.some((each) => /^RABBITMQ_NODE_?NAME=.*@/.test(each)) &&
    mounts.some(isNamedVolume)
  );
}

function isBehindRoute({ spec: { annotations } }: Service, services: readonly Service[]): boolean {
  const needs = services
    .map(({ spec }) => spec.annotations.labels)
    .flatMap((labels) => (routedPorts(labels).length > 0 ? needsOf(labels) : []));
  return (
    routedPorts(annotations.labels).length === 0 &&
    needs.some(({ name, condition }) => name === annotations.name && condition !== 'completed')
  );
}

export function* ofSwarmDefaults(
  service: Service,
  {
    repeating,
    services,
  }: { readonly repeating: ReadonlySet<string>; readonly services: readonly Service[] },
): Iterable<Verdict> {
  if (!hasOldDefaults(service)) return;
  const { name } = service.spec.annotations;
  const compose = `deploy: { labels: { ${DEFAULTS_LABEL}: ${COMPOSE_DEFAULTS} } }`;
  const fix = { code: 'swarm-defaults', severity: 'risk', compose } as const;
  const change = "Give it Compose's defaults. That deploy restarts its tasks, and no others";
  if (repeating.has(service.id)) {
    const text = `service ${name} has Swarm's defaults, so it runs again whenever it exits with 0`;
    yield { ...fix, text, advice: `${change}. If it should repeat, set "restart: always" instead` };
  } else if (filesDataByHostname(service)) {
    const text = `service ${name} has Swarm's defaults, so each task has a new host name, under which RabbitMQ starts without its queues`;
    yield { ...fix, text, advice: `${change}, so let its queues empty first` };
  } else if (service.spec.update === undefined && isBehindRoute(service, services)) {
    const text = `service ${name} has Swarm's defaults, so its updates fail requests, and a release that crashes leaves it down`;
    yield { ...fix, text, advice: change };
  }
}
