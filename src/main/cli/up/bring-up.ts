/** Applies a file to a local cluster, and reports why any service does not run. */
import {
  type Applied,
  removeKeptNetworks,
  requireAccepted,
} from '../../../shared/client/deploy/apply/apply.ts';
import { isTrueOfAnyCluster } from '../../../shared/client/deploy/compose/compose-differences.ts';
import { isOpenedPortLine } from '../../../shared/client/deploy/plan/opened-ports.ts';
import { planDeploy } from '../../../shared/client/deploy/plan/plan.ts';
import type { Change } from '../../../shared/client/deploy/steps.ts';
import { CLUSTER_LABEL } from '../../../shared/stack/labels.ts';
import type { DesiredCluster } from '../../../shared/stack/cluster-file.ts';
import { CommandError } from '../command-error.ts';
import type { Cluster, Control, WithUploads } from '../../../shared/client/cluster.ts';
import { findEngine } from '../docker/engine.ts';
import type { BuildFlags } from '../images/flags.ts';
import { withBuiltImages } from '../images/with-built-images.ts';
import { summaryOf, warningsOf } from '../present/plan.ts';
import { progressOn } from '../rollout/progress.ts';
import { unservedPorts } from '../../../shared/client/diagnosis/published-ports.ts';
import { hasDockerNode, hasOnlyProcesses } from '../../../shared/client/runnable.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { NotConverged, waitForServices } from '../rollout/wait.ts';
import { createBindSources } from './bind-sources.ts';
import { withImages } from './images.ts';
import { type Fitting, forProcesses, NETWORK_NOTE } from './plain-processes.ts';
import { dangerTexts, deployWarnings } from '../../../shared/client/deploy/warnings/warnings.ts';
import { apply } from '../../../shared/client/deploy/library.ts';
import { knownRisks } from '../../../shared/client/data-notes.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';

type Options = {
  readonly desired: DesiredCluster;
  readonly terminal: Terminal;
  readonly flags: BuildFlags;
  readonly engineAddress?: string | undefined;
  readonly timeoutMs: number;
  readonly isQuiet: boolean;
  readonly signal: AbortSignal;
};

export type BroughtUp = Applied & {
  /** One line for each service that does not run, with the reason. */
  readonly missing: readonly string[];
};

/** @throws CommandError if no service runs; for a cluster file, which targets this host, if any does not */
export async function bringUp(
  clients: Cluster & WithUploads,
  options: Options,
): Promise<BroughtUp> {
  const { control } = clients;
  const { terminal, timeoutMs, isQuiet, signal } = options;
  const { desired: fitted, needs } = await fittingOf(control, options);
  const { engineAddress } = options;
  const warn = (text: string): void => terminal.err(text);
  const desired = await withImages(control, await withBuilds(clients, fitted, options), {
    engineAddress,
    registries: clients.registries,
    warn,
  });
  const plan = await planDeploy(clients, desired, { prune: true, mayOmitPaths: true });
  requireAccepted(plan);
  const warnings = deployWarnings(clients, desired);
  // A file that declares workers was written for a cluster, not for Compose (MNG156).
  const differences = (plan.differences ?? []).filter(
    (each) => options.desired.workers.length === 0 || !isTrueOfAnyCluster(each),
  );
  const before = await warnings.beforeApply({ ...plan, differences });
  warn(warningsOf([...before, ...dangerTexts(plan)]));
  const { shortBindSources: sources = [] } = desired;
  if (sources.length > 0 && (await hasDockerNode(control))) {
    const data = await unless(Code.UNIMPLEMENTED, clients.mounts.ListServiceData({}));
    for (const line of createBindSources(sources, data?.guardedPaths)) warn(`${line}\n`);
  }
  const known = await knownRisks(clients, desired.services);
  const applied = await apply(clients, plan, { acceptsDangers: true });
  terminal.err(summaryOf(applied.changes.map(withoutOpenedPorts)));
  const missing = [...needs];
  const isWhole = options.desired.owner.label === CLUSTER_LABEL;
  const progress = progressOn(terminal, isQuiet);
  try {
    await waitForServices(clients, applied.services, {
      timeoutMs,
      progress,
      signal,
      rollsBackRoutes: true,
    });
  } catch (error) {
    if (!(error instanceof NotConverged)) throw error;
    if (isWhole || error.services.length === applied.services.length) throw error;
    missing.push(...error.lines.map(needIn));
  }
  const ids = applied.services.map(({ id }) => id);
  warn(warningsOf(await warnings.afterApply(ids, { skipPorts: true })));
  warn(warningsOf(await warnings.afterRollout(known)));
  const closed = await closedPorts(clients, ids, signal);
  if (isWhole && closed.length > 0) throw new CommandError(closed);
  const changes = await removeKeptNetworks(clients, desired, applied);
  if (changes.length > 0) terminal.err(summaryOf(changes));
  return { ...applied, missing: [...missing, ...closed] };
}

/** Images are built on the nodes' engine, and sent only if a node of another host has joined. */
async function withBuilds(
  clients: Cluster & WithUploads,
  desired: DesiredCluster,
  { terminal, flags, isQuiet, signal, engineAddress }: Options,
): Promise<DesiredCluster> {
  if (desired.builds === undefined) return desired;
  const { socketPath } = await findEngine(engineAddress);
  const { nodes } = await clients.control.ListNodes({});
  const sharesEngine = nodes.length <= 1 + desired.workers.length;
  const building = { terminal, flags, isQuiet, signal, socketPath, sharesEngine };
  return { ...desired, services: await withBuiltImages(clients, desired, building) };
}

/** Rewrites a pull failure so that the image comes before the engine's long explanation. */
const needIn = (line: string): string =>
  line.replace(
    /^(service \S+) .*No such image: (\S+) \(pulling it failed: (.*?)\)(?: \([^)]*\))?$/,
    '$1 needs the image $2, which cannot be pulled: $3',
  );

/** A cluster file is used as is. A Compose file assumes containers, and may need adapting to processes. */
async function fittingOf(control: Control, { desired, terminal }: Options): Promise<Fitting> {
  if (desired.owner.label === CLUSTER_LABEL || !(await hasOnlyProcesses(control))) {
    return { desired, needs: [] };
  }
  const fitting = forProcesses(desired);
  if (fitting.needs.length > 0 && fitting.desired.services.length === 0) {
    throw new CommandError(["none of the file's services can run on this host", ...fitting.needs]);
  }
  terminal.err(NETWORK_NOTE);
  return fitting;
}

/** Published ports that are not served, and why. They are part of the result, not only a warning. */
async function closedPorts(
  clients: Cluster,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<readonly string[]> {
  const unserved = await unservedPorts(clients, ids, { signal });
  return unserved.map(({ service, port, problem }) => {
    const why = problem === '' ? 'no node in the cluster serves it' : problem;
    return `port ${port.publishedPort} of service ${service.spec.annotations.name}: ${why}`;
  });
}

/** A local cluster listens on its own publish addresses, which `skein up` prints with the ports at its end. */
const withoutOpenedPorts = ({ details = [], ...change }: Change): Change => ({
  ...change,
  details: details.filter((detail) => !isOpenedPortLine(detail)),
});
