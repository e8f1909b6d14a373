/** The sources of problems. A new one also needs its code in `shared/model/problems.ts` and docs/operate/problems.md. */
import { failingAlerts } from './alerts.ts';
import { leftAnonymousVolumes } from './anonymous-volumes.ts';
import { missedFileChanges } from './kept-files.ts';
import { Certificates } from './certificates.ts';
import { ClosedPortProblems } from './closed-ports.ts';
import type { ProblemsContext } from './context.ts';
import { foreignWriterProblems } from './foreign-writers.ts';
import { Hosts } from './hosts.ts';
import { lostDockerRules } from './docker-firewall.ts';
import { failingLogins, mixedImages } from './images.ts';
import { listenerProblems, unreachableRoutes } from './entry-nodes.ts';
import { storedImages } from './stored-images.ts';
import { missingMigrations } from './missing-migrations.ts';
import { networkRoutes } from './network-routes.ts';
import { nodeFaults } from './node-faults.ts';
import { DownNodes } from './nodes.ts';
import { oomKills } from './oom-kills.ts';
import { brokenPaths } from './paths.ts';
import { poolProblems } from './pools.ts';
import { Ports } from './ports.ts';
import { failingNftables, unusablePrograms } from './programs.ts';
import { unreachableManagers } from './quorum.ts';
import { failedReleases, wayBackAdviser } from './releases.ts';
import { replacedFiles } from './replaced-files.ts';
import { RouteCertificates } from './route-certificates.ts';
import { RouteErrors } from './route-errors.ts';
import { ServiceProblems } from './services/source.ts';
import type { ProblemSource } from './source.ts';
import { splitData } from './split-data.ts';
import { SplitNetworks } from './split-networks.ts';
import { ProblemTracker } from './tracker.ts';
import { VolumeProblems } from './volumes.ts';
import { tunnelProblems } from './tunnels.ts';
import { mixedVersions } from './versions.ts';
import { dnsProblems } from './dns.ts';
import { missingSshKeys } from './ssh-keys.ts';
import { groupsApart } from './groups-apart.ts';

const sourcesOf = (context: ProblemsContext, hosts: Hosts): readonly ProblemSource[] => [
  new ServiceProblems(context),
  failedReleases(context, wayBackAdviser(context)),
  missingMigrations(context),
  mixedImages(context),
  failingLogins(context),
  new DownNodes(context),
  brokenPaths(context),
  nodeFaults(context),
  mixedVersions(context),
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
