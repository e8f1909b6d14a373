/**
 * What programs import as `skein`: typed clients of a manager, and the client library (docs/reference/library.md).
 *
 * ```ts
 * import { connect } from 'skein';
 *
 * using cluster = connect('/var/run/skein.sock');
 * const { services } = await cluster.control.ListServices({});
 * ```
 */
import type { WithAccess } from '../shared/client/access.ts';
import type { Cluster } from '../shared/client/cluster.ts';
import { isSshAddress, sshAddresses } from './cluster/ssh/address.ts';
import { SshDialer } from './cluster/ssh/dialer.ts';
import { Channel } from './cluster/rpc/client.ts';
import { clusterOver } from './cluster/rpc/cluster.ts';

export {
  execInTask,
  type ExecOptions,
  findRunningTask,
  TaskStream,
} from '../shared/client/access.ts';
export {
  addAlert,
  type AlertOptions,
  listAlerts,
  muteAlert,
  removeAlert,
  testAlert,
  unmuteAlert,
} from '../shared/client/monitoring/alerts.ts';
export {
  addCertificate,
  listCertificates,
  localRootCertificate,
  removeCertificate,
  renewCertificate,
} from '../shared/client/routes/certificates.ts';
export { runCommand, type RunOptions, type RunResult } from '../shared/client/runs.ts';
export {
  listRoutes,
  type ServiceRoute,
  setRouteWeights,
} from '../shared/client/routes/http-routes.ts';
export { Changes } from '../shared/client/changes.ts';
export type { Clock, Cluster } from '../shared/client/cluster.ts';
export { listCompanions } from '../shared/client/nodes/companions.ts';
export { checkChange, type Warning } from '../shared/client/consequences/check.ts';
export type { CheckOptions } from '../shared/client/service-writes.ts';
export type { Consequence, PlannedChange } from '../shared/wire/gen/consequences.ts';
export { type Applied, removeKeptNetworks } from '../shared/client/deploy/apply/apply.ts';
export { plan, planDeploy, type PlanOptions } from '../shared/client/deploy/plan/plan.ts';
export {
  type LockOptions,
  type StackLock,
  withStackLock,
} from '../shared/client/deploy/apply/lock.ts';
export {
  apply,
  applyRelease,
  type DeployOptions,
  deployStack,
} from '../shared/client/deploy/library.ts';
export { type Released, type ReleaseOptions } from '../shared/client/deploy/apply/record.ts';
export type { StoredPhase } from '../shared/client/deploy/apply/apply-phases.ts';
export { listReleases } from '../shared/client/releases.ts';
export { planRollback, type Rollback } from '../shared/client/deploy/rollback/rollback.ts';
export { removeStack } from '../shared/client/deploy/remove.ts';
export { type ClusterState, readState } from '../shared/client/deploy/state.ts';
export type {
  Change,
  DesiredStack,
  Plan,
  Refusal,
  RefusalCode,
  Step,
} from '../shared/client/deploy/steps.ts';
export { diagnoseServices } from '../shared/client/diagnosis/diagnose.ts';
export type { Diagnosis, DiagnosisCode } from '../shared/client/diagnosis/diagnosis.ts';
export {
  equipNodes,
  type EquipOptions,
  type EquipResult,
  unequipNodes,
} from '../shared/client/nodes/equip.ts';
export { ClientError, type ClientErrorCode } from '../shared/client/errors.ts';
export { type EventOptions, readEvents } from '../shared/client/monitoring/events.ts';
export { listTasks, serviceRows } from '../shared/client/lists.ts';
export type { FoundLine, LogQuery, LogSearchOptions } from '../shared/client/log-search/query.ts';
export {
  type FoundRequest,
  type RequestQuery,
  searchRequests,
} from '../shared/client/log-search/requests.ts';
export { searchLogs } from '../shared/client/log-search/search.ts';
export { LogReader } from '../shared/client/logs/logs.ts';
export {
  findConfig,
  findNetwork,
  findNode,
  findSecret,
  findService,
  findTask,
} from '../shared/client/lookup.ts';
export {
  type MetricSeries,
  type MetricsOptions,
  readMetrics,
} from '../shared/client/monitoring/metrics.ts';
export {
  activateNode,
  drainNode,
  pauseNode,
  restartService,
  rollbackService,
  scaleService,
  startService,
  stopService,
} from '../shared/client/operator.ts';
export {
  type MoveEvent,
  type MoveOptions,
  moveTasks,
  planRebalance,
  type RebalanceOptions,
} from '../shared/client/rebalance.ts';
export {
  listProblems,
  type ProblemOptions,
  watchProblems,
} from '../shared/client/monitoring/problems.ts';
export {
  changeServices,
  type ChangeOptions,
  type ServicesChange,
} from '../shared/client/rollout/change.ts';
export { type RouteBaseline, withRouteBaselines } from '../shared/client/rollout/route-baseline.ts';
export {
  followRollout,
  type RolloutEvent,
  type RolloutOptions,
} from '../shared/client/rollout/rollout.ts';
export { stackServices } from '../shared/client/stacks.ts';
export { waitUntilStopped } from '../shared/client/stop-wait.ts';
export {
  createToken,
  listTokens,
  removeToken,
  type TokenOptions,
} from '../shared/client/tokens.ts';
export {
  listRegistryLogins,
  loginRegistry,
  logoutRegistry,
  type RegistryLoginOptions,
} from '../shared/client/registries.ts';
export { isStopped } from '../shared/model/stopped.ts';
export {
  readUsage,
  readUsageHistory,
  type UsageHistoryOptions,
  type UsageOptions,
} from '../shared/client/monitoring/usage.ts';
export type { ProblemCode } from '../shared/model/monitoring/problems.ts';
export type { Problem, ProblemList } from '../shared/wire/gen/problems.ts';
export { Code, RpcError } from '../shared/rpc/errors.ts';
export { readStack, type StackFiles } from '../shared/stack/in-memory.ts';
export { ConfigError } from '../shared/stack/problems.ts';
export {
  copyFromTask,
  type CopyOptions,
  copyToTask,
  readArchive,
} from './workloads/exec/client/copy.ts';
export {
  forwardPort,
  type ForwardOptions,
  type PortForward,
} from './workloads/exec/client/port-forward.ts';

export type Client = Cluster & WithAccess & Disposable;

/**
 * A client of the manager at this control socket or `ssh://` address. It connects at the first call, and again after
 * the connection broke. Calls fail with an `RpcError`.
 */
export function connect(socketPath: string): Client {
  const channel = new Channel(
    isSshAddress(socketPath)
      ? new SshDialer({ addresses: sshAddresses(socketPath) }).target
      : { to: 'socket', path: socketPath },
  );
  return { ...clusterOver(channel), [Symbol.dispose]: () => channel.close() };
}
export {
  type ConsoleLogin,
  createConsoleLogin,
  endConsoleSessions,
} from '../shared/client/console.ts';
