/** Derives the job of a one-off command from a service (RUN1). */
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import {
  GROUP_CONSTRAINTS_LABEL,
  GROUP_LABEL,
  GROUP_RESERVATIONS_LABEL,
} from '../../../../shared/model/data/data-groups.ts';
import { DATA_LABEL, FILES_LABEL } from '../../../../shared/model/data/data-sharing.ts';
import { SOCKET_LABEL } from '../../../../shared/model/tasks/docker-socket.ts';
import { isHostLabel } from '../../../../shared/model/tasks/host-access.ts';
import { LOG_STORE_LABEL } from '../../../../shared/model/monitoring/log-store.ts';
import { PULL_LABEL } from '../../../../shared/model/images/pull-policy.ts';
import {
  DETACHED_LABEL,
  isRun,
  RUN_LABEL,
  SHARES_VOLUMES_LABEL,
} from '../../../../shared/model/services/runs.ts';
import {
  keptFileAt,
  keptFileText,
  MOUNT_LABELS,
  mountLabelKey,
  OWNED,
} from '../../../../shared/model/data/mount-labels.ts';
import { allowsAccess } from '../../../../shared/model/tasks/task-access.ts';
import { failedPrecondition, found, invalidArgument } from '../../../../shared/rpc/refusals.ts';
import { containerOf } from '../../../../shared/spec/edit.ts';
import { CLUSTER_LABEL } from '../../../../shared/stack/labels.ts';
import { Service } from '../../../../shared/wire/gen/objects.ts';
import type { CreateRunRequest } from '../../../../shared/wire/gen/runs.ts';
import {
  type ContainerSpec,
  EndpointSpecResolutionMode,
  ServiceSpec,
} from '../../../../shared/wire/gen/specs.ts';
import {
  type Annotations,
  type Mount,
  RestartPolicyRestartCondition,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import type { View } from '../../../cluster/store/view.ts';
import { dataOfRun, writesOnlySharedFiles } from './data.ts';
import { hostGroupOf } from '../../../workloads/volumes/host-groups.ts';
import { placedTasksOf } from '../volumes/host-pin.ts';
import { workerConstraint } from '../../../../shared/model/labels/label.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';

/** Any other node would start the task without its client. */
export const CAN_RUN = workerConstraint(LABELS.run);
const NAME = { max: 63, random: 6 } as const;

/** Other labels could make a proxy, a scheduler or a monitor treat the run as the service. */
const KEPT_LABELS: ReadonlySet<string> = new Set([
  CLUSTER_LABEL,
  'com.docker.stack.namespace',
  LABELS.runtime.key,
  SOCKET_LABEL,
  PULL_LABEL,
  LOG_STORE_LABEL,
]);

const kept = (labels: Annotations['labels']): Annotations['labels'] =>
  Object.fromEntries(
    Object.entries(labels).filter(([key]) => KEPT_LABELS.has(key) || isHostLabel(key)),
  );

/** A drill must not write to the service's files, or relabel or create its directories. */
const mountLabels = (
  labels: Annotations['labels'],
  kind: RunPlace['kind'],
): Annotations['labels'] =>
  Object.fromEntries(
    Object.entries(labels).flatMap(([key, value]) => {
      if (!Object.values(MOUNT_LABELS).some((prefix) => key.startsWith(prefix))) return [];
      if (kind === 'run' || key.startsWith(MOUNT_LABELS.tmpfs)) return [[key, value]];
      return key.startsWith(MOUNT_LABELS.file) ? [[key, OWNED]] : [];
    }),
  );

type RunPlace = {
  readonly kind: 'run' | 'drill';
  /** Random, for the name. */
  readonly id: string;
  readonly mounts: readonly Mount[];
  /** The targets of the data that another task writes to. */
  readonly readOnly?: readonly string[];
  /** Labels that place new data. */
  readonly placing?: Annotations['labels'];
  /** In addition to the service's. */
  readonly constraints: readonly string[];
};

function annotationsOf(
  { name, labels }: Annotations,
  request: CreateRunRequest,
  { kind, id, placing }: RunPlace,
): Init<Annotations> {
  const suffix = `-${kind}-${id.slice(-NAME.random)}`;
  return {
    name: name.slice(0, NAME.max - suffix.length) + suffix,
    labels: {
      ...kept(labels),
      ...mountLabels(labels, kind),
      ...placing,
      [RUN_LABEL]: name,
      // Output that a client receives may be a dump or a shell session.
      ...(request.detach ? { [DETACHED_LABEL]: 'true' } : { [LOG_STORE_LABEL]: 'false' }),
      ...(request.writeVolumes && { [SHARES_VOLUMES_LABEL]: 'true' }),
    },
  };
}

const keyOf = (variable: string): string | undefined => variable.split('=', 1)[0];

function containerFor(
  container: ContainerSpec,
  request: CreateRunRequest,
  { kind, readOnly = [] }: RunPlace,
): Init<ContainerSpec> {
  const { command, entrypoint, env, image } = request;
  const replaced = new Set(env.map(keyOf));
  const readOnlyFiles = readOnly.flatMap((target) => {
    const file = keptFileAt(container.labels, target);
    if (file === undefined) return [];
    return [[mountLabelKey('file', target), keptFileText({ ...file, writes: false })] as const];
  });
  return {
    ...container,
    // The service's login must not go to another registry.
    ...(image !== '' && { image, pullOptions: undefined }),
    ...(entrypoint.length > 0 && { command: entrypoint }),
    ...(command.length + entrypoint.length > 0 && { args: command }),
    env: [
      ...container.env.filter((each) => !replaced.has(keyOf(each))),
      // A spec's variables are templates.
      ...env.map((each) => each.replaceAll('{{', '{{"{{"}}')),
    ],
    user: request.user || container.user,
    dir: request.workingDir || container.dir,
    tty: request.tty,
    openStdin: request.stdin && !request.detach,
    labels: {
      ...kept(container.labels),
      ...mountLabels(container.labels, kind),
      ...Object.fromEntries(readOnlyFiles),
    },
    hostname: '',
    healthcheck: { test: ['NONE'] },
  };
}

/** A run of a service that is not deployed creates its volumes, which must be where the service's group will need them. */
const groupLabels = ({ spec }: Service): Annotations['labels'] =>
  Object.fromEntries(
    Object.entries(spec.annotations.labels).filter(([key]) =>
      [
        DATA_LABEL,
        FILES_LABEL,
        GROUP_LABEL,
        GROUP_CONSTRAINTS_LABEL,
        GROUP_RESERVATIONS_LABEL,
      ].some((each) => each === key),
    ),
  );

/** The stored service, or the request's spec in its place (RUN6). */
function serviceOf(view: View, { serviceId, spec }: CreateRunRequest): Service {
  const stored =
    spec === undefined
      ? found(view.services.get(serviceId), 'service', serviceId)
      : (view.services.byName(spec.annotations.name) ?? { ...Service.create(), spec });
  for (const { annotations } of [stored.spec, spec ?? stored.spec]) {
    if (isRun(annotations)) throw failedPrecondition('it is a one-off command itself');
    if (!allowsAccess(annotations.labels))
      throw failedPrecondition('the service forbids it (x-skein.exec)');
  }
  if (spec !== undefined && spec.task.runtime?.case !== 'container')
    throw invalidArgument('the service spec has no container');
  return { ...stored, spec: spec ?? stored.spec };
}

/** @param id random, for the name */
export function planRun(
  view: View,
  request: CreateRunRequest,
  id: string,
): { readonly spec: ServiceSpec; readonly readOnly: readonly string[] } {
  const service = serviceOf(view, request);
  const writeVolumes = request.writeVolumes || writesOnlySharedFiles(view, service);
  const { mounts, readOnly, node, needsConstraint } = dataOfRun(view, service, writeVolumes);
  if (!(node === undefined ? [...view.nodes.all()] : [node]).some(constraintTest([CAN_RUN]))) {
    const lacking =
      node === undefined ? 'the cluster has none' : `its data is on ${node.description?.hostname}`;
    throw failedPrecondition(
      `that needs a Skein node of this version with the Docker executor, but ${lacking}; use "skein exec" instead`,
    );
  }
  // A tmpfs volume and a socket differ between hosts, although they hold no data.
  const [near] = hostGroupOf(view, service).flatMap((member) => placedTasksOf(view, member));
  const nodeId = node === undefined ? near?.nodeId : needsConstraint ? node.id : undefined;
  const constraints = nodeId === undefined ? [] : [`node.id==${nodeId}`];
  return {
    spec: runSpecOf(
      service,
      { ...request, writeVolumes },
      {
        kind: 'run',
        readOnly,
        id,
        mounts,
        constraints,
        ...(service.id === '' && { placing: groupLabels(service) }),
      },
    ),
    readOnly,
  };
}

export function runSpecOf(
  service: Service,
  request: CreateRunRequest,
  place: RunPlace,
): ServiceSpec {
  const { annotations, task } = service.spec;
  const { placement, resources } = task;
  const { mounts, constraints } = place;
  return ServiceSpec.create({
    annotations: annotationsOf(annotations, request, place),
    mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
    endpoint: { mode: EndpointSpecResolutionMode.DNSRR },
    task: {
      ...task,
      runtime: {
        case: 'container',
        value: { ...containerFor(containerOf(service.spec), request, place), mounts },
      },
      networks: task.networks.map((network) => ({ ...network, aliases: [], addresses: [] })),
      restart: { condition: RestartPolicyRestartCondition.NONE },
      // The node with the data may have no room for a second reservation.
      resources: resources && {
        ...resources,
        reservations: { generic: resources.reservations?.generic ?? [] },
      },
      placement: {
        constraints: [...(placement?.constraints ?? []), CAN_RUN, ...constraints],
        platforms: request.image === '' ? (placement?.platforms ?? []) : request.platforms,
      },
    },
  });
}
