/** The hosts of `cluster init`: their roles, and the check of all before any is changed (SET60). */
import { rootCommand } from '../../cluster/ssh/address.ts';
import { CommandError } from '../command-error.ts';
import { type Facts, inspectBootedHost } from './facts.ts';
import type { HostSetup } from './host-setup.ts';
import type { Role } from './units.ts';

const MANAGERS = 3;

/** Two managers would stop when either fails, so two hosts get one. */
export const roleAt = (index: number, count: number): Role =>
  index < (count < MANAGERS ? 1 : MANAGERS) ? 'manager' : 'worker';

async function checkHost(setup: HostSetup, facts: Facts, role: Role, first: Facts): Promise<void> {
  const { identity } = facts;
  const { address } = setup;
  if (identity === undefined) await setup.check(facts, role);
  else if (identity.clusterId !== first.identity?.clusterId)
    throw new CommandError(
      `cannot add ${address.text}: it is a ${identity.role} of another cluster (${identity.clusterId}). ` +
        `To extend that cluster, name one of its managers first; to leave it, run "${rootCommand(address, 'skein leave')}"`,
    );
  else if (role === 'manager' && identity.role === 'worker')
    throw new CommandError(
      `cannot make ${address.text} a manager: it is already a worker; run "skein node promote ${identity.nodeId}", and then this command again`,
    );
}

/** @throws CommandError with the obstacles of all hosts */
export async function checkHosts(setups: readonly HostSetup[], first: Facts): Promise<void> {
  const lines: string[] = [];
  for (const [index, setup] of setups.entries()) {
    try {
      const facts =
        index === 0 ? first : await inspectBootedHost(setup.address, (line) => setup.report(line));
      await checkHost(setup, facts, roleAt(index, setups.length), first);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      lines.push(...error.lines);
    }
  }
  if (lines.length > 0) throw new CommandError([...lines, 'No host was changed']);
}
