/** `skein cluster init`. */
import { Flags } from '@oclif/core';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { rootCommand } from '../../cluster/ssh/address.ts';
import { ADDRESS_POOL_FLAG } from '../../cli/flags/address-pool-flag.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { OutputCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withRemote } from '../../cli/connection.ts';
import { recordAddress } from '../../cli/hosts/key-access.ts';
import { withHost } from '../../cli/remote/context-hosts.ts';
import type { Context } from '../../cli/remote/contexts-format.ts';
import {
  checkContextName,
  CONTEXT_NAME_MAX,
  readContexts,
  updateContexts,
} from '../../cli/remote/contexts.ts';
import { type Identity, inspectBootedHost, type Facts } from '../../cli/setup/facts.ts';
import {
  HostSetup,
  isReadyAs,
  nodeById,
  readyAt,
  reasonOf,
  setupFlags,
} from '../../cli/setup/host-setup.ts';
import { firstAddress } from '../../cli/setup/address-choice.ts';
import { inspectNetwork } from '../../cli/setup/host-network.ts';
import {
  correctAddress,
  listed,
  showAndTest,
  suspectAddress,
} from '../../cli/setup/node-addresses.ts';
import { findPeers, type Peer } from '../../cli/setup/peers.ts';
import { redirectWorkers } from '../../cli/setup/redirect.ts';
import type { Role } from '../../cli/setup/units.ts';
import { overrideWarning } from '../context/use.ts';
import { addHost, type HostReport, readyText } from '../../cli/hosts/add-host.ts';
import { checkHosts, roleAt } from '../../cli/setup/founding-hosts.ts';
import { socketOfContext } from '../../cli/remote/selection.ts';

const ONE_MANAGER =
  'Note: two hosts get one manager, because two managers would stop if either failed. To survive the loss of any ' +
  'host, add a third with "skein node add --manager", and promote the second with "skein node promote"\n';

export class ClusterInitCommand extends OutputCommand {
  static override summary = 'Install Skein on hosts over SSH and start a new cluster there';
  static override description =
    'Checks all hosts, installs Skein, starts it with systemd, and makes the cluster the current context. ' +
    'Of three or more hosts, the first three become managers; of two, only the first does. ' +
    'Log in as root, or as a user who may run ' +
    'sudo without a password. You can run the command again: it continues after a failure, does not upgrade a manager, ' +
    'and restarts it only for another --advertise-addr. To start a cluster on this host, use "skein manager".';

  static override examples = [
    '<%= config.bin %> <%= command.id %> ssh://root@203.0.113.1 --name prod --install-docker',
    '<%= config.bin %> <%= command.id %> ssh://root@203.0.113.1 ssh://root@203.0.113.2 ssh://root@203.0.113.3',
  ];

  static override usage = 'cluster init [FLAGS] ADDRESS...';
  static override strict = false;
  static override args = { address: argument('Address of each host, as ssh://[USER@]HOST[:PORT]') };
  static override flags = {
    ...setupFlags,
    'default-addr-pool': Flags.string(ADDRESS_POOL_FLAG),
    name: Flags.string({
      description: "Name of the new context (default: the first address's host)",
    }),
  };

  async run(): Promise<void> {
    const { args, argv, flags } = await this.parse(ClusterInitCommand);
    const setup = new HostSetup(args.address, flags, this.terminal.err);
    const joinFlags = { ...flags, 'default-addr-pool': undefined };
    const others = argv
      .slice(1)
      .map((text) => new HostSetup(String(text), joinFlags, this.terminal.err));
    const all = [setup, ...others];
    checkUsage(all, (flags['advertise-addr'] ?? flags['public-addr']) !== undefined);
    const { address } = setup;
    const name = flags.name ?? address.host.replaceAll(':', '_').slice(0, CONTEXT_NAME_MAX);
    checkContextName(name);
    const context = (await readContexts()).all.get(name);
    const facts = await inspectBootedHost(address, (line) => setup.report(line));
    refuseOtherCluster(setup, facts.identity, name, context);
    if (others.length > 0) await checkHosts(all, facts);

    const first = await this.#startFirst(setup, facts, name, context);
    const isJson = flags.format === 'json';
    this.print(
      isJson
        ? JSON.stringify({ ...first, context: name })
        : `${readyText(first)} The current context is now ${name}.`,
    );
    this.terminal.err(overrideWarning());
    const closedPorts = [...first.closedPorts];
    for (const other of others) {
      const role = roleAt(all.indexOf(other), all.length);
      const { report, managers } = await addHost(
        socketOfContext(name),
        other,
        role,
        this.terminal.err,
      );
      this.print(isJson ? JSON.stringify({ ...report, context: name }) : readyText(report));
      closedPorts.push(...report.closedPorts);
      if (managers === 1) this.terminal.err(ONE_MANAGER);
    }
    if (closedPorts.length === 0) return;
    throw listed(
      others.length > 0
        ? 'the nodes have joined, but traffic between them will fail:'
        : 'the manager runs, but traffic between it and other nodes will fail:',
      [...new Set(closedPorts)],
      'Correct the cause and run this command again',
    );
  }

