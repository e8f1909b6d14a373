/** Decides where each call is answered. This follows SwarmKit, except as noted at `PLACES`. */
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { Method, ServiceName } from '../../../shared/rpc/service.ts';

/** A manager's two listeners. */
export type Entrance = 'tcp' | 'socket';

/**
 * Where a call is answered, and which responses must be linearizable: a read's result, or a write's
 * refusal.
 */
export type RelayRoute = {
  readonly at: 'leader' | 'here';
  readonly confirmed: 'reads' | 'writes' | 'nothing';
};

type Places = Readonly<Record<Entrance, RelayRoute['at']>>;

/**
 * SwarmKit answers Control and Logs on whichever manager's TCP port was called, so writes fail on a
 * follower. Here any manager accepts any call: writes go to the leader, reads are answered locally,
 * and both are linearizable.
 */
const PLACES: Readonly<Record<ServiceName, Places>> = {
  CA: { tcp: 'leader', socket: 'leader' },
  NodeCA: { tcp: 'leader', socket: 'leader' },
  Dispatcher: { tcp: 'leader', socket: 'leader' },
  Nodes: { tcp: 'leader', socket: 'leader' },
  Disks: { tcp: 'leader', socket: 'leader' },
  LogBroker: { tcp: 'leader', socket: 'leader' },
  ResourceAllocator: { tcp: 'leader', socket: 'leader' },
  Control: { tcp: 'leader', socket: 'leader' },
  Console: { tcp: 'leader', socket: 'leader' },
  Pages: { tcp: 'leader', socket: 'leader' },
  Logs: { tcp: 'leader', socket: 'leader' },
  RaftMembership: { tcp: 'leader', socket: 'here' },
  Raft: { tcp: 'here', socket: 'here' },
  Replication: { tcp: 'here', socket: 'here' },
  Health: { tcp: 'here', socket: 'here' },
  TaskAccess: { tcp: 'here', socket: 'here' },
  NodeAccess: { tcp: 'here', socket: 'here' },
  Watch: { tcp: 'here', socket: 'here' },
  Usage: { tcp: 'here', socket: 'here' },
  NodeUsage: { tcp: 'here', socket: 'here' },
  StoredLogs: { tcp: 'here', socket: 'here' },
  NodeEdge: { tcp: 'here', socket: 'here' },
  NodeLogs: { tcp: 'here', socket: 'here' },
  Images: { tcp: 'leader', socket: 'leader' },
  ImageBlobs: { tcp: 'here', socket: 'here' },
  TaskImages: { tcp: 'here', socket: 'here' },
  Metrics: { tcp: 'here', socket: 'here' },
  Problems: { tcp: 'here', socket: 'here' },
  Events: { tcp: 'here', socket: 'here' },
  // A manager's local state and disk, which must be available without a leader.
  Operations: { tcp: 'here', socket: 'here' },
  Runs: { tcp: 'leader', socket: 'leader' },
  Operator: { tcp: 'leader', socket: 'leader' },
  Certificates: { tcp: 'leader', socket: 'leader' },
  Dns: { tcp: 'leader', socket: 'leader' },
  Companions: { tcp: 'leader', socket: 'leader' },
  Registries: { tcp: 'leader', socket: 'leader' },
  Releases: { tcp: 'leader', socket: 'leader' },
  Previews: { tcp: 'leader', socket: 'leader' },
  Variables: { tcp: 'leader', socket: 'leader' },
  EngineImages: { tcp: 'here', socket: 'here' },
  ImagePulls: { tcp: 'here', socket: 'here' },
  TaskPorts: { tcp: 'here', socket: 'here' },
  Routes: { tcp: 'leader', socket: 'leader' },
  Edge: { tcp: 'leader', socket: 'leader' },
  Alerts: { tcp: 'leader', socket: 'leader' },
  Backups: { tcp: 'leader', socket: 'leader' },
  NodeBackups: { tcp: 'here', socket: 'here' },
  NodePools: { tcp: 'here', socket: 'here' },
  Tokens: { tcp: 'leader', socket: 'leader' },
  TokenSockets: { tcp: 'here', socket: 'here' },
  Volumes: { tcp: 'leader', socket: 'leader' },
  Consequences: { tcp: 'leader', socket: 'leader' },
  Mounts: { tcp: 'leader', socket: 'leader' },
  NodeVolumes: { tcp: 'leader', socket: 'leader' },
  VolumeLeases: { tcp: 'leader', socket: 'leader' },
  VolumeJobs: { tcp: 'leader', socket: 'leader' },
};

/** The services whose reads need nothing but the store. */
const READABLE_HERE: ReadonlySet<ServiceName> = new Set([
  'Console',
  'Pages',
  'Control',
  'CA',
  'Certificates',
  'Dns',
  'Alerts',
  'Previews',
  'Registries',
  'Releases',
  'Tokens',
  'Variables',
  'Volumes',
  'Mounts',
  'Consequences',
]);

