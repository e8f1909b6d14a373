/** The sources of problems. A new one also needs a row in `shared/model/monitoring/problems.ts` and docs/reference/problem-codes.md. */
import { failingAlerts } from './alerts.ts';
import { leftAnonymousVolumes } from './data/anonymous-volumes.ts';
import { missedFileChanges } from './data/kept-files.ts';
import { Certificates } from './nodes/certificates.ts';
import { ClosedPortProblems } from './closed-ports.ts';
import type { ProblemsContext } from './context.ts';
import { foreignWriterProblems } from './data/foreign-writers.ts';
import { Hosts } from './nodes/hosts.ts';
import { lostDockerRules } from './network/docker-firewall.ts';
import { failingLogins, mixedImages } from './images.ts';
import { listenerProblems, unreachableRoutes } from './network/entry-nodes.ts';
import { storedImages } from './stored-images.ts';
import { missingMigrations } from './data/missing-migrations.ts';
import { networkRoutes } from './network/network-routes.ts';
import { nodeFaults } from './nodes/node-faults.ts';
import { diskCopies } from './nodes/disk-copies.ts';
import { DownNodes } from './nodes/nodes.ts';
import { oomKills } from './services/oom-kills.ts';
import { brokenPaths } from './network/paths.ts';
import { poolProblems } from './data/pools.ts';
import { Ports } from './network/ports.ts';
import { failingNftables, unusablePrograms } from './nodes/programs.ts';
import { unreachableManagers } from './nodes/quorum.ts';
import { failedReleases, wayBackAdviser } from './releases.ts';
import { replacedFiles } from './data/replaced-files.ts';
import { RouteCertificates } from './network/route-certificates.ts';
import { RouteErrors } from './route-errors.ts';
import { ServiceProblems } from './services/source.ts';
import type { ProblemSource } from './source.ts';
import { splitData } from './data/split-data.ts';
import { SplitNetworks } from './network/split-networks.ts';
import { ProblemTracker } from './tracker.ts';
import { VolumeProblems } from './data/volumes.ts';
import { tunnelProblems } from './network/tunnels.ts';
import { oldNodes } from './nodes/old-nodes.ts';
import { unfinishedPatches } from './nodes/unfinished-patches.ts';
import { mixedVersions } from './nodes/versions.ts';
import { dnsProblems } from './network/dns.ts';
import { missingSshKeys } from './nodes/ssh-keys.ts';
import { groupsApart } from './groups-apart.ts';

const sourcesOf = (context: ProblemsContext, hosts: Hosts): readonly ProblemSource[] => [
  new ServiceProblems(context),
  failedReleases(context, wayBackAdviser(context)),
  missingMigrations(context),
  mixedImages(context),
  failingLogins(context),
  // Of two sources with the same problem, the first describes it.
  diskCopies(context),
  new DownNodes(context),
  brokenPaths(context),
  nodeFaults(context),
  oldNodes(context),
  mixedVersions(context),
  unfinishedPatches(context),
  new Certificates(context, hosts.agreedMs),
  new RouteCertificates(context, hosts.agreedMs),
  hosts,
  oomKills(context, hosts),
  failingNftables(context),
  lostDockerRules(context),
  networkRoutes(context),
  tunnelProblems(context),
  unusablePrograms(context),
  poolProblems(context),
  new VolumeProblems(context),
  leftAnonymousVolumes(context),
  replacedFiles(context),
  missedFileChanges(context),
  splitData(context),
  groupsApart(context),
  foreignWriterProblems(context),
  new Ports(context),
  new ClosedPortProblems(context),
  new SplitNetworks(context),
  listenerProblems(context),
  unreachableRoutes(context),
  new RouteErrors(context),
  dnsProblems(context),
  storedImages(context),
  unreachableManagers(context),
  failingAlerts(context),
  missingSshKeys(context),
];

export const startTracker = (context: ProblemsContext): ProblemTracker =>
  new ProblemTracker(context, sourcesOf(context, new Hosts(context)));