  async #startFirst(
    setup: HostSetup,
    facts: Facts,
    name: string,
    context: Context | undefined,
  ): Promise<HostReport> {
    const { address } = setup;
    const { identity } = facts;
    const host = await inspectNetwork(address);
    const logins = { manager: address, hosts: context?.hosts ?? {} };
    const mayMove = identity !== undefined && setup.givenAddress !== undefined;
    let peers: readonly Peer[] = [];
    let before: Node | undefined;
    let unit: Role | undefined = 'manager';
    if (identity === undefined) {
      await setup.start(
        await setup.install(facts, await setup.check(facts, unit)),
        unit,
        setup.choose(host, firstAddress(host)),
      );
    } else {
      unit = await setup.resume(facts, identity);
      await suspectAddress(setup, host, facts);
      if (mayMove) {
        const nodes = await nodesOf(setup);
        const node = nodes.find(({ id }) => id === identity.nodeId);
        before = node;
        peers = await findPeers(
          setup,
          nodes.filter((other) => other !== node),
          logins,
        );
        const status = () =>
          withRemote({ addresses: [address] }, ({ operations }) =>
            operations.Status({ withPeers: true }),
          );
        await correctAddress(setup, { host, facts, node, peers, status });
      }
    }
    let clusterId = '';
    const node = await setup.untilReady(unit, (own) =>
      withRemote({ addresses: [address] }, async ({ control }) => {
        const found = readyAt(await nodeById(control, own.nodeId), 'manager', setup.givenAddress);
        clusterId = own.clusterId;
        return typeof found === 'object' ? setup.label(control, found.id, host) : found;
      }),
    );

    this.terminal.err(await recordAddress(address, 'replace'));
    const updated = withHost(
      { addresses: [], ...context, cluster: clusterId },
      { node, role: 'manager', address: address.text },
    );
    await updateContexts(({ all }) => ({
      current: name,
      all: new Map(all).set(name, updated),
    }));
    await refuseOtherPools(setup);
    const tested = await withRemote({ addresses: [address] }, async ({ control }) => {
      if (!mayMove) return showAndTest(setup, control, node, []);
      const cutOff = await redirectWorkers(setup, control, {
        host,
        before,
        after: node,
        hosts: logins.hosts,
      });
      // Workers that were cut off can be tested only now. The others may still be reconnecting.
      const { nodes } = await control.ListNodes({});
      const back = nodes.filter(
        (each) =>
          each.id !== node.id &&
          isReadyAs(each, 'worker') &&
          peers.every((peer) => peer.node.id !== each.id),
      );
      const { addresses, closedPorts } = await showAndTest(setup, control, node, [
        ...peers,
        ...(await findPeers(setup, back, logins)),
      ]);
      return { addresses, closedPorts: [...cutOff, ...closedPorts] };
    });
    const hostname = node.description?.hostname ?? '';
    const isNew = identity === undefined;
    return { nodeId: node.id, hostname, role: 'manager', clusterId, isNew, ...tested };
  }
}

function checkUsage(setups: readonly HostSetup[], hasAddressFlag: boolean): void {
  if (setups.length > 1 && hasAddressFlag)
    throw new CommandError(
      '--advertise-addr and --public-addr are for one host; start with that host, and add each other one with "skein node add"',
      ExitCode.USAGE,
    );
  const hosts = setups.map(({ address }) => address.text.replace(/^ssh:\/\/(?:.*@)?/, ''));
  const repeated = hosts.find((host, index) => hosts.indexOf(host) !== index);
  if (repeated !== undefined)
    throw new CommandError(`host ${repeated} is named twice`, ExitCode.USAGE);
}

/** None if the manager does not respond, which a wrong address can cause. */
async function nodesOf(setup: HostSetup): Promise<readonly Node[]> {
  try {
    return await withRemote(
      { addresses: [setup.address] },
      async ({ control }) => (await control.ListNodes({}, { timeoutMs: 10_000 })).nodes,
    );
  } catch (error) {
    setup.report(`warning: cannot test the address in advance: ${reasonOf(error)}`);
    return [];
  }
}

async function refuseOtherPools({ address, addressPools }: HostSetup): Promise<void> {
  if (addressPools.length === 0) return;
  const { clusters } = await withRemote({ addresses: [address] }, ({ control }) =>
    control.ListClusters({}),
  );
  const stored = clusters[0]?.defaultAddressPool.join(', ');
  if (stored === addressPools.join(', ')) return;
  throw new CommandError(
    `cannot change the address pool: the cluster was created with ${stored}; omit --default-addr-pool, and give networks their own subnets`,
  );
}

/** A manager that no context of this name contradicts is taken as the result of an earlier run. */
function refuseOtherCluster(
  { address }: HostSetup,
  identity: Identity | undefined,
  name: string,
  context: Context | undefined,
): void {
  const refuse = (reason: string): CommandError =>
    new CommandError(`cannot start a cluster on ${address.text}: ${reason}`);
  if (identity?.role === 'worker') {
    const leave = `"${rootCommand(address, 'skein leave')}"`;
    throw refuse(
      `it is a worker of another cluster (${identity.clusterId}); to take it out of that cluster, run ${leave}`,
    );
  }
  if (context === undefined) return;
  const isSame =
    context.cluster === undefined
      ? context.addresses.includes(address.text)
      : context.cluster === identity?.clusterId;
  if (isSame) return;
  throw refuse(
    `context "${name}" belongs to another cluster; choose another --name, or run "skein context rm ${name}"`,
  );
}
