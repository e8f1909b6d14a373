/**
 * How a service with a route is updated if its spec does not say (SVC70). The spec stores only a label, so the order
 * follows every later change of its mounts and ports, whichever client makes it.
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
import { dataKindOf, hostPathOf, specDataUses } from './data.ts';
import { mountsOf } from './docker-socket.ts';
import { containerLabelsOf, hostAccessOf } from './host-access.ts';
import { routedPorts } from './routed-ports.ts';

const DEFAULTS_LABEL = 'com.skein.update-defaults';
const ROUTED = 'routed';

const rollback = UpdateConfig.create({
  parallelism: 1,
  monitor: { seconds: 5 },
  order: UpdateConfigUpdateOrder.START_FIRST,
});
const DEFAULTS = {
  rollback,
  update: { ...rollback, failureAction: UpdateConfigFailureAction.ROLLBACK },
};

const isLabelled = ({ annotations }: ServiceSpec): boolean =>
  annotations.labels[DEFAULTS_LABEL] === ROUTED;

const wantsDefaults = ({ update, mode, annotations }: ServiceSpec): boolean =>
  update === undefined &&
  (mode?.case === 'replicated' || mode?.case === 'global') &&
  routedPorts(annotations.labels).length > 0;

/** Such as a device or a socket, which may allow only one user. */
const writesSystemPath = (mount: Mount): boolean =>
  !mount.readonly && hostPathOf(mount) !== undefined && dataKindOf(mount) === undefined;

/** Whether a second task can run beside the first, as far as the spec shows. */
function canOverlap(spec: ServiceSpec): boolean {
  const { task, endpoint } = spec;
  const { devices, requests } = hostAccessOf(containerLabelsOf(task));
  return (
    specDataUses(spec).every((use) => mayOverlap(spec, use, undefined)) &&
    !mountsOf(task).some(writesSystemPath) &&
    (endpoint?.ports ?? []).every(
      ({ publishMode }) => publishMode !== PortConfigPublishMode.HOST,
    ) &&
    devices.length + requests.length + (task.resources?.reservations?.generic.length ?? 0) === 0 &&
    (task.placement?.maxReplicas ?? 0) === 0
  );
}

/** Undefined where Swarm's defaults apply. */
export const updateConfigOf = (
  spec: ServiceSpec,
  part: 'update' | 'rollback',
): UpdateConfig | undefined =>
  spec[part] ??
  (isLabelled(spec) && wantsDefaults(spec) && canOverlap(spec) ? DEFAULTS[part] : undefined);

/** Whether a result of `updateConfigOf` is not the user's own choice. */
export const isRoutedDefault = (config: UpdateConfig | undefined): boolean =>
  config === DEFAULTS.update || config === DEFAULTS.rollback;

/** Adds the label, unless the stored service already has a route and Swarm's defaults. */
export function withRoutedDefaults(spec: ServiceSpec, stored?: ServiceSpec): ServiceSpec {
  const isOlder = stored !== undefined && wantsDefaults(stored) && !isLabelled(stored);
  if (isOlder || !wantsDefaults(spec)) return spec;
  const labels = { [DEFAULTS_LABEL]: ROUTED, ...spec.annotations.labels };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

/** A warning for a service that would have these defaults if it were new. */
export const olderDefaultsWarnings = (spec: ServiceSpec): string[] =>
  wantsDefaults(spec) && canOverlap(spec) && !isLabelled(spec)
    ? [
        `service ${spec.annotations.name} stops its old task first, so a release that fails takes its routes down; ` +
          'to prevent that, set deploy.update_config to { order: start-first, failure_action: rollback }',
      ]
    : [];
