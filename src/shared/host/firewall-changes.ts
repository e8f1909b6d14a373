/** Notices changes of the host's firewall without starting a program (NFT7). */
import { existsSync, readFileSync } from 'node:fs';
import { findAttribute, openSocket, PROTOCOLS } from './netlink.ts';

/** Node cannot wait for a netlink socket, so one system call per period asks whether it has messages. */
const POLL_MS = 500;
const NFTABLES_GROUP = 0x40;
/** Messages up to this type are about tables, chains and rules. Later ones, such as a ban in a set, remove no rule. */
const DELETE_RULE = 0x0a08;
const TABLE_ATTRIBUTE = 1;

/**
 * Calls `onChange` after changes of the nftables tables whose names match, including those of iptables-nft.
 * Returns undefined if the kernel does not send this process notifications.
 */
export function watchNftables(tables: RegExp, onChange: () => void): Disposable | undefined {
  const socket = openSocket(PROTOCOLS.netfilter, NFTABLES_GROUP);
  if (socket === undefined) return undefined;
  const poll = (): void => {
    if (!socket.hasMessage()) return;
    let messages = socket.receive();
    // After an overflow the first read fails, and any table may have changed.
    let hasChanged = messages.length === 0;
    do {
      hasChanged ||= messages.some(
        ({ type, body }) => type <= DELETE_RULE && tables.test(tableOf(body)),
      );
      messages = socket.receive();
    } while (messages.length > 0);
    if (hasChanged || socket.hasMessage()) onChange();
  };
  const watch = new DisposableStack();
  watch.defer(socket.close);
  watch.adopt(setInterval(poll, POLL_MS).unref(), clearInterval);
  return watch;
}

const tableOf = (body: Buffer): string =>
  findAttribute(body.subarray(4), TABLE_ATTRIBUTE)?.subarray(0, -1).toString() ?? '';

/** Whether iptables-legacy filters packets of the family `ip` or `ip6`. It sends no notifications. Needs root. */
export function hasLegacyTable(family: string): boolean {
  const names = `/proc/net/${family}_tables_names`;
  return existsSync(names) && readFileSync(names, 'utf8').includes('filter');
}
