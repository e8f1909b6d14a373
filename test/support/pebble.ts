/** Pebble, Let's Encrypt's ACME server for tests, with its own DNS server. It is strict, and refuses some nonces. */
import { spawn } from 'node:child_process';
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { UNPINNED_CACHE } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { freePort, TIMEOUT_MS } from './cluster.ts';
import { missingCommands, run, tryRun } from './run.ts';
import type { Undo } from './undo.ts';
import { until } from './until.ts';

/** Debian 14's package, which has version 2.10 or later. */
export const PEBBLE_DIRECTORY: string = join(UNPINNED_CACHE, 'pebble');
const PEBBLE = join(PEBBLE_DIRECTORY, 'usr/bin/pebble');

/** For the `skip` option of a test. */
export function pebbleMissing(): string | false {
  if (!existsSync(PEBBLE)) return 'needs pebble; run "npm test -- install"';
  const missing = missingCommands('openssl', 'curl');
  return missing.length > 0 && `needs ${missing.join(', ')}`;
}

export type PebbleOptions = {
  /** Where challenges are fetched: every name resolves to `host`. */
  readonly challenges: { readonly host: string; readonly port: number };
  /** The IPv4 address that Pebble listens on. Default: 127.0.0.1. */
  readonly address?: string;
  /** HOST:PORT of the DNS server to ask instead of its own. */
  readonly dnsServer?: string;
  /** Runs it in a network namespace. */
  readonly prefix?: readonly string[];
  /** HMAC keys in base64url, by key ID. With it, every account needs one. */
  readonly externalAccounts?: Readonly<Record<string, string>>;
};

export type Pebble = {
  /** For `cluster update --acme-directory`. */
  readonly directoryUrl: string;
  /** For `cluster update --acme-ca-file`: the self-signed certificate of Pebble's own listener. */
  readonly caFile: string;
  /** Its key, for a proxy in front of Pebble. */
  readonly keyFile: string;
  /** The root of the certificates that Pebble issues. */
  readonly rootFile: string;
  readonly rootPem: string;
  /** Adds an address record, which takes the place of `challenges.host` for this name. */
  readonly resolve: (name: string, address: string) => Promise<void>;
  /** Replaces the renewal window (ARI) that it suggests for a certificate. */
  readonly suggestRenewal: (chainPem: string, window: { start: Date; end: Date }) => Promise<void>;
  /** How many certificates it has issued. */
  readonly issued: () => number;
  readonly log: () => string;
};

const ENV = {
  PEBBLE_VA_NOSLEEP: '1',
  PEBBLE_WFE_NONCEREJECT: '25',
  PEBBLE_AUTHZREUSE: '0',
};

function selfSign(address: string, caFile: string, keyFile: string): void {
  const key = [
    '-newkey',
    'ec',
    '-pkeyopt',
    'ec_paramgen_curve:P-256',
    '-nodes',
    '-keyout',
    keyFile,
  ];
  const names = ['-subj', '/CN=pebble', '-addext', `subjectAltName=IP:${address}`];
  run('openssl', 'req', '-x509', ...key, ...names, '-out', caFile);
}

function start(undo: Undo, logFile: string, [program = '', ...args]: readonly string[]): void {
  const output = openSync(logFile, 'a');
  const env = { PATH: process.env['PATH'], ...ENV };
  const child = spawn(program, args, { stdio: ['ignore', output, output], env });
  closeSync(output);
  undo.add(`stop process ${child.pid}`, () => child.kill('SIGKILL'));
}

const configOf = ({ challenges, externalAccounts }: PebbleOptions) => ({
  httpPort: challenges.port,
  tlsPort: challenges.port,
  profiles: { default: { validityPeriod: 90 * 86_400 } },
  externalAccountBindingRequired: externalAccounts !== undefined,
  externalAccountMACKeys: externalAccounts,
});

/** Resolves when both servers answer. */
export async function startPebble(undo: Undo, options: PebbleOptions): Promise<Pebble> {
  const { challenges, address = '127.0.0.1', prefix = [] } = options;
  const directory = mkdtempSync(join(tmpdir(), 'skein-pebble-'));
  undo.add(`remove ${directory}`, () => rmSync(directory, { recursive: true, force: true }));
  const file = (name: string): string => join(directory, name);
  const [caFile, keyFile, rootFile] = [file('ca.pem'), file('key.pem'), file('root.pem')];
  selfSign(address, caFile, keyFile);
  const free = async (): Promise<string> => `${address}:${await freePort()}`;
  const [acme, management, dns, records] = await Promise.all([free(), free(), free(), free()]);
  const listeners = { listenAddress: acme, managementListenAddress: management };
  const pebble = { ...configOf(options), ...listeners, certificate: caFile, privateKey: keyFile };
  writeFileSync(file('config.json'), JSON.stringify({ pebble }));
  const dnsFlags = [
    `-dnsserver=${dns}`,
    `-management=${records}`,
    `-defaultIPv4=${challenges.host}`,
  ];
  const unused = ['-http01=', '-https01=', '-tlsalpn01=', '-doh=', '-defaultIPv6='];
  start(undo, file('log'), [...prefix, `${PEBBLE}-challtestsrv`, ...dnsFlags, ...unused]);
  const flags = [
    '-strict',
    `-config=${file('config.json')}`,
    `-dnsserver=${options.dnsServer ?? dns}`,
  ];
  start(undo, file('log'), [...prefix, PEBBLE, ...flags]);
  const log = (): string => readFileSync(file('log'), 'utf8');
  const [program, ...args] = [...prefix, 'curl', '-fsS', '--noproxy', '*', '--cacert', caFile];
  const curl = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await tryRun(program, ...args, ...words);
    if (code !== 0) throw new Error(`${stderr}\n${log()}`);
    return stdout;
  };
  const resolve = async (host: string, to: string): Promise<void> => {
    await curl('--data', JSON.stringify({ host, addresses: [to] }), `http://${records}/add-a`);
  };
  const suggestRenewal: Pebble['suggestRenewal'] = async (certificate, suggestedWindow) => {
    const body = JSON.stringify({ certificate, ariResponse: JSON.stringify({ suggestedWindow }) });
    await curl('--data', body, `https://${management}/set-renewal-info/`);
  };
  const directoryUrl = `https://${acme}/dir`;
  const rootPem = await until('Pebble answers', TIMEOUT_MS, async () => {
    await curl(directoryUrl);
    await resolve('pebble.invalid', challenges.host);
    return curl(`https://${management}/roots/0`);
  });
  writeFileSync(rootFile, rootPem);
  const issued = (): number => log().match(/Issued certificate serial/g)?.length ?? 0;
  return { directoryUrl, caFile, keyFile, rootFile, rootPem, resolve, suggestRenewal, issued, log };
}
