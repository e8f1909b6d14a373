/** Finds and examines the hosts of all nodes, before `cluster upgrade` or `cluster patch` changes any. */
import { Flags } from '@oclif/core';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { isReady } from '../../../shared/model/states.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { asCommandError, CommandError } from '../command-error.ts';
import { ClaimedHost } from './claim.ts';
import type { Locator } from './locate.ts';

/** A shared SSH connection takes a minute to notice that its host is gone. */
const SLOW_LOGIN_MS = 10_000;

export const skipFlag = {
  skip: Flags.string({
    description: 'Host name or ID of a node to leave as it is; repeatable',
    multiple: true,
    multipleNonGreedy: true,
  }),
};

export type Report = (node: Node, line: string) => void;

/** @throws CommandError if the node's host is not found */
export async function addressOf(node: Node, locator: Locator, report: Report): Promise<SshAddress> {
  const slow = setTimeout(() => report(node, 'waiting for its host to respond'), SLOW_LOGIN_MS);
  const found = await locator.find(node).finally(() => clearTimeout(slow));
  if (found.address === undefined) throw new CommandError(found.why);
  if (found.hasLeft)
    throw new CommandError('it has left the cluster; remove it with "skein node rm"');
  return found.address;
}

/** @param obstacles each as `NODE: cause` */
export const refusalOf = (verb: string, obstacles: readonly string[]): CommandError =>
  new CommandError([
    `cannot ${verb} the cluster:`,
    ...obstacles.map((line) => `  ${line}`),
    'Nothing was changed. To leave a node out, add --skip NODE',
  ]);

/** One node at a time, because ssh may prompt. @throws CommandError with every node for which `examine` has failed */
export async function examineAll<T>(
  verb: string,
  nodes: readonly Node[],
  examine: (node: Node) => Promise<T>,
): Promise<readonly T[]> {
  const found: T[] = [];
  const obstacles: string[] = [];
  for (const node of nodes) {
    try {
      found.push(await examine(node));
    } catch (error) {
      const known = asCommandError(error);
      if (known === undefined) throw error;
      obstacles.push(`${nodeName(node)}: ${known.lines.join(' ')}`);
    }
  }
  if (obstacles.length > 0) throw refusalOf(verb, obstacles);
  return found;
}

/** A run also claims the managers that it skips, so that any two runs have a host in common. */
export async function skippedManagers(
  skipped: readonly Node[],
  locator: Locator,
  owner: string,
): Promise<readonly ClaimedHost[]> {
  const hosts: ClaimedHost[] = [];
  for (const node of skipped) {
    if (node.managerStatus === undefined || !isReady(node) || isEngineNode(node)) continue;
    const { address } = await locator.find(node);
    if (address !== undefined) hosts.push(new ClaimedHost(address, owner));
  }
  return hosts;
}
