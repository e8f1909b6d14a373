/** Gathers what the plan of `cluster patch` needs from the cluster and its hosts. */
import assert from 'node:assert/strict';
import type { Cluster } from '../../../../shared/client/cluster.ts';
import { checkChange } from '../../../../shared/client/consequences/check.ts';
import { ClientError } from '../../../../shared/client/errors.ts';
import { requireFeature } from '../../../../shared/client/features.ts';
import { findNode } from '../../../../shared/client/lookup.ts';
import { nodesInOrder } from '../../../../shared/client/text/node-text.ts';
import { withAllTitles } from '../../../../shared/model/data/volume-titles.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { isDrained } from '../../../../shared/model/states.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { SshAddress } from '../../../cluster/ssh/address.ts';
import { CommandError } from '../../command-error.ts';
import { type ClaimedHost, newOwner } from '../claim.ts';
import type { Locator } from '../locate.ts';
import { addressOf, examineAll, refusalOf, type Report, skippedManagers } from '../survey.ts';
import { type PackageDetails, PatchHost } from './host.ts';
import { type Plan, planPatch, returningIds } from './plan.ts';
import { readState, type State } from './state.ts';

const POLL_MS = 2000;

export type PrepareOptions = {
  readonly locator: Locator;
  readonly skip: readonly string[];
  readonly leavesVolumes: boolean;
  readonly timeoutMs: number;
  readonly report: Report;
};

export type Hosts = {
  /** Of the nodes that are not skipped, by ID. */
  readonly byNode: ReadonlyMap<string, PatchHost>;
  readonly toClaim: readonly ClaimedHost[];
  readonly skipped: readonly Node[];
};

/** An earlier run may be rebooting a node that it has drained and marked, so its host gets the time to return. */
async function idleHost(
  { clock }: Cluster,
  node: Node,
  hostAt: (address: SshAddress) => PatchHost,
  { locator, report, timeoutMs }: PrepareOptions,
): Promise<PatchHost> {
  const deadlineMs = clock.nowMs() + timeoutMs;
  const mayReboot = isDrained(node) && LABELS.patching.key in node.spec.annotations.labels;
  for (let tries = 0; ; tries += 1) {
    try {
      const host = hostAt(await addressOf(node, locator, report));
      await host.untilIdle(() => report(node, 'waiting for the work that another run began'));
      return host;
    } catch (error) {
      const isKnown = error instanceof CommandError || error instanceof ClientError;
      if (!isKnown || !mayReboot || clock.nowMs() > deadlineMs) throw error;
      if (tries === 0) report(node, `waiting, because it may be rebooting: ${error.message}`);
    }
    await clock.sleep(POLL_MS);
    locator.forgetFailures();
  }
}

/** Refreshes the hosts' package lists. @throws CommandError with every node that cannot be patched */
export async function findHosts(cluster: Cluster, options: PrepareOptions): Promise<Hosts> {
  const owner = newOwner();
  const skipped = await Promise.all(options.skip.map((name) => findNode(cluster.control, name)));
  const { nodes } = await cluster.control.ListNodes({});
  const included = nodesInOrder(nodes).filter((node) => skipped.every(({ id }) => id !== node.id));
  const found = await examineAll('patch', included, async (node) => {
    if (isEngineNode(node))
      throw new CommandError('it is a Docker Engine; patch it by hand (docs/guides/upgrades.md)');
    const report = (line: string): void => options.report(node, line);
    const hostAt = (address: SshAddress) => new PatchHost(address, owner, node, report);
    const host = await idleHost(cluster, node, hostAt, options);
    await host.requireSupport();
    report('refreshing the package lists');
    await host.refreshLists();
    return [node.id, host] as const;
  });
  const byNode = new Map(found);
  const others = await skippedManagers(skipped, options.locator, owner);
  return { byNode, toClaim: [...byNode.values(), ...others], skipped };
}

export type Planned = {
  readonly plan: Plan;
  readonly state: State;
  /** By the node's ID. */
  readonly details: ReadonlyMap<string, PackageDetails>;
};

/** Changes nothing. @throws CommandError if the plan has an obstacle */
export async function makePlan(
  cluster: Cluster,
  { byNode }: { readonly byNode: ReadonlyMap<string, Pick<PatchHost, 'inspect'>> },
  { leavesVolumes }: Pick<PrepareOptions, 'leavesVolumes'>,
): Promise<Planned> {
  const [state, { clusters }] = await Promise.all([
    readState(cluster),
    cluster.control.ListClusters({}),
  ]);
  const nodes = nodesInOrder(state.nodes).filter(({ id }) => byNode.has(id));
  await requireFeature(cluster, 'drain-effects');
  const inspected = await examineAll('patch', nodes, async (node) => {
    const [facts, found] = await Promise.all([
      (byNode.get(node.id) ?? assert.fail('no host')).inspect(),
      checkChange(cluster, { drain: { nodeId: node.id, leaveVolumes: true } }),
    ]);
    const consequences = found.map((each) => ({
      ...each,
      text: withAllTitles(each.text, state.volumes),
    }));
    return { ...facts, node, consequences };
  });
  const drain = {
    leaveVolumes: true,
    keepAddresses: true,
    returningNodeIds: returningIds(inspected),
  };
  const servers = await Promise.all(
    inspected.map(async (server) => ({
      ...server,
      effects: await cluster.consequences.GetDrainEffects({ ...drain, nodeId: server.node.id }),
    })),
  );
  const hasAutolock = clusters.some(({ spec }) => spec.encryptionConfig.autoLockManagers);
  const plan = planPatch(state, servers, { leavesVolumes, hasAutolock });
  if (plan.obstacles.length > 0) throw refusalOf('patch', plan.obstacles);
  return { plan, state, details: new Map(servers.map((each) => [each.node.id, each])) };
}
