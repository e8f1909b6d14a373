/** Which services are never moved, by their spec and update status alone. */
import {
  concurrencyOf,
  mayOverlap,
  replicasShare,
} from '../../../../../shared/model/data/data-sharing.ts';
import {
  type DataUse,
  hostPathOf,
  isNamedVolume,
  declaredSpecData,
  possibleSpecData,
} from '../../../../../shared/model/data/data.ts';
import { mountsOf } from '../../../../../shared/model/tasks/docker-socket.ts';
import { hostNeedsOf } from '../../../../../shared/model/placement/host-needs.ts';
import { preferenceOf } from '../../../../../shared/model/placement/preferences.ts';
import {
  REBALANCE_LABEL,
  rebalanceModeOf,
} from '../../../../../shared/model/placement/rebalance.ts';
import { isStopped } from '../../../../../shared/model/stopped.ts';
import type { Service } from '../../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../../shared/wire/gen/specs.ts';
import {
  RestartPolicyRestartCondition,
  UpdateStatusUpdateState,
} from '../../../../../shared/wire/gen/types.ts';
import { groupNameOf, needsOneHost } from '../../../../../shared/model/data/data-groups.ts';

/** Why a service's tasks stay where they are. The codes are part of the API. */
export type Hindrance = { readonly code: string; readonly reason: string };

const { UPDATING, PAUSED, ROLLBACK_STARTED, ROLLBACK_PAUSED } = UpdateStatusUpdateState;
const UNFINISHED: ReadonlySet<UpdateStatusUpdateState> = new Set([
  UPDATING,
  PAUSED,
  ROLLBACK_STARTED,
  ROLLBACK_PAUSED,
]);

export function hindranceOf({ spec, updateStatus }: Service): Hindrance | undefined {
  if (spec.mode?.case === 'global') return { code: 'global', reason: 'it runs on every node' };
  if (spec.mode?.case !== 'replicated') return { code: 'job', reason: 'it is a job' };
  if (isStopped(spec)) return { code: 'stopped', reason: 'it is stopped' };
  const lasting = settingOf(spec) ?? dataOf(spec);
  if (lasting !== undefined || updateStatus === undefined) return lasting;
  return UNFINISHED.has(updateStatus.state)
    ? { code: 'updating', reason: 'its update has not finished' }
    : undefined;
}

function settingOf(spec: ServiceSpec): Hindrance | undefined {
  const { restart, placement } = spec.task;
  if (rebalanceModeOf(spec) === 'never') {
    return { code: 'never', reason: `it has the label ${REBALANCE_LABEL}=never` };
  }
  if (restart?.condition === RestartPolicyRestartCondition.NONE) {
    return { code: 'runs-once', reason: 'its restart condition is none, so its tasks run once' };
  }
  if (needsOneHost(spec))
    return { code: 'group', reason: 'it needs one host with the other tasks of its group' };
  const packs = placement?.preferences.some(
    ({ preference }) => preferenceOf(preference?.value.spreadDescriptor ?? '')?.by === 'pack',
  );
  if (packs === true) return { code: 'pack', reason: 'it prefers to keep its tasks together' };
  return hostNeedsOf(spec.task)?.access === undefined
    ? undefined
    : { code: 'host-access', reason: "it uses its host's devices, CPUs or privileges" };
}

function dataOf(spec: ServiceSpec): Hindrance | undefined {
  const [path] = mountsOf(spec.task).flatMap((mount) =>
    isNamedVolume(mount) ? [] : (hostPathOf(mount) ?? []),
  );
  if (path !== undefined)
    return { code: 'bind-mount', reason: `it mounts ${path}, which may differ on another host` };
  // A task that shares a file with others would return to their node.
  const hasCompany = concurrencyOf(spec) > 1 || groupNameOf(spec) !== undefined;
  const shared = hasCompany ? possibleSpecData(spec).filter((use) => replicasShare(spec, use)) : [];
  return [...declaredSpecData(spec), ...shared].flatMap(
    (use) => hindranceOfUse(spec, use) ?? [],
  )[0];
}

function hindranceOfUse(spec: ServiceSpec, use: DataUse): Hindrance | undefined {
  const source = use.mount?.source;
  switch (use.kind) {
    case 'volume':
    case 'directory':
      return { code: 'local-volume', reason: `the data of volume ${source} is on its node` };
    case 'file':
      return { code: 'bind-mount', reason: `its node keeps what is written to ${use.name}` };
    case 'remote':
      if (mayOverlap(spec, use, spec.update)) return undefined;
      return {
        code: 'shared-volume',
        reason: `two tasks would write to volume ${source} at once; the update order start-first allows that`,
      };
    case 'anonymous':
      break;
  }
  return undefined;
}
