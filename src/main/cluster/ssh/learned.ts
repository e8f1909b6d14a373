/** The ssh options for addresses that a context has learned from its cluster (REM10). */
import { createHash } from 'node:crypto';
import { existsSync, renameSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { runSync } from '../../../shared/host/run.ts';
import { destinationOf, type SshAddress } from './address.ts';

export type Learned = {
  /** `TYPE BASE64`, received over an authenticated connection. */
  readonly hostKeys: readonly string[];
  /** Lines of `ssh -G` that the user has configured for the address at which the context learned this one. */
  readonly settings?: readonly string[] | undefined;
};

const LIMIT = { timeoutMs: 10_000 } as const;
const HOST_KEY = /^[\w@.-]+ [A-Za-z\d+/]+={0,2}$/;
const INHERITED =
  /^(identityfile|certificatefile|identityagent|identitiesonly|proxyjump) ([^"\\\n]+)$/;

const learned = new Map<string, Learned>();
const options = new Map<string, readonly string[]>();

/** Every later session of this process to that address uses it. */
export function useLearned(address: string, what: Learned): void {
  learned.set(address, what);
  options.delete(address);
}

export const isLearned = ({ text }: SshAddress): boolean => learned.has(text);

export const inheritsJumpHost = ({ text }: SshAddress): boolean =>
  learned.get(text)?.settings?.some((line) => line.startsWith('proxyjump ')) === true;

/** Empty if ssh fails; a session reports why. */
function settingsOf(address: SshAddress): readonly string[] {
  const output = runSync('ssh', ['-G', ...destinationOf(address)], LIMIT);
  return typeof output === 'string' ? output.split('\n') : [];
}

const valueIn = (settings: readonly string[], name: string): string | undefined =>
  settings.find((line) => line.startsWith(`${name} `))?.slice(name.length + 1);

/** The address without the aliases and defaults of this user's SSH configuration. */
export function resolved(address: SshAddress): Pick<SshAddress, 'user' | 'host' | 'port'> {
  const settings = settingsOf(address);
  const port = Number(valueIn(settings, 'port') ?? address.port ?? 22);
  return {
    user: valueIn(settings, 'user') ?? address.user,
    host: valueIn(settings, 'hostname') ?? address.host,
    port: port === 22 ? undefined : port,
  };
}

/** The keys and the jump host of `from` that `to` lacks. A key is often configured for one alias only. */
export function inheritedSettings(from: SshAddress, to: SshAddress): readonly string[] {
  const own = settingsOf(to);
  const hasProxy = (valueIn(own, 'proxyjump') ?? valueIn(own, 'proxycommand')) !== undefined;
  const configured = settingsOf(from).filter((line) => !own.includes(line));
  return [...new Set([...(learned.get(from.text)?.settings ?? []), ...configured])].filter(
    (line) => INHERITED.test(line) && !(hasProxy && line.startsWith('proxyjump ')),
  );
}

/** ssh accepts a key from any of its files, so a learned key must not be offered beside one that the user knows. */
function isKnownToUser(address: SshAddress): boolean {
  const settings = settingsOf(address);
  const [host, port] = [valueIn(settings, 'hostname'), valueIn(settings, 'port')];
  const name = valueIn(settings, 'hostkeyalias') ?? (port === '22' ? host : `[${host}]:${port}`);
  if (name === undefined) return true;
  return ['userknownhostsfile', 'globalknownhostsfile']
    .flatMap((key) => valueIn(settings, key)?.split(/ (?=[/~])/) ?? [])
    .map((file) => file.replace(/^~(?=\/)/, homedir))
    .filter((file) => existsSync(file))
    .some((file) => {
      const found = runSync('ssh-keygen', ['-F', name, '-f', file], LIMIT);
      // 1 means not found. After any other failure, the user's files decide.
      return typeof found === 'string' || found.exitCode !== 1;
    });
}

function hostKeyOptions(
  address: SshAddress,
  { hostKeys }: Learned,
  directory: string | undefined,
): readonly string[] {
  if (isKnownToUser(address)) return [];
  const strict = 'StrictHostKeyChecking=yes';
  if (directory === undefined) return [strict];
  // The file is used for this address only.
  const text = hostKeys.flatMap((key) => (HOST_KEY.test(key) ? `* ${key}\n` : [])).join('');
  const file = `${directory}/${createHash('sha256').update(text).digest('hex').slice(0, 32)}.keys`;
  writeFileSync(`${file}.${process.pid}`, text);
  renameSync(`${file}.${process.pid}`, file);
  return [strict, `GlobalKnownHostsFile=${file}`];
}

/** Values for `ssh -o`. @param directory private to this user */
export function learnedOptions(
  address: SshAddress,
  directory: () => string | undefined,
): readonly string[] {
  const what = learned.get(address.text);
  if (what === undefined) return [];
  const all = options.get(address.text) ?? [
    ...hostKeyOptions(address, what, directory()),
    ...(what.settings ?? []).flatMap((line) => {
      const [, name, value = ''] = INHERITED.exec(line) ?? [];
      return name === undefined ? [] : `${name}=${value.includes(' ') ? `"${value}"` : value}`;
    }),
  ];
  options.set(address.text, all);
  return all;
}
