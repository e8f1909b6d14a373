/** Addresses of the form `ssh://[USER@]HOST[:PORT][/SOCKET]`. */
import { ClientError } from '../../../shared/client/errors.ts';

export type SshAddress = {
  /** As it was written. */
  readonly text: string;
  readonly user: string | undefined;
  /** A name, an alias of the user's SSH configuration, or an IP address without brackets. */
  readonly host: string;
  readonly port: number | undefined;
  /** The control socket on the host, if it is not the default one. */
  readonly socket: string | undefined;
};

/** ssh would take a leading `-` for an option, and puts user and host into ProxyCommand's shell line (SSH1). */
const ADDRESS =
  /^ssh:\/\/(?:(\w[\w.@+-]*)@)?(?:(\w[\w.-]*)|\[([\da-f:.]+)\])(?::(\d{1,5}))?(?:\/|(\/[\w./@+-]+))?$/i;

export const isSshAddress = (text: string): boolean => /^ssh:\/\//i.test(text);

/** @throws ClientError */
export function sshAddress(text: string): SshAddress {
  const [, user, name, ipv6, digits, socket] = ADDRESS.exec(text) ?? [];
  const host = name ?? ipv6;
  const port = digits === undefined ? undefined : Number(digits);
  if (host !== undefined && port !== 0 && (port ?? 0) <= 65_535) {
    return { text, user, host, port, socket };
  }
  throw new ClientError(
    'refused',
    /^ssh:\/\/[^/@]*:.*@/is.test(text)
      ? 'an ssh:// address cannot contain a password; use a key, or let ssh prompt for the password'
      : `invalid address "${text}": expected ssh://[USER@]HOST[:PORT], e.g. ssh://root@203.0.113.1`,
  );
}

/** One address, or several that are separated by commas. @throws ClientError */
export const sshAddresses = (text: string): readonly SshAddress[] =>
  text.split(/\s*,\s*(?=ssh:\/\/)/i).map(sshAddress);

export function addressText({
  user,
  host,
  port,
}: Pick<SshAddress, 'user' | 'host' | 'port'>): string {
  const name = host.includes(':') ? `[${host}]` : host;
  return `ssh://${user ? `${user}@` : ''}${name}${port ? `:${port}` : ''}`;
}

/** The arguments of `ssh` that select the host. */
export const destinationOf = ({ user, host, port }: SshAddress): readonly string[] => [
  ...(port === undefined ? [] : ['-p', String(port)]),
  user === undefined ? host : `${user}@${host}`,
];

/** The command that logs in to the host, for messages. */
export const loginCommand = (address: SshAddress): string =>
  ['ssh', ...destinationOf(address)].join(' ');

/** The same, followed by a command that needs root. The SSH configuration may name a user where the address does not. */
export const rootCommand = (address: SshAddress, command: string): string =>
  `${loginCommand(address)} ${address.user === 'root' ? '' : 'sudo '}${command}`;