/** The services that refuse a write only from the newest state. */
const CONFIRMS_WRITES: ReadonlySet<ServiceName> = new Set([
  'Control',
  'Operator',
  'Previews',
  'Releases',
  'Variables',
  'Volumes',
]);

/** Reads that need more than the store: which managers are reachable, and what nodes report about volumes. */
const READ_AT_LEADER: ReadonlySet<string> = new Set([
  SERVICES.Control.GetNode.path,
  SERVICES.Control.ListNodes.path,
  SERVICES.Volumes.ListNamedVolumes.path,
  SERVICES.Volumes.ListPools.path,
  ...Object.values(SERVICES.Consequences).map(({ path }) => path),
]);

/**
 * Idempotent calls, besides reads. Any other call may have taken effect before its connection was
 * lost. A retry would then be refused (the name exists, the version is stale), and report a
 * successful write as failed.
 */
const REPEATABLE: ReadonlySet<string> = new Set([
  SERVICES.NodeCA.NodeCertificateStatus.path,
  SERVICES.Certificates.EnsureLocalRoot.path,
  SERVICES.Certificates.SetExternalAccount.path,
  SERVICES.Disks.ClaimDisk.path,
  SERVICES.Dispatcher.Heartbeat.path,
  SERVICES.Dispatcher.UpdateTaskStatus.path,
  SERVICES.Dispatcher.UpdateVolumeStatus.path,
  SERVICES.Dns.WithdrawNode.path,
  SERVICES.Images.Commit.path,
  SERVICES.Operator.MoveTask.path,
  SERVICES.Operator.SetUnlockKey.path,
  ...Object.values(SERVICES.Previews).map(({ path }) => path),
  SERVICES.Registries.PullServiceImage.path,
  SERVICES.Registries.ResolveImage.path,
  ...Object.values(SERVICES.Releases).map(({ path }) => path),
  SERVICES.Tokens.ReportSshHost.path,
  SERVICES.Routes.Report.path,
  SERVICES.Edge.Report.path,
  SERVICES.Routes.SyncNetworks.path,
  SERVICES.Routes.ConfirmNetworks.path,
  SERVICES.Mounts.Report.path,
  SERVICES.NodeVolumes.Report.path,
  SERVICES.NodeVolumes.CompleteOrder.path,
  SERVICES.VolumeJobs.ReportJobs.path,
  SERVICES.VolumeJobs.HurryCopies.path,
]);

const READS = /\/(?:Get|List)[A-Z]\w*$/;

const HERE: RelayRoute = { at: 'here', confirmed: 'nothing' };

export const isServiceName = (name: string): name is ServiceName => Object.hasOwn(PLACES, name);

function placeIn(service: ServiceName, path: string, entrance: Entrance): RelayRoute {
  const at = PLACES[service][entrance];
  if (READABLE_HERE.has(service) && READS.test(path)) {
    return { at: READ_AT_LEADER.has(path) ? at : 'here', confirmed: 'reads' };
  }
  return { at, confirmed: CONFIRMS_WRITES.has(service) ? 'writes' : 'nothing' };
}

const placesByPath = new Map(
  Object.entries(SERVICES).flatMap(([service, methods]) =>
    Object.values(methods).map(({ path }) => {
      if (!isServiceName(service)) throw new Error(`no route for the gRPC service ${service}`);
      const tcp = placeIn(service, path, 'tcp');
      return [path, { tcp, socket: placeIn(service, path, 'socket') }];
    }),
  ),
);

/** The route of a method. Unknown methods are answered locally. */
export const placeOf = ({ path }: Pick<Method, 'path'>, entrance: Entrance): RelayRoute =>
  placesByPath.get(path)?.[entrance] ?? HERE;

/** What must be running on the leader: only its store, or all leader components. */
export type LeaderNeeds = 'store' | 'parts';

const NEED_THE_STORE: ReadonlySet<string> = new Set(
  Object.values(SERVICES.Control)
    .map(({ path }) => path)
    .filter((path) => !READ_AT_LEADER.has(path)),
);

/** What a method needs on the leader. Clients need not wait for components that serve nodes. */
export const needsOf = ({ path }: Pick<Method, 'path'>): LeaderNeeds =>
  NEED_THE_STORE.has(path) ? 'store' : 'parts';

/**
 * Whether a call is answered locally when there is no leader. A member that repeats its join may be
 * the missing vote.
 */
export const needsNoLeader = ({ path }: Pick<Method, 'path'>): boolean =>
  path === SERVICES.RaftMembership.Join.path;

/** Whether a call can be retried although it may have taken effect. */
export const isRepeatable = ({ path }: Pick<Method, 'path'>): boolean =>
  READS.test(path) || REPEATABLE.has(path);
