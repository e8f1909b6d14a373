/**
 * How a service with a route (SVC70) or with Compose's defaults (SVC90) is updated if its spec does not say. The spec
 * stores only a label, so the order follows every later change of its mounts and ports, whichever client makes it.
 */
import type { ServiceSpec } from '../wire/gen/specs.ts';
import {
  type Mount,
  PortConfigPublishMode,
  UpdateConfig,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
} from '../wire/gen/types.ts';
import { mayOverlap } from './data-sharing.ts';
import { dataKindOf, hostPathOf, specDataUses, type DataUse } from './data.ts';
import { mountsOf } from './docker-socket.ts';
import { containerLabelsOf, hostAccessOf } from './host-access.ts';
import { startTimeoutMsOf } from './readiness.ts';
import { routedPorts } from './routed-ports.ts';
import { hasComposeDefaults } from './compose-defaults.ts';

const DEFAULTS_LABEL = 'com.skein.update-defaults';
const ROUTED = 'routed';
/** The spec has an update config, and only its failure action is a default. */
const ROUTED_ACTION = 'routed-action';

const { PAUSE, ROLLBACK } = UpdateConfigFailureAction;

function defaultsOf(order: UpdateConfigUpdateOrder): Record<'update' | 'rollback', UpdateConfig> {
  const rollback = UpdateConfig.create({ parallelism: 1, monitor: { seconds: 5 }, order });
  return { rollback, update: { ...rollback, failureAction: ROLLBACK } };
}

const OVERLAPPING = defaultsOf(UpdateConfigUpdateOrder.START_FIRST);
const EXCLUSIVE = defaultsOf(UpdateConfigUpdateOrder.STOP_FIRST);

const labelOf = ({ annotations }: ServiceSpec): string | undefined =>
  annotations.labels[DEFAULTS_LABEL];

const isLabelled = (spec: ServiceSpec): boolean =>
  labelOf(spec) === ROUTED || labelOf(spec) === ROUTED_ACTION;

function withLabel(spec: ServiceSpec, value: string): ServiceSpec {
  const labels = { [DEFAULTS_LABEL]: value, ...spec.annotations.labels };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

const hasUpdates = ({ mode }: ServiceSpec): boolean =>
  mode?.case === 'replicated' || mode?.case === 'global';

const isRouted = (spec: ServiceSpec): boolean =>
  hasUpdates(spec) && routedPorts(spec.annotations.labels).length > 0;

/** Only its running tasks show whether such a service is a server. */
export const isUnroutedCompose = (spec: ServiceSpec): boolean =>
  hasComposeDefaults(spec.annotations) && hasUpdates(spec) && !isRouted(spec);

const wantsDefaults = (spec: ServiceSpec): boolean => spec.update === undefined && isRouted(spec);

/** Such as a device or a socket, which may allow only one user. */
const writesSystemPath = (mount: Mount): boolean =>
  !mount.readonly && hostPathOf(mount) !== undefined && dataKindOf(mount) === undefined;

/** Whether a second task can run beside the first, as far as the spec shows. */
function canOverlap(spec: ServiceSpec): boolean {
  const { task, endpoint } = spec;
  const { devices, requests } = hostAccessOf(containerLabelsOf(task));
  // The leader knows whether such a volume holds data.
  const mayBeEmpty = ({ kind }: DataUse): boolean =>
    kind === 'anonymous' && hasComposeDefaults(spec.annotations);
  return (
    specDataUses(spec).every((use) => mayBeEmpty(use) || mayOverlap(spec, use, undefined)) &&
    !mountsOf(task).some(writesSystemPath) &&
    (endpoint?.ports ?? []).every(
      ({ publishMode }) => publishMode !== PortConfigPublishMode.HOST,
    ) &&
    devices.length + requests.length + (task.resources?.reservations?.generic.length ?? 0) === 0 &&
    (task.placement?.maxReplicas ?? 0) === 0
  );
}

/** Undefined where Swarm's defaults apply. */
export function updateConfigOf(
  spec: ServiceSpec,
  part: 'update' | 'rollback',
): UpdateConfig | undefined {
  if (spec[part] !== undefined || spec.update !== undefined) return spec[part];
  if (isUnroutedCompose(spec)) return EXCLUSIVE[part];
  if (!isLabelled(spec) || !isRouted(spec)) return undefined;
  return (canOverlap(spec) ? OVERLAPPING : EXCLUSIVE)[part];
}

/** Whether a result of `updateConfigOf` is start-first without the user having chosen that. */
export const isRoutedDefault = (config: UpdateConfig | undefined): boolean =>
  config === OVERLAPPING.update || config === OVERLAPPING.rollback;

/** Whether this result of `updateConfigOf` is stop-first only until the old task proves to be an HTTP server (SVC91). */
export const overlapsIfServer = (spec: ServiceSpec, config: UpdateConfig | undefined): boolean =>
  (config === EXCLUSIVE.update || config === EXCLUSIVE.rollback) &&
  startTimeoutMsOf(spec.annotations.labels) > 0 &&
  canOverlap(spec);

/** Whether the failure action is `rollback` without the user having chosen that. */
export const rollsBackByDefault = (spec: ServiceSpec): boolean =>
  updateConfigOf(spec, 'update')?.failureAction === ROLLBACK &&
  (spec.update === undefined || labelOf(spec) === ROUTED_ACTION);

/** For a spec whose author has named no failure action. A stored update config cannot show that. */
export function withImpliedRollback(spec: ServiceSpec): ServiceSpec {
  if (spec.update === undefined || !(isRouted(spec) || isUnroutedCompose(spec))) return spec;
  return withLabel({ ...spec, update: { ...spec.update, failureAction: ROLLBACK } }, ROUTED_ACTION);
}

function withoutImpliedRollback(spec: ServiceSpec): ServiceSpec {
  if (spec.update === undefined || labelOf(spec) !== ROUTED_ACTION) return spec;
  const { [DEFAULTS_LABEL]: _, ...labels } = spec.annotations.labels;
  const update = { ...spec.update, failureAction: PAUSE };
  return { ...spec, update, annotations: { ...spec.annotations, labels } };
}

/** For comparing with the stored spec: an older service gets the implied action only with another change. */
export const withStoredAction = (spec: ServiceSpec, stored: ServiceSpec): ServiceSpec =>
  isUnroutedCompose(stored) && !isLabelled(stored) ? withoutImpliedRollback(spec) : spec;

/** Adds the label, unless the stored service already has a route and Swarm's defaults. */
export function withRoutedDefaults(spec: ServiceSpec, stored?: ServiceSpec): ServiceSpec {
  if (stored !== undefined && isRouted(stored) && !isLabelled(stored)) {
    if (stored.update === undefined) return withoutImpliedRollback(spec);
    if (stored.update.failureAction === PAUSE && !wantsDefaults(spec))
      return withoutImpliedRollback(spec);
  }
  return wantsDefaults(spec) ? withLabel(spec, ROUTED) : spec;
}

/** A warning for a service that would have these defaults if it were new. */
export function olderDefaultsWarnings(spec: ServiceSpec): string[] {
  if (!wantsDefaults(spec) || isLabelled(spec)) return [];
  const order = canOverlap(spec) ? 'order: start-first, ' : '';
  return [
    `service ${spec.annotations.name} stops its old task first, so a release that fails takes its routes down; ` +
      `to prevent that, set deploy.update_config to { ${order}failure_action: rollback }`,
  ];
}
