/** Restarts the services that mount the Docker socket, so that they get the socket of the new managers (TKO7). */
import { RolloutError } from '../../../shared/client/rollout/failures.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { changeServices } from '../../../shared/client/rollout/change.ts';
import { isJob } from '../../../shared/model/checks/service-checks.ts';
import { withLabel } from '../../../shared/model/cluster-labels.ts';
import {
  labelledSocketMode,
  mountsSocket,
  SOCKET_LABEL,
} from '../../../shared/model/tasks/docker-socket.ts';
import {
  isHandingBack,
  localManagerOf,
  withHandingBack,
} from '../../../shared/model/nodes/local-manager.ts';
import { Code, RpcError, retryingConflicts } from '../../../shared/rpc/errors.ts';
import { withTask } from '../../../shared/spec/edit.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import type { ClusterSpec } from '../../../shared/wire/gen/specs.ts';
import { CommandError } from '../command-error.ts';
import { isKeptOnManagers } from './core/service-findings.ts';
import { isRunningReplica, type Workload } from './core/stopped-tasks.ts';
import { type Journey, nameOf } from './journey.ts';
import { someOf, workloadOf } from './tasks.ts';
import { LABELS } from '../../../shared/model/labels/table.ts';

/** A cluster label with the IDs of the services that are still to be restarted, so that the command can resume. */
const PENDING_LABEL = LABELS.socketHandover.key;

/** Managers label their engines within seconds of a Skein manager becoming the leader. */
const LABELS_TIMEOUT_MS = 30_000;

const pendingIn = (spec: ClusterSpec): readonly string[] =>
  spec.annotations.labels[PENDING_LABEL]?.split(',') ?? [];

const withPending = (spec: ClusterSpec, ids: readonly string[]): ClusterSpec =>
  withLabel(spec, PENDING_LABEL, ids.length === 0 ? undefined : ids.join(','));

const modeOf = ({ spec }: Service): ReturnType<typeof labelledSocketMode> =>
  labelledSocketMode(spec.annotations.labels);

const wantsSkeinSocket = (service: Service): boolean =>
  mountsSocket(service.spec.task) && modeOf(service) !== 'engine';

const hasSkeinSocket = ({ spec }: Node): boolean => localManagerOf(spec)?.sockets !== undefined;

const namesOf = (services: readonly Service[]): string =>
  someOf(services.map(({ spec }) => spec.annotations.name).toSorted());

/** Jobs are left out: an update would run them again, and their next run gets the new socket anyway. */
function toRestart({ services, tasks }: Workload, nodes: readonly Node[]): readonly Service[] {
  const nodeIds = new Set(nodes.filter(hasSkeinSocket).map(({ id }) => id));
  const there = tasks.filter((task) => isRunningReplica(task) && nodeIds.has(task.nodeId));
  const ids = new Set(there.map(({ serviceId }) => serviceId));
  return services.filter(
    (service) => ids.has(service.id) && wantsSkeinSocket(service) && !isJob(service.spec),
  );
}

function keptOnManagers({ services, tasks }: Workload, engines: readonly Node[]): Service[] {
  const running = Map.groupBy(tasks.filter(isRunningReplica), ({ serviceId }) => serviceId);
  return services.filter(wantsSkeinSocket).filter(({ id, spec }) =>
    isKeptOnManagers({
      constraints: spec.task.placement?.constraints ?? [],
      runsOnlyOnManagers:
        running.get(id)?.every(({ nodeId }) => engines.some((node) => node.id === nodeId)) ?? false,
    }),
  );
}

/**
 * Records which services the takeover will restart. Call it while a Skein manager leads, before any demotion.
 *
 * @throws CommandError without `force`, if a service would lose the swarm API
 */
