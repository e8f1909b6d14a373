/** Keeps a context current as nodes join, change their role and leave (RET4). */
import { isDeepStrictEqual } from 'node:util';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { sshAddress } from '../../cluster/ssh/address.ts';
import type { Context } from './contexts-format.ts';
import { findContext, readContexts, updateContexts } from './contexts.ts';
import { contextOfSocket } from './selection.ts';

export type HostChange = {
  readonly node: Node;
  readonly role: 'manager' | 'worker' | 'removed';
  /** An address at which the node has just been found. */
  readonly address?: string | undefined;
};

/** Contexts from `context add` and from older versions do not say which node an address belongs to. */
function addressOf({ addresses, hosts = {} }: Context, node: Node): string | undefined {
  const names = [node.status.addr, node.description?.hostname];
  return hosts[node.id] ?? addresses.find((text) => names.includes(sshAddress(text).host));
}

/** A context never loses its last address. */
export function withHost(context: Context, { node, role, address: found }: HostChange): Context {
  const address = found ?? addressOf(context, node);
  if (address === undefined) return context;
  const others = Object.entries(context.hosts ?? {}).filter(([id]) => id !== node.id);
  // A host that has joined again is another node at the same address.
  const isTaken = found === undefined && others.some(([, text]) => text === address);
  if (isTaken) return { ...context, hosts: Object.fromEntries(others) };
  const hosts = Object.fromEntries(others.filter(([, text]) => text !== address));
  if (role !== 'removed') hosts[node.id] = address;
  const current = context.addresses.map((text) =>
    text === context.hosts?.[node.id] ? address : text,
  );
  const addresses =
    role === 'manager'
      ? [...new Set([...current, address])]
      : current.filter((text) => text !== address);
  return { ...context, addresses: addresses.length > 0 ? addresses : context.addresses, hosts };
}

/** Does nothing unless `socket` names a context. Returns lines about what the user still has to change. */
export async function recordHosts(socket: string, changes: readonly HostChange[]): Promise<string> {
  const name = contextOfSocket(socket);
  if (name === undefined) return '';
  const before = findContext(await readContexts(), name);
  let after = before;
  await updateContexts((contexts) => {
    const latest = findContext(contexts, name);
    after = changes.reduce(withHost, latest);
    if (isDeepStrictEqual(latest, after)) return contexts;
    return { ...contexts, all: new Map(contexts.all).set(name, after) };
  });
  const add = (addresses: readonly string[]): string =>
    `"skein context add --force ${[name, ...addresses].join(' ')} ssh://USER@HOST"`;
  const noteOf = ({ node, role, address = addressOf(before, node) }: HostChange): string => {
    if (address === undefined) {
      return role === 'manager'
        ? `Context ${name} has no address for ${nodeName(node)}; add it with ${add(after.addresses)}\n`
        : '';
    }
    if (role === 'worker' && after.addresses.includes(address))
      return `Warning: context ${name} has no manager's address left; set one with ${add([])}\n`;
    return role === 'removed' && name === sshAddress(address).host
      ? `The context is named after this host; rename it with "skein context rename ${name} NAME"\n`
      : '';
  };
  return changes.map(noteOf).join('');
}
