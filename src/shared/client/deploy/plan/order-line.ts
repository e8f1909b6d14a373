/** The line of the plan that says in which order a service's tasks are replaced, and why (SVC91). */
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { heldPorts, holderKey } from '../../../model/checks/conflict-checks.ts';
import { routeConflict, usesProxyPorts } from '../../../model/checks/route-checks.ts';
import { concurrencyOf } from '../../../model/data/data-sharing.ts';
import { stickyAdvice } from '../../../model/routes/http-routes.ts';
import { declaresPort } from '../../../model/services/declared-ports.ts';
import { replacesRunningTasks } from '../../../model/services/dirty.ts';
import {
  startsFirstByDefault,
  stopCauseOf,
  updateConfigOf,
} from '../../../model/services/routed-updates.ts';
import { imageOf } from '../../../model/services/undo-rule.ts';
import {
  defaultStopCauseOf,
  type OrderFacts,
  type StopCause,
} from '../../../model/services/update-order.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { taskCount } from '../../consequences/facts.ts';
import { type Draft, nameOf } from '../draft.ts';
import type { Transition } from '../order.ts';
import { earlierWriters } from '../warnings/data-change.ts';

const ORDER_LINE = /^(?:starts|stops) first\b/;

export const isOrderLine = (detail: string): boolean => ORDER_LINE.test(detail);

function factsOf({ current, desired }: Draft, { annotations, task }: ServiceSpec): OrderFacts {
  const data = current.serviceData?.find(({ service }) => service === annotations.name);
  const anonymous = data?.anonymousVolumes ?? [];
  return {
    reported: {
      imageVolumes: anonymous.map(({ target }) => target),
      portablePaths: [],
      changedFiles: data?.changedFiles ?? [],
    },
    keptTargets: anonymous.flatMap(({ target, isKept, isUnwritten }) =>
      isKept && !isUnwritten ? target : [],
    ),
    policyOf: ({ key }) =>
      desired.volumes.find(({ name }) => name === key)?.mode ?? current.writtenModes?.get(key),
    isOnHostNetwork: task.networks.some(({ target }) => target === 'host'),
  };
}

function causeText(cause: StopCause): string {
  if (cause.kind === 'data')
    return `it writes to ${cause.use.kind === 'volume' ? 'volume ' : ''}${cause.use.name}`;
  if (cause.kind === 'presumed-data') return `it may write to its volume at ${cause.use.name}`;
  if (cause.kind === 'host') return `it uses ${cause.resource}`;
  return {
    'not-built': 'it has no route, and the project does not build it',
    'older-spec': 'it has no route, and an older version of Skein has stored these settings',
    'no-port': 'it declares no TCP port',
    'no-start-timeout': 'its start_timeout is 0s',
    chosen: 'that is the order of its update_config',
  }[cause.kind];
}

/** Names the setting with which the only task of a service would have no gap. */
function remedyOf(spec: ServiceSpec, cause: StopCause, facts: OrderFacts): string | undefined {
  if (cause.kind === 'not-built') return 'update_config.order: start-first avoids that';
  if (cause.kind === 'presumed-data')
    return 'update_config.order: start-first avoids that, if it saves nothing there';
  const pair: ServiceSpec = { ...spec, mode: { case: 'replicated', value: { replicas: 2n } } };
  const isShared = cause.kind === 'data' && defaultStopCauseOf(pair, facts) === undefined;
  return isShared
    ? `a second replica avoids that, if two can write to those files${stickyAdvice(spec)}`
    : undefined;
}

const GAP = 'so requests wait, and fail if it starts slowly';

function stopLine(spec: ServiceSpec, cause: StopCause, facts: OrderFacts): string {
  const line = `stops first: ${causeText(cause)}`;
  if (concurrencyOf(spec) > 1) return line;
  if (cause.kind === 'no-port') return `${line} (for a server, add "expose")`;
  if (!declaresPort(spec)) return line;
  const remedy = remedyOf(spec, cause, facts);
  return `${line}, ${GAP}${remedy === undefined ? '' : ` (${remedy})`}`;
}

/** Only a node learns the volumes of a new image, when it prepares the task. */
const WITH_IMAGE_VOLUME: OrderFacts = {
  reported: { imageVolumes: ['/new-volume'], portablePaths: [], changedFiles: [] },
};

/**
 * Empty unless the change replaces tasks of a service with Compose's defaults.
 *
 * @param before and `spec` with the names of networks in place of their IDs
 */
export function orderLines(draft: Draft, before: ServiceSpec, spec: ServiceSpec): string[] {
  if (!hasComposeDefaults(spec.annotations) || isJob(spec)) return [];
  if (taskCount(before) === 0 || taskCount(spec) === 0 || !replacesRunningTasks(before, spec))
    return [];
  const [config, facts] = [updateConfigOf(spec, 'update'), factsOf(draft, spec)];
  const cause = stopCauseOf(spec, config, facts);
  if (cause !== undefined) return [stopLine(spec, cause, facts)];
  const { nanoCpus = 0, memoryBytes = 0 } = spec.task.resources?.reservations ?? {};
  const mayLackRoom = startsFirstByDefault(spec, config) && nanoCpus + memoryBytes > 0;
  const line = mayLackRoom ? 'starts first if a node has room for both tasks' : 'starts first';
  const mayGainData =
    imageOf(before) !== imageOf(spec) && stopCauseOf(spec, config, WITH_IMAGE_VOLUME) !== undefined;
  return [mayGainData ? `${line}, unless its new image has a VOLUME` : line];
}

/** What another service must give up before the new one is created. */
function takenFrom(other: Transition, created: Transition): string | undefined {
  const [old, { after }] = [other.before, created];
  if (old === undefined || other.role === 'unchanged' || other.role === 'other') return undefined;
  if (usesProxyPorts(after.spec) && routeConflict(after.spec, old.spec) !== undefined)
    return 'a route';
  const ports = new Set(heldPorts(after).map(holderKey));
  if (heldPorts(old).some((port) => ports.has(holderKey(port)))) return 'a port';
  return other.role === 'removed' && earlierWriters([other, created]).length > 0
    ? 'the data'
    : undefined;
}

/** The order line of a new service that cannot start beside the one that it replaces, as in a rename (MNG102). */
export function takeoverLines(created: Transition, transitions: readonly Transition[]): string[] {
  const { spec } = created.after;
  if (isJob(spec)) return [];
  const taken = transitions.flatMap((other) => {
    const what = takenFrom(other, created);
    return what === undefined ? [] : `${what} of ${nameOf(other.after)}`;
  });
  if (taken.length === 0) return [];
  const line = `stops first: it takes over ${taken.join(' and ')}`;
  return [declaresPort(spec) ? `${line}, ${GAP}` : line];
}
