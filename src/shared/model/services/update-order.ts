/** Whether a service's new task starts before its old one stops, if its spec does not say. The plan, updates and drains all use this (SVC70). */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { PortConfigPublishMode } from '../../wire/gen/types.ts';
import type { VolumeMode } from '../../wire/gen/volume_records.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';
import { mayOverlap } from '../data/data-sharing.ts';
import {
  dataKindOf,
  type DataUse,
  hostPathOf,
  type ReportedData,
  specDataUses,
  UNREPORTED,
} from '../data/data.ts';
import { followsImage } from '../data/sent-masks.ts';
import { SOURCE_LABEL } from '../images/built.ts';
import { startTimeoutMsOf } from '../readiness.ts';
import { routedPorts } from '../routes/routed-ports.ts';
import { mountsOf } from '../tasks/docker-socket.ts';
import { containerLabelsOf, hostAccessOf, joinsNetwork } from '../tasks/host-access.ts';
import { declaredTcpPorts } from './declared-ports.ts';

/** What a spec does not show. Each fact can only make a service stop first. */
export type OrderFacts = {
  readonly reported?: ReportedData;
  /** The targets of the anonymous volumes that the new task takes over. */
  readonly keptTargets?: readonly string[];
  /** The mode that a file or `volume update` has set. */
  readonly policyOf?: (use: DataUse) => VolumeMode | undefined;
  readonly isOnHostNetwork?: boolean;
};

export type StopCause =
  | { readonly kind: 'data'; readonly use: DataUse }
  | { readonly kind: 'presumed-data'; readonly use: DataUse }
  | { readonly kind: 'host'; readonly resource: string }
  | { readonly kind: 'older-spec' | 'not-built' | 'no-port' | 'no-start-timeout' | 'chosen' };

/** Data that the new task takes over, and to which only one task may write. */
export function exclusiveDataOf(spec: ServiceSpec, facts: OrderFacts): DataUse | undefined {
  return specDataUses(spec, facts.reported ?? UNREPORTED).find((use) =>
    use.kind === 'anonymous'
      ? use.writes && facts.keptTargets?.includes(use.target) === true
      : !mayOverlap(spec, use, undefined, facts.policyOf?.(use)),
  );
}

/** Whether the file has several tasks answer one route, each with its own anonymous volumes. */
const hasRoutedReplicas = ({ mode, annotations }: ServiceSpec): boolean =>
  mode?.case === 'replicated' &&
  mode.value.replicas > 1n &&
  routedPorts(annotations.labels).length > 0;

/** An anonymous volume that counts as data before anything is written there, because a program may save only when it stops. */
function presumedDataOf(spec: ServiceSpec, { reported }: OrderFacts): DataUse | undefined {
  const anonymous = specDataUses(spec, reported ?? UNREPORTED).filter(
    ({ kind, writes }) => kind === 'anonymous' && writes,
  );
  if (!hasComposeDefaults(spec.annotations)) return anonymous.find(({ mount }) => mount);
  if (hasRoutedReplicas(spec)) return undefined;
  return anonymous.find(({ target }) => !followsImage(spec, target));
}

function exclusiveResourceOf({ task, endpoint }: ServiceSpec, facts: OrderFacts) {
  const labels = containerLabelsOf(task);
  const { devices, requests } = hostAccessOf(labels);
  if (facts.isOnHostNetwork === true) return "the host's network";
  if (joinsNetwork(labels)) return "another service's network";
  if (endpoint?.ports.some(({ publishMode }) => publishMode === PortConfigPublishMode.HOST))
    return 'a port with mode: host';
  if (devices.length + requests.length + (task.resources?.reservations?.generic.length ?? 0) > 0)
    return 'a device';
  if ((task.placement?.maxReplicas ?? 0) > 0) return 'max_replicas_per_node';
  // Such as a device or a socket, which may allow only one user.
  const system = mountsOf(task).find(
    (mount) =>
      !mount.readonly && hostPathOf(mount) !== undefined && dataKindOf(mount) === undefined,
  );
  return system && hostPathOf(system);
}

/** Undefined if the service starts first. */
export function defaultStopCauseOf(
  spec: ServiceSpec,
  facts: OrderFacts = {},
): StopCause | undefined {
  const use = exclusiveDataOf(spec, facts);
  if (use !== undefined) return { kind: 'data', use };
  const presumed = presumedDataOf(spec, facts);
  if (presumed !== undefined) return { kind: 'presumed-data', use: presumed };
  const resource = exclusiveResourceOf(spec, facts);
  if (resource !== undefined) return { kind: 'host', resource };
  const { labels } = spec.annotations;
  if (routedPorts(labels).length > 0) return undefined;
  if (!(SOURCE_LABEL in labels)) return { kind: 'older-spec' };
  if (labels[SOURCE_LABEL] !== 'build') return { kind: 'not-built' };
  if (declaredTcpPorts(spec).length === 0) return { kind: 'no-port' };
  return startTimeoutMsOf(labels) === 0 ? { kind: 'no-start-timeout' } : undefined;
}
