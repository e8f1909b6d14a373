/** Updates a context's managers from its cluster (REM9), or warns that the addresses cannot follow them (REM11). */
import { isDeepStrictEqual } from 'node:util';
import { ClientError } from '../../../shared/client/errors.ts';
import type { ListSshManagersResponse, SshManager } from '../../../shared/wire/gen/tokens.ts';
import { addressText, type SshAddress, sshAddress } from '../../cluster/ssh/address.ts';
import type { Reached } from '../../cluster/ssh/dialer.ts';
import type { Context } from './contexts-format.ts';

/** What the user's SSH configuration says. Each call runs ssh, so only a change of the managers causes one. */
export type SshSettings = {
  readonly resolved: (address: SshAddress) => Pick<SshAddress, 'user' | 'host' | 'port'>;
  readonly inheritedSettings: (from: SshAddress, to: SshAddress) => readonly string[];
};

export type News = {
  readonly list: ListSshManagersResponse;
  readonly reached: Pick<Reached, 'address' | 'nodeId' | 'login'>;
  readonly ssh: SshSettings;
};

function reportedAddress(manager: SshManager | undefined): SshAddress | undefined {
  try {
    return manager?.host && sshAddress(manager.host.address);
  } catch (error) {
    // That manager reports the invalid address as a problem.
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}

function isAt(manager: SshManager, { host, port }: Pick<SshAddress, 'host' | 'port'>): boolean {
  const reported = reportedAddress(manager);
  if (reported?.host === host) return (reported.port ?? 22) === (port ?? 22);
  return host === manager.addr || host === manager.hostname;
}

/** Tokens' keys are installed for the user of set-up. A person with an account of their own keeps that name. */
function addressFor(manager: SshManager, { list, reached }: News): SshAddress | undefined {
  const reported = reportedAddress(manager);
  if (reported === undefined || manager.host?.hostKeys.length === 0) return undefined;
  const here = reportedAddress(list.managers.find(({ nodeId }) => nodeId === reached.nodeId));
  const login = reached.login ?? reached.address.user;
  const isPersonal = !list.isTokenCaller && here !== undefined && login !== here.user;
  const user = isPersonal && /^\w[\w.@+-]*$/.test(login ?? '') ? login : reported.user;
  return sshAddress(addressText({ ...reported, user }));
}

/** The addresses by node ID, with those that the context has not yet assigned to a node. */
function assigned(
  { addresses, hosts = {} }: Context,
  { list, reached, ssh }: News,
): Map<string, string> {
  const isMember = (id: string): boolean =>
    list.workerIds.includes(id) || list.managers.some(({ nodeId }) => nodeId === id);
  const here = reached.address.text;
  const byNode = new Map(
    Object.entries(hosts).filter(([id, text]) => isMember(id) && text !== here),
  );
  if (isMember(reached.nodeId)) {
    const isListed = addresses.includes(byNode.get(reached.nodeId) ?? '');
    if (!isListed) byNode.set(reached.nodeId, here);
  }
  const missing = (): SshManager[] => list.managers.filter(({ nodeId }) => !byNode.has(nodeId));
  for (const text of addresses) {
    if (text === here || [...byNode.values()].includes(text)) continue;
    const address = sshAddress(text);
    let manager = missing().find((each) => isAt(each, address));
    if (manager === undefined && missing().some((each) => each.host !== undefined)) {
      const real = ssh.resolved(address);
      manager = missing().find((each) => isAt(each, real));
    }
    if (manager !== undefined) byNode.set(manager.nodeId, text);
  }
  return byNode;
}

/** Returns the same object if nothing has changed. */
export function refreshed(context: Context, news: News): Context {
  const { list, reached, ssh } = news;
  const byNode = assigned(context, news);
  const learned: Record<string, NonNullable<Context['learned']>[string]> = {};
  for (const manager of list.managers) {
    const text = byNode.get(manager.nodeId);
    const old = context.learned?.[text ?? ''];
    if (text !== undefined && old === undefined) continue;
    const address = addressFor(manager, news);
    const hostKeys = manager.host?.hostKeys ?? [];
    if (text !== undefined && old !== undefined) {
      // The address that has just worked stays, and so does the user of any other.
      const isMoved = address && text !== reached.address.text && !isAt(manager, sshAddress(text));
      if (!isMoved) {
        learned[text] = hostKeys.length > 0 ? { ...old, hostKeys } : old;
        continue;
      }
    }
    if (address === undefined) continue;
    byNode.set(manager.nodeId, address.text);
    const settings = ssh.inheritedSettings(reached.address, address);
    learned[address.text] = { hostKeys, ...(settings.length > 0 && { settings }) };
  }
  for (const text of list.workerIds.flatMap((id) => byNode.get(id) ?? [])) {
    const old = context.learned?.[text];
    if (old !== undefined) learned[text] = old;
  }

  // A restored cluster lists its original's managers as down, and they may still run with the same cluster ID.
  const current = list.managers.flatMap(({ nodeId, isDown }) => {
    const text = byNode.get(nodeId);
    return text === undefined || (isDown && !context.addresses.includes(text)) ? [] : text;
  });
  if (current.length === 0) return context;
  const ofNodes = new Set([...Object.values(context.hosts ?? {}), ...byNode.values()]);
  // One name may lead to several managers.
  if (list.managers.some(({ nodeId }) => nodeId === reached.nodeId))
    ofNodes.delete(reached.address.text);
  const kept = context.addresses.filter((text) => current.includes(text) || !ofNodes.has(text));
  // An address of no known node may be a manager's other name. If it has just failed, it is tried last from now on.
  // So is that of a manager that is down.
  const down = list.managers.flatMap(({ nodeId, isDown }) => (isDown ? [byNode.get(nodeId)] : []));
  const failed = context.addresses.slice(0, context.addresses.indexOf(reached.address.text));
  const last = kept.filter(
    (text) => failed.includes(text) && (!ofNodes.has(text) || down.includes(text)),
  );
  const first = [...new Set([...kept, ...current])].filter((text) => !last.includes(text));
  const { learned: _, ...rest } = context;
  const next = {
    ...rest,
    addresses: [...first, ...last],
    hosts: Object.fromEntries(byNode),
    ...(Object.keys(learned).length > 0 && { learned }),
  };
  return isDeepStrictEqual(next, context) ? context : next;
}

/** For `SKEIN_SOCKET` and `context add`. */
export const addressesOf = (managers: readonly SshManager[]): readonly string[] =>
  managers.map(
    (manager) => reportedAddress(manager)?.text ?? `ssh://USER@${manager.addr || 'HOST'}`,
  );

/** Empty unless some manager has none of these addresses. A manager can only go if there is another one. */
export function fixedAddressWarning(
  addresses: readonly SshAddress[],
  { list: { managers }, reached }: Omit<News, 'ssh'>,
): string {
  const here = addresses.findIndex(({ text }) => text === reached.address.text);
  const others = managers.filter(({ nodeId }) => nodeId !== reached.nodeId);
  const lacking = others.filter((manager) => !addresses.some((each) => isAt(manager, each)));
  const aliases = addresses
    .slice(here + 1)
    .filter((each) => !managers.some((manager) => isAt(manager, each)));
  if (lacking.length <= aliases.length) return '';
  const isLeaving = others.length === managers.length;
  const state = isLeaving
    ? `${reached.address.text} is being demoted`
    : `this command knows ${managers.length - lacking.length + aliases.length} of the cluster's ${managers.length} managers, and fails if those are down or retired`;
  return `Warning: ${state}. Set SKEIN_SOCKET=${addressesOf(managers).join(',')} and add their host keys to known_hosts\n`;
}
