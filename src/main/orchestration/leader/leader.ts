/** The leader's controllers, in no particular order. */
import type { VolumeInventory } from '../../workloads/volumes/inventory.ts';
import { Certificates, type Signer } from './certificates/certificates.ts';
import { RootRotations } from './certificates/root-rotations.ts';
import { ShorterLives } from './certificates/shorter-lives.ts';
import { Allocation } from './allocation/allocation.ts';
import { constraints } from './constraints/constraints.ts';
import type { Controller, Leading } from '../../cluster/store/controller.ts';
import { History } from './history/history.ts';
import { Keys } from './keys/keys.ts';
import { BindMounts } from './volumes/bind-mounts.ts';
import { type Reachability, Nodes } from './nodes/nodes.ts';
import { Placement } from './placement/placement.ts';
import { AutoRebalance } from './rebalance/auto.ts';
import { type RoleGroup, Roles } from './roles/roles.ts';
import { schedule } from './schedule/schedule.ts';
import type { EarlyOptions } from './services/early-placement.ts';
import type { NodeCalls } from './services/slots.ts';
import { Services } from './services/services.ts';
import { ThreadSharing } from './thread-sharing.ts';
import type { VolumeWork } from './volume-moves/context.ts';
import { NO_VOLUME_WORK, VolumeMoves } from './volume-moves/volume-moves.ts';
import { Volumes } from './volumes/volumes.ts';
import { runs } from './runs/runs.ts';
import { releases } from '../../workloads/releases/controller.ts';
import { replacedSpecs } from '../../workloads/releases/replaced.ts';
import { canTake } from './volume-moves/targets.ts';
import { fileVolumes } from './volumes/file-volumes.ts';
import { fileCopier } from './volumes/file-copier.ts';
import { followGroups } from './volumes/follow-groups.ts';
import { sentDirectories } from './volumes/sent-directories.ts';
import { anonymousVolumesLeftBehind } from './volumes/left-anonymous.ts';

/** The controllers that need only the store. */
export const controllersOf = (
  leading: Leading,
  work: VolumeWork = NO_VOLUME_WORK,
  calls?: NodeCalls,
  early?: EarlyOptions,
): readonly Controller[] => [
  constraints(leading),
  new Services(leading, calls, early),
  schedule(leading),
  runs(leading),
  releases(leading),
  replacedSpecs(leading),
  new History(leading),
  new Volumes(leading),
  new BindMounts(leading),
  anonymousVolumesLeftBehind(leading),
  followGroups(leading),
  new VolumeMoves(leading, work),
  new AutoRebalance(leading),
];

/** The controllers' dependencies besides the store. */
export type Outside = {
  readonly group: RoleGroup;
  readonly signer: Signer;
  readonly reachability: Reachability;
  readonly inventory: VolumeInventory;
  readonly volumeWork: VolumeWork;
  readonly nodeCalls: NodeCalls;
};

/** One term's controllers, with names for those that other components call. */
export type ManagerControllers = {
  readonly all: readonly Controller[];
  readonly allocation: Allocation;
  readonly placement: Placement;
  /** The dispatcher reports sessions and heartbeats to it. */
  readonly nodes: Nodes;
};

/** All controllers that a leader runs. */
export function managerControllers(leading: Leading, outside: Outside): ManagerControllers {
  const sharing = new ThreadSharing(leading);
  const allocation = new Allocation(leading, sharing.openAllocator);
  const placement = new Placement(leading, sharing.openPlacement, outside.inventory, canTake);
  const nodes = new Nodes(leading, outside.reachability);
  const early = { placement, allocation: allocation.drafts };
  const all = [
    ...controllersOf(leading, outside.volumeWork, outside.nodeCalls, early),
    sentDirectories(leading, outside.inventory),
    fileCopier(leading, outside.inventory),
    fileVolumes(leading),
    new Certificates(leading, outside.signer),
    new RootRotations(leading),
    new ShorterLives(leading),
    new Keys(leading),
    new Roles(leading, outside.group),
    allocation,
    placement,
    sharing,
    nodes,
  ];
  return { all, allocation, placement, nodes };
}
