/** Gives a manager's new address to workers that cannot learn it from any manager they know (SET35). */
import type { Control } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { sshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { asCommandError } from '../command-error.ts';
import { flagIn, withFlag } from './address-options.ts';
import { type Facts, inspectHost } from './facts.ts';
import { type Host, inspectNetwork } from './host-network.ts';
import { type HostSetup, isReadyAs } from './host-setup.ts';
import { readUnit, type Unit } from './node-addresses.ts';
import { endpointOf, probeTcp } from './ports.ts';
import { configureScript, environmentLines, startScript, unitName } from './units.ts';

/** The unit's own join address if that still works, or else `address`. */
export async function workingJoinAddress(host: Host, unit: Unit, address: string): Promise<string> {
  const written = flagIn(unit.options, 'join-addr') ?? '';
  const old = endpointOf(written);
  if (written === address || old === undefined) return address;
  return (await probeTcp(host.shell, old)) === 'open' ? written : address;
}

/** The node's other options stay, and its tasks keep running. */
export async function restartToJoin(
  setup: HostSetup,
  { role, options, binary, advertiseLines }: Unit,
  purpose: string,
  { address, token }: { readonly address: string; readonly token?: string },
): Promise<void> {
  setup.report(`restarting ${unitName(role)} ${purpose}`);
  await runScript(setup.address, `${configureScript(role)}\n${startScript(role, binary)}`, {
    action: `restart ${unitName(role)}`,
    asRoot: true,
    input: environmentLines([withFlag(options, 'join-addr', address)], token) + advertiseLines,
  });
}

/** Restarts the node with this join address, unless its own one still works. */
export async function redirect(
  setup: HostSetup,
  host: Host,
  facts: Facts,
  address: string,
): Promise<void> {
  const unit = await readUnit(host, facts);
  if (unit === undefined || endpointOf(address) === undefined) return;
  if ((await workingJoinAddress(host, unit, address)) !== flagIn(unit.options, 'join-addr'))
    await restartToJoin(setup, unit, `to reach the manager at ${address}`, { address });
}

export type Move = {
  readonly host: Pick<Host, 'own' | 'dialled'>;
  /** The node before and after `--advertise-addr` was applied. `before` is undefined if the cluster did not respond. */
  readonly before: Node | undefined;
  readonly after: Node;
  /** The context's addresses, by node ID. */
  readonly hosts: Readonly<Record<string, string>>;
};

/** For a cluster's only manager, whose previous address is gone. Returns a line for each worker that is still cut off. */
export async function redirectWorkers(
  setup: HostSetup,
  control: Control,
  { host, before, after, hosts }: Move,
): Promise<readonly string[]> {
  const address = after.managerStatus?.addr ?? '';
  const previous = before?.managerStatus?.addr ?? '';
  const isKept =
    previous === address || [...host.own, host.dialled].includes(endpointOf(previous)?.host ?? '');
  if (address === '' || isKept) return [];
  const others = (await control.ListNodes({})).nodes.filter(({ id }) => id !== after.id);
  if (others.some(({ managerStatus }) => managerStatus !== undefined)) return [];
  async function whyCutOff(node: Node): Promise<string | undefined> {
    const login = hosts[node.id];
    if (login === undefined)
      return before === undefined && isReadyAs(node, 'worker')
        ? undefined
        : 'the context has no login for it';
    const there = setup.on(sshAddress(login));
    const facts = await inspectHost(there.address);
    if (facts.identity?.nodeId !== node.id) return `it is no longer on ${login}`;
    if (facts.activeUnits.length === 0) return 'its unit is not running';
    await redirect(there, await inspectNetwork(there.address), facts, address);
    await there.untilListed(control, undefined, 'worker');
    return undefined;
  }
  const lines: string[] = [];
  for (const node of others) {
    const why = await whyCutOff(node).catch((error: unknown) => {
      const known = asCommandError(error);
      if (known === undefined) throw error;
      return known.lines.join(' ');
    });
    if (why !== undefined)
      lines.push(
        `${nodeName(node)} may know only the manager's old address (${why}); run "skein node add ${hosts[node.id] ?? 'ssh://USER@HOST'}" for it`,
      );
  }
  return lines;
}