export async function planHandover(
  journey: Journey,
  force: boolean,
  labelsTimeoutMs = LABELS_TIMEOUT_MS,
): Promise<void> {
  const { control } = journey.cluster;
  const { services } = await control.ListServices({});
  if (!services.some(wantsSkeinSocket)) return;
  const deadlineMs = performance.now() + labelsTimeoutMs;
  let lacking: readonly Node[] = [];
  await journey.until(async () => {
    lacking = (await journey.managers('engine')).filter((node) => !hasSkeinSocket(node));
    if (lacking.length === 0 || performance.now() >= deadlineMs) return undefined;
    return `engines without a Skein manager on their host: ${someOf(lacking.map(nameOf))}`;
  });
  const workload = await workloadOf(control);
  const needy = keptOnManagers(workload, await journey.managers('engine'));
  if (lacking.length > 0 && needy.length > 0 && !force) {
    throw new CommandError(
      `cannot hand over the Docker socket of ${namesOf(needy)}: no Skein manager serves it on ` +
        `${someOf(lacking.map(nameOf))}; start a manager as root on each of these hosts, or use --force`,
    );
  }
  const restarted = toRestart(workload, await journey.nodes());
  const ids = restarted.map(({ id }) => id);
  await journey.changeSpec((spec) => withPending(spec, ids));
  announce(journey, restarted, "Skein's");
}

/**
 * Names the services that the way back will restart.
 *
 * @throws CommandError without `force`, if a service needs the read-only socket, which Docker does not have
 */
export async function announceHandback(journey: Journey, force: boolean): Promise<void> {
  const workload = await workloadOf(journey.cluster.control);
  const readOnly = workload.services.filter(
    (service) => wantsSkeinSocket(service) && modeOf(service) === 'read-only',
  );
  if (readOnly.length > 0 && !force) {
    throw new CommandError(
      `cannot hand the swarm back: Docker has no read-only socket for ${namesOf(readOnly)}; give ` +
        `them the full one with "skein service update --label-rm ${SOCKET_LABEL} SERVICE", or use --force`,
    );
  }
  announce(journey, await handedBack(journey), "the engine's");
}

/** A restart would only stop a read-only service. */
async function handedBack(journey: Journey): Promise<readonly Service[]> {
  const services = toRestart(await workloadOf(journey.cluster.control), await journey.nodes());
  return services.filter((service) => modeOf(service) === 'cluster');
}

/** From here on new tasks get the engine's socket. Call it when the engines are managers again. */
export async function planHandback(journey: Journey): Promise<void> {
  const ids = (await handedBack(journey)).map(({ id }) => id);
  await journey.changeSpec((spec) =>
    isHandingBack(spec) ? spec : withHandingBack(withPending(spec, ids), true),
  );
}

function announce(journey: Journey, services: readonly Service[], whose: string): void {
  if (services.length === 0) return;
  journey.report(
    `These services will be restarted, one at a time, to get ${whose} socket: ${namesOf(services)}.`,
  );
}

/** Restarts the recorded services. Returns the errors of those that did not converge. */
export async function restartPending(journey: Journey): Promise<readonly string[]> {
  const failures: string[] = [];
  for (const id of pendingIn((await theCluster(journey.cluster.control)).spec)) {
    const store = async (): Promise<Service[]> => {
      const service = await forceUpdate(journey, id).catch((error: unknown) => {
        // Docker may have accepted a spec that Skein refuses. The other services still need their socket.
        if (!(error instanceof RpcError) || error.code !== Code.INVALID_ARGUMENT) throw error;
        failures.push(`cannot update service ${id}: ${error.message}`);
        return undefined;
      });
      // A resumed command must not restart the service again.
      await journey.changeSpec((spec) =>
        withPending(
          spec,
          pendingIn(spec).filter((each) => each !== id),
        ),
      );
      if (service === undefined) return [];
      journey.report(`Restarting ${service.spec.annotations.name}`);
      return [service];
    };
    const change = { verb: 'update', serviceIds: [id], store } as const;
    await changeServices(journey.cluster, change, journey.wait).catch((error: unknown) => {
      if (!(error instanceof RolloutError)) throw error;
      failures.push(error.message);
    });
  }
  return failures;
}

/** Undefined if the service has been removed. */
function forceUpdate({ cluster: { control } }: Journey, id: string): Promise<Service | undefined> {
  return retryingConflicts(async () => {
    const [service] = (await control.ListServices({ filters: { idPrefixes: [id] } })).services;
    if (service === undefined) return undefined;
    const spec = withTask(service.spec, { forceUpdate: service.spec.task.forceUpdate + 1 });
    const request = { serviceId: id, serviceVersion: service.meta.version, spec };
    return (await control.UpdateService(request)).service;
  });
}
