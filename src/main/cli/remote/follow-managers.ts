/** Asks for the cluster's managers beside a command's own calls, and acts on the answer (REM9, REM11). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import { sshAddress, sshAddresses } from '../../cluster/ssh/address.ts';
import type { Reached } from '../../cluster/ssh/dialer.ts';
import { inheritedSettings, resolved } from '../../cluster/ssh/learned.ts';
import { CommandError } from '../command-error.ts';
import { processTerminal } from '../terminal/terminal.ts';
import { findContext, readContexts, updateContexts } from './contexts.ts';
import { fixedAddressWarning, type News, refreshed } from './refresh.ts';
import { contextOfSocket } from './selection.ts';

/** How long a command that has finished waits for the answer, which is late only without a leader. */
const GRACE_MS = 200;

/** A command may connect several times. */
const asked = new Set<string>();

/** Resolves with false if the context has changed and cannot be written. */
async function store(name: string, clusterId: string, news: News): Promise<boolean> {
  try {
    await updateContexts((contexts) => {
      const context = contexts.all.get(name);
      if (context?.cluster !== clusterId) return contexts;
      const next = refreshed(context, news);
      return next === context
        ? contexts
        : { ...contexts, all: new Map(contexts.all).set(name, next) };
    });
    return true;
  } catch (error) {
    if (error instanceof CommandError) return false;
    throw error;
  }
}

/** @param signal gives up the call */
export async function followManagers(
  socket: string,
  { tokens }: Pick<Cluster, 'tokens'>,
  reached: Reached,
  signal: AbortSignal,
): Promise<void> {
  const name = contextOfSocket(socket);
  const context = name === undefined ? undefined : findContext(await readContexts(), name);
  const list = await tokens
    .ListSshManagers({ nodeIds: Object.keys(context?.hosts ?? {}) }, { signal })
    .catch((error: unknown) => {
      // A Docker Engine lacks the call. The command's own calls report anything else.
      if (error instanceof RpcError || signal.aborted) return undefined;
      throw error;
    });
  if (list === undefined || list.managers.length === 0) return;
  const news = { list, reached, ssh: { resolved, inheritedSettings } };
  // A context without a cluster ID could collect the managers of several clusters.
  if (name !== undefined && context?.cluster !== undefined)
    if (await store(name, context.cluster, news)) return;
  // An admin's --socket addresses one manager on purpose.
  if (context === undefined && !list.isTokenCaller && process.env['SKEIN_SOCKET'] !== socket)
    return;
  const addresses = context?.addresses.map(sshAddress) ?? sshAddresses(socket);
  processTerminal().err(fixedAddressWarning(addresses, news));
}

export async function besideCommand<T>(
  socket: string,
  cluster: Pick<Cluster, 'tokens'>,
  reached: Reached,
  command: () => Promise<T>,
): Promise<T> {
  if (asked.has(socket) || !reached.canServe) return command();
  asked.add(socket);
  const late = new AbortController();
  const following = followManagers(socket, cluster, reached, late.signal);
  const settled = Promise.allSettled([following]);
  let result: T;
  try {
    result = await command();
  } finally {
    const timer = setTimeout(() => late.abort(), GRACE_MS);
    await settled;
    clearTimeout(timer);
  }
  await following;
  return result;
}
