/** The context that the file names. A restored cluster has its original's ID, so only the managers tell them apart (CFL12). */
import type { Reached } from '../../cluster/ssh/dialer.ts';
import { CommandError } from '../command-error.ts';
import { NoManagerError, withRemote } from '../connection.ts';
import { readContexts, updateContexts } from '../remote/contexts.ts';
import { remoteOf, socketOfContext } from '../remote/selection.ts';
import type { Found, Survey } from './survey.ts';

/** The node that a command with this context would connect to, if any answers. */
export async function reachedBy(name: string): Promise<Reached | undefined> {
  const remote = await remoteOf(socketOfContext(name));
  return withRemote(remote, async (_, reached) => reached()).catch((error: unknown) => {
    if (error instanceof NoManagerError) return undefined;
    throw error;
  });
}

/** Returns a note for the plan, or an empty string. @throws CommandError if the context leads to another cluster */
export async function checkContext(
  name: string,
  found: Found,
  isRestored: boolean,
): Promise<string> {
  const { all } = await readContexts();
  const context = all.get(name);
  const isOwn = (address: string): boolean => found.addresses.some(({ text }) => text === address);
  if (context === undefined) {
    const [other] = [...all].find(([, { addresses }]) => addresses.some(isOwn)) ?? [];
    return other === undefined
      ? ''
      : `Warning: these servers are the cluster of your context "${other}"\n`;
  }
  const refusal = new CommandError(
    `context "${name}" belongs to another cluster than these servers; change "name" in the file or, if the cluster was rebuilt, run "skein context rm ${name}"`,
  );
  if ((context.cluster ?? found.clusterId) !== found.clusterId) throw refusal;
  const { addresses, hosts = {} } = context;
  const knowsManager =
    addresses.some(isOwn) || found.managerIds.some((id) => addresses.includes(hosts[id] ?? ''));
  if (isRestored || knowsManager) return '';
  // The context may name a manager by another address.
  if (found.managerIds.includes((await reachedBy(name))?.nodeId ?? '')) return '';
  throw refusal;
}

/** Drops the addresses of former managers, which after a rebuild may lead to the old cluster. */
export function recordContext(
  name: string,
  { members }: Survey,
  found: Found,
  becomesCurrent: boolean,
): Promise<void> {
  const ofFile = new Map(members.map(({ identity, address }) => [identity.nodeId, address.text]));
  return updateContexts(({ current, all }) => {
    const before = all.get(name);
    const hosts = { ...before?.hosts, ...Object.fromEntries(ofFile) };
    const addresses = new Set([
      ...found.addresses.map(({ text }) => text),
      ...found.managerIds.flatMap((id) => hosts[id] ?? []),
    ]);
    const context = { ...before, cluster: found.clusterId, addresses: [...addresses], hosts };
    return {
      current: becomesCurrent || all.size === 0 ? name : current,
      all: new Map(all).set(name, context),
    };
  });
}
