/** `skein node retire`. */
import { Flags, type Interfaces } from '@oclif/core';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { findNode } from '../../../shared/client/lookup.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { isReady } from '../../../shared/model/states.ts';
import { printable } from '../../../shared/restic/output.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster, withRemote } from '../../cli/connection.ts';
import { accessWarnings } from '../../cli/hosts/key-access.ts';
import { hostFlag, Locator } from '../../cli/hosts/locate.ts';
import { remainingManagers, retireRefusal, strandedData } from '../../cli/hosts/retire-plan.ts';
import { retire, type Retirement } from '../../cli/hosts/retire.ts';
import { volumesOnHost } from '../../cli/hosts/uninstall.ts';
import { twoManagersWarning } from '../../cli/present/cluster-status.ts';
import { warningsOf } from '../../cli/present/plan.ts';
import { recordHosts } from '../../cli/remote/context-hosts.ts';
import { inspectHost } from '../../cli/setup/facts.ts';
import { checkDrain } from '../../cli/volume/drain.ts';
import { poolOf } from '../../cli/volume/pool.ts';
import { timeoutMsOf } from '../../cli/rollout/wait.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';

type RetireFlags = Interfaces.InferredFlags<typeof NodeRetireCommand.flags>;

export class NodeRetireCommand extends ClientCommand {
  static override summary = 'Take a node out of the cluster and uninstall Skein from its host';
  static override description =
    'Drains the node, waits until its volumes and tasks are on other nodes, demotes it, makes it ' +
    'leave, uninstalls Skein over SSH, and removes it from the node list and the context. Data ' +
    'on the host is kept. After a failure, run the command again to continue.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> worker-1',
    '<%= config.bin %> <%= command.id %> lost-host --no-uninstall',
  ];

  static override args = { node: argument('Host name or ID of the node') };
  static override flags = {
    ...yesFlag,
    ...hostFlag,
    'delete-data': Flags.boolean({
      description: "Also delete the cluster's volumes and the state directory on the host",
      relationships: [{ type: 'none', flags: ['force', 'no-uninstall'] }],
    }),
    'no-uninstall': Flags.boolean({
      description: 'Do not log in to the host, for example because it no longer exists',
    }),
    force: Flags.boolean({
      description: 'Continue even if data cannot move or tasks cannot run on other nodes',
    }),
    timeout: Flags.string({
      description:
        'Maximum time to wait for replaced tasks, and for the demotion; 0 waits indefinitely',
      default: '5m',
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodeRetireCommand);
    const { socket, force, 'delete-data': deletesData } = flags;
    const { terminal } = this;
    const timeoutMs = timeoutMsOf(flags.timeout);
    const locator = await Locator.of(socket, flags.host);
    await withCluster(socket, async (cluster) => {
      const node = await findNode(cluster.control, args.node);
      const managers = await remainingManagers(cluster, node);
      await this.#checkData(cluster, node, flags);
      const host = flags['no-uninstall'] ? undefined : await hostOf(node, locator, deletesData);
      const isOwn = (await cluster.operations.Status({})).manager.nodeId === node.id;
      const other = isOwn ? await otherManager(node, managers, locator) : undefined;
      if (node.managerStatus !== undefined) terminal.err(twoManagersWarning(managers.length));
      terminal.err(await accessWarnings(cluster, [node], true));
      const retirement = { node, host, locator, force, deletesData, timeoutMs, terminal };
      const pool = host && (await poolOf(cluster, node.id));
      const consequence = await consequenceOf(retirement);
      if (flags.yes) terminal.err(`${consequence}\n`);
      await confirm(flags, consequence);

      if (other !== undefined)
        await recordHosts(socket, [
          { node: other.node, role: 'manager', address: other.address.text },
        ]);
      const role = node.managerStatus === undefined ? 'worker' : 'manager';
      await recordHosts(socket, [{ node, role, address: host?.address.text }]);
      const volumes = await (other === undefined
        ? retire(cluster, retirement)
        : withRemote({ addresses: [other.address] }, (through) => retire(through, retirement)));
      this.print(`${nodeName(node)} (${node.id}) is retired.`);
      if (volumes.length > 0)
        this.print(
          `Volumes ${deletesData ? 'deleted from' : 'kept on'} the host: ${volumes.join(', ')}`,
        );
      if (pool !== undefined)
        this.print(
          `The volume pool on ${printable(pool.source)} stays on the host, mounted at ${printable(pool.path)}.`,
        );
      terminal.err(await recordHosts(socket, [{ node, role: 'removed' }]));
    });
  }

  async #checkData(cluster: Cluster, node: Node, { force, yes }: RetireFlags): Promise<void> {
    const { waits, notes } = await checkDrain(cluster, node.id);
    const stranded = await strandedData(cluster, node, true);
    // The tasks of data that stays wait too, and the data's own message has the fix.
    const causes = stranded.length === 0 && isReady(node) ? waits : stranded;
    if (causes.length > 0 && !force)
      throw retireRefusal(node, ...causes.map((cause) => `${cause}. To accept that, add --force`));
    // The drain prints these notes too, but only after the confirmation.
    this.terminal.err(warningsOf(stranded) + (yes ? '' : notes));
  }
}

async function hostOf(
  node: Node,
  locator: Locator,
  deletesData: boolean,
): Promise<Retirement['host']> {
  const found = await locator.find(node);
  if (found.address === undefined)
    throw retireRefusal(node, `${found.why}. If the host is gone, add --no-uninstall`);
  const { activeUnits, docker } = await inspectHost(found.address);
  if (deletesData && docker === 'stopped')
    throw retireRefusal(
      node,
      `Docker Engine is not running on ${found.address.text}, so its volumes cannot be deleted; start it, or omit --delete-data`,
    );
  if (!isReady(node) && !found.hasLeft && activeUnits.length === 0) {
    throw retireRefusal(
      node,
      `Skein is not running on ${found.address.text}, so it cannot stop its tasks; start it, or add --no-uninstall`,
    );
  }
  return found;
}

/** The manager that the command is connected to stops answering when it is demoted. */
async function otherManager(
  retired: Node,
  managers: readonly Node[],
  locator: Locator,
): Promise<{ readonly node: Node; readonly address: SshAddress }> {
  const causes: string[] = [];
  for (const node of managers.filter((each) => isReady(each) && !isEngineNode(each))) {
    const found = await locator.find(node);
    if (found.address !== undefined) return { node, address: found.address };
    causes.push(`${nodeName(node)}: ${found.why}`);
  }
  throw retireRefusal(
    retired,
    ['the command needs a connection to another Skein manager', ...causes].join('. '),
  );
}

async function consequenceOf({ node, host, deletesData }: Retirement): Promise<string> {
  const removal =
    `This drains node ${nodeName(node)} and removes it from the cluster. It stops serving ports ` +
    'and routes, so first take it out of load balancers and DNS records that you manage.';
  if (host === undefined) return removal;
  const volumes = await volumesOnHost(host.address);
  const data = deletesData
    ? `These are DELETED there: ${['the state directory', "its tasks' anonymous volumes", ...volumes.map((name) => `volume ${name}`)].join(', ')}.`
    : 'Volumes, bind mounts and images stay there.';
  return `${removal} Skein is uninstalled from ${host.address.text}, with the node's task logs. ${data}`;
}
