/** `--listen-console` and its certificate. */
import { BlockList, isIP } from 'node:net';
import { resolve } from 'node:path';
import { Flags } from '@oclif/core';
import type { ConsoleSettings } from '../../runtime/node/http/console-listener.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { hostPort } from './node-flags.ts';

const DEFAULT_PORT = 7950;
const DEFAULT_ADDRESS = `127.0.0.1:${DEFAULT_PORT}`;

export const consoleFlags = {
  'listen-console': Flags.string({
    description:
      'HOST:PORT on which the manager serves the web console and its HTTP API, or none. ' +
      `Any address other than loopback uses TLS (default: ${DEFAULT_ADDRESS})`,
    helpGroup: 'MANAGER',
  }),
  'console-cert': Flags.string({
    description:
      "PEM file with the HTTP API's TLS certificate and its chain (default: the node's " +
      'certificate, and no TLS on loopback)',
    dependsOn: ['console-key'],
    helpGroup: 'MANAGER',
  }),
  'console-key': Flags.string({
    description: 'PEM file with the private key for --console-cert',
    dependsOn: ['console-cert'],
    helpGroup: 'MANAGER',
  }),
};

export type ConsoleFlags = { readonly [Name in keyof typeof consoleFlags]?: string | undefined };

/** A name does not count, because it could resolve to any address. */
function isLoopback(host: string): boolean {
  const loopback = new BlockList();
  loopback.addSubnet('127.0.0.0', 8);
  loopback.addAddress('::1', 'ipv6');
  return isIP(host) !== 0 && loopback.check(host, isIP(host) === 6 ? 'ipv6' : 'ipv4');
}

/** Undefined for `none`. @throws CommandError that names the flag */
export function consoleSettingsOf(flags: ConsoleFlags): ConsoleSettings | undefined {
  const { 'listen-console': given, 'console-cert': cert, 'console-key': key } = flags;
  if (given === 'none') return undefined;
  if (given !== undefined && /^\d*$/.test(given)) {
    throw new CommandError(
      `--listen-console ${given}: expected HOST:PORT, e.g. ${DEFAULT_ADDRESS}, or none`,
      ExitCode.USAGE,
    );
  }
  const isDefault = given === undefined;
  const { host: named, port } = isDefault
    ? { host: '127.0.0.1', port: DEFAULT_PORT }
    : hostPort('listen-console', given, DEFAULT_PORT);
  const host = named === 'localhost' ? '127.0.0.1' : named;
  if (cert !== undefined && key !== undefined) {
    return { host, port, isDefault, tls: { cert: resolve(cert), key: resolve(key) } };
  }
  return { host, port, isDefault, tls: isDefault || isLoopback(host) ? undefined : 'node' };
}
