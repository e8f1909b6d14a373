/** What `cluster upgrade` will do. Making the plan changes nothing. */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { findNode } from '../../../shared/client/lookup.ts';
import { nodesInOrder } from '../../../shared/client/text/node-text.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { nodeVersion } from '../../../shared/model/nodes/node-version.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { userName } from '../../cluster/ssh/user-name.ts';
import { asCommandError, CommandError } from '../command-error.ts';
import { tableOf } from '../present/table.ts';
import type { Builds } from '../setup/builds.ts';
import { inspectHost } from '../setup/facts.ts';
import type { Package } from '../setup/install.ts';
import type { Locator } from './locate.ts';
import { type Health, inRestartOrder, isUp, readHealth } from './readiness.ts';
import { whyQuorumNeeds } from '../restart-quorum.ts';
import { type Installation, UpgradeHost } from './upgrade-host.ts';

/** A shared SSH connection takes a minute to notice that its host is gone. */
const SLOW_LOGIN_MS = 10_000;

export type Step = {
  readonly node: Node;
  readonly host: UpgradeHost;
  readonly installed: Installation;
  readonly upload: Package;
};

export type UpgradePlan = {
  readonly health: Health;
  readonly steps: readonly Step[];
  /** Docker Engines, and the nodes of `--skip`. */
  readonly skipped: readonly Node[];
  /** The hosts to claim. They include skipped managers, so that any two runs have one in common. */
  readonly hosts: readonly UpgradeHost[];
};

export type PlanOptions = {
  readonly locator: Locator;
  readonly skip: readonly string[];
  readonly builds: Builds;
  readonly report: (node: Node, line: string) => void;
};

export const isCurrent = ({ installed, upload }: Step): boolean =>
  installed.isRunning && [installed.sha256, installed.packageSha256].includes(upload.sha256);

async function stepFor(node: Node, owner: string, options: PlanOptions): Promise<Step> {
  const slow = setTimeout(
    () => options.report(node, 'waiting for its host to respond'),
    SLOW_LOGIN_MS,
  );
  const found = await options.locator.find(node).finally(() => clearTimeout(slow));
  if (found.address === undefined) throw new CommandError(found.why);
  if (found.hasLeft)
    throw new CommandError('it has left the cluster; remove it with "skein node rm"');
  const host = new UpgradeHost(found.address, owner);
  await host.untilIdle(() =>
    options.report(node, 'waiting for the restart that another run began'),
  );
  const [installed, facts] = await Promise.all([host.inspect(), inspectHost(host.address)]);
  if (!installed.isRunning && isUp(node) && facts.activeUnits.length === 0)
    throw new CommandError(`the node runs outside ${installed.unit}.service; upgrade it by hand`);
  const upload = await options.builds.for({ arch: facts.arch, isDeb: installed.isPackaged });
  return { node, host, installed, upload };
}

/** @throws CommandError with every node that cannot be upgraded (UPG1) */
export async function planUpgrade(cluster: Cluster, options: PlanOptions): Promise<UpgradePlan> {
  const owner = `${randomUUID()} ${userName()}@${hostname()}`;
  const named = await Promise.all(options.skip.map((name) => findNode(cluster.control, name)));
  const { nodes } = await cluster.control.ListNodes({});
  const { skipped = [], included = [] } = Object.groupBy(nodesInOrder(nodes), (node) =>
    isEngineNode(node) || named.some(({ id }) => id === node.id) ? 'skipped' : 'included',
  );
  const found: Step[] = [];
  const obstacles: string[] = [];
  for (const node of included) {
    try {
      found.push(await stepFor(node, owner, options));
    } catch (error) {
      const known = asCommandError(error);
      if (known === undefined) throw error;
      obstacles.push(`  ${nodeName(node)}: ${known.lines.join(' ')}`);
    }
  }
  if (obstacles.length > 0) {
    const advice = 'Nothing was changed. To leave a node out, add --skip NODE';
    throw new CommandError(['cannot upgrade the cluster:', ...obstacles, advice]);
  }
  const health = await readHealth(cluster);
  const steps = inRestartOrder(found, health.managers);
  const first = steps.find((step) => !isCurrent(step));
  const why = first && whyQuorumNeeds(health.managers, first.node);
  if (why !== undefined) throw new CommandError(`cannot upgrade the cluster: ${why}`.split('\n'));
  const hosts = steps.map(({ host }) => host);
  for (const node of named.filter(
    (each) => each.managerStatus && isUp(each) && !isEngineNode(each),
  )) {
    const { address } = await options.locator.find(node);
    if (address !== undefined) hosts.push(new UpgradeHost(address, owner));
  }
  return { health, steps, skipped, hosts };
}

function notesOf({ steps, skipped, health }: UpgradePlan): readonly string[] {
  const pending = steps.filter((step) => !isCurrent(step));
  const notes = [...new Set(pending.map(({ upload }) => `Package: ${upload.path}`))];
  if (health.managers.members.length < 3 && pending.some(({ node }) => node.managerStatus))
    notes.push(
      'With fewer than three managers, the cluster accepts no changes while one restarts.',
    );
  if (pending.some(({ installed, upload }) => installed.isPackaged && upload.kind !== 'deb'))
    notes.push(
      "The Debian package's binary is replaced, and dpkg keeps listing the old version. To avoid that, use --package FILE.deb.",
    );
  if (skipped.some(isEngineNode))
    notes.push('Upgrade the companions of Docker Engines afterwards, with "skein node equip".');
  return notes;
}

export function planText(plan: UpgradePlan, width: number | undefined): string {
  const roleOf = ({ id }: Node): string => {
    const member = plan.health.managers.members.find(({ nodeId }) => nodeId === id);
    if (member === undefined) return 'worker';
    return member.leads ? 'leader' : 'manager';
  };
  const rows = [
    ...plan.steps.map((step) => {
      const { node, host, installed } = step;
      const action = installed.isRunning ? 'upgrade' : 'upgrade and start';
      return [
        nodeName(node),
        roleOf(node),
        host.address.text,
        installed.build.version,
        isCurrent(step) ? 'up to date' : action,
      ];
    }),
    ...plan.skipped.map((node) => [
      nodeName(node),
      roleOf(node),
      '',
      nodeVersion(node) ?? '',
      isEngineNode(node) ? 'skip: a Docker Engine' : 'skip',
    ]),
  ];
  const columns = ['node', 'role', 'host', 'version', 'action'].map((title, at) => ({
    title,
    cell: (row: readonly string[]) => row[at] ?? '',
  }));
  return (
    tableOf(rows, columns, width) +
    notesOf(plan)
      .map((note) => `${note}\n`)
      .join('')
  );
}
