/** Installs the SSH key of a new token on the managers. */
import { resolve } from 'node:path';
import { ClientError } from '../../../shared/client/errors.ts';
import { removeToken } from '../../../shared/client/tokens.ts';
import { CommandError } from '../command-error.ts';
import { managersWithout } from './key-access.ts';
import { isRemoteSocket, remoteOf } from '../remote/selection.ts';
import {
  authorizedLine,
  hasLogin,
  installKey,
  type PublicKey,
} from '../../cluster/ssh/authorized-key.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { isLearned } from '../../cluster/ssh/learned.ts';
import type { SshManager } from '../../../shared/wire/gen/tokens.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';

type Connection = {
  readonly cluster: Cluster;
  readonly socket: string;
  readonly err: (text: string) => void;
};

function refusalOf({ hostname, isDown, host }: SshManager): string {
  if (host === undefined) return '';
  return isDown
    ? `${hostname} is down, and installs the key when it is back\n`
    : `Warning: ${hostname} has not installed the key; "skein problems" has the cause\n`;
}

const unlimitedKeyError = (name: string, address: SshAddress): CommandError =>
  new CommandError(
    `cannot create token ${name}: the key already has a login at ${address.text}, so the token would not limit it; ` +
      'use a new key, or remove it from ~/.ssh/authorized_keys there',
  );

const warnWith =
  (err: Connection['err']) =>
  (error: unknown): undefined => {
    if (!(error instanceof ClientError)) throw error;
    err(`Warning: ${error.message}\n`);
  };

/** Call it before a token is replaced, because `installTokenKey` removes the token of such a key. */
export async function refuseUnlimitedKey(
  { socket, err }: Connection,
  name: string,
  key: PublicKey,
): Promise<void> {
  if (!isRemoteSocket(socket)) return;
  const { addresses } = await remoteOf(socket);
  for (const address of addresses.filter((each) => !isLearned(each)))
    if (await hasLogin(address, key).catch(warnWith(err))) throw unlimitedKeyError(name, address);
}

/** Installs the key at the user's own addresses, whose managers may not do it for that SSH user. Returns its line. */
async function install(
  { cluster, socket, err }: Connection,
  name: string,
  key: PublicKey,
): Promise<string> {
  if (!isRemoteSocket(socket)) return authorizedLine(name, key, resolve(socket));
  const { addresses } = await remoteOf(socket);
  for (const address of addresses.filter((each) => !isLearned(each))) {
    const isInstalled = await installKey(address, name, key).catch(warnWith(err));
    if (isInstalled === true) err(`Installed the key on ${address.text}\n`);
    if (isInstalled !== false) continue;
    await removeToken(cluster, name);
    throw unlimitedKeyError(name, address);
  }
  return authorizedLine(name, key, addresses[0]?.socket);
}

/** Returns the key's line in `authorized_keys`, and a sentence on the outcome, which is empty after a warning. */
export async function installTokenKey(
  connection: Connection,
  name: string,
  key: PublicKey,
): Promise<{ line: string; outcome: string }> {
  const { cluster, socket, err } = connection;
  // First, so that the managers and this command do not write the same file at once.
  const lacking = await managersWithout(cluster, name, { isRemote: isRemoteSocket(socket) });
  const line = await install(connection, name, key);
  err(lacking?.map(refusalOf).join('') ?? '');
  if (lacking === undefined || lacking.some(({ host }) => host === undefined)) {
    const outcome = `On each manager that does not have it yet, add this line to ~/.ssh/authorized_keys:\n\n${line}`;
    return { line, outcome };
  }
  const accepted = 'Every manager accepts the key, and new managers will install it.';
  return { line, outcome: lacking.length === 0 ? accepted : '' };
}
