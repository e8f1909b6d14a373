/** The host's resolver settings, as Docker Engine reads them: daemon.json overrides /etc/resolv.conf. */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';

const DAEMON_JSON = '/etc/docker/daemon.json';
const RESOLV_CONF = '/etc/resolv.conf';
/** Lists the upstream servers of systemd-resolved. */
const RESOLVED_CONF = '/run/systemd/resolve/resolv.conf';

export type HostDns = {
  /** The servers to which the worker forwards queries, including those on loopback. */
  readonly servers: readonly string[];
  /** Servers that a container can reach by itself, for the time that the worker is down. */
  readonly directServers: readonly string[];
  readonly search: readonly string[];
  readonly options: readonly string[];
};

/** @param read returns a file's text, or an empty string if there is no such file */
export function readHostDns(read: (path: string) => string = readOptional): HostDns {
  const daemon = daemonSettings(read(DAEMON_JSON));
  const setting = (key: string, otherwise: readonly string[]): readonly string[] => {
    const value = daemon.get(key);
    const list = Array.isArray(value) ? value.filter((one) => typeof one === 'string') : [];
    return list.length > 0 ? list : otherwise;
  };
  const text = read(RESOLV_CONF);
  const servers = setting('dns', nameservers(text));
  const direct = servers.filter(isNotLoopback);
  return {
    servers,
    directServers:
      direct.length > 0 ? direct : nameservers(read(RESOLVED_CONF)).filter(isNotLoopback),
    search: setting('dns-search', directives(text, 'search', 'domain').at(-1) ?? []),
    options: setting('dns-opts', directives(text, 'options').flat()),
  };
}

/** The same `servers`, without blocking the thread. */
export async function loadHostDnsServers(): Promise<readonly string[]> {
  const texts = new Map<string, string>();
  // Both are optional, as in `readOptional`.
  for (const path of [DAEMON_JSON, RESOLV_CONF])
    texts.set(path, await readFile(path, 'utf8').catch(() => ''));
  return readHostDns((path) => texts.get(path) ?? '').servers;
}

const isNotLoopback = (server: string): boolean => !/^(127\.|::1$)/.test(server);

const nameservers = (text: string): readonly string[] =>
  directives(text, 'nameserver').flatMap(([server = '']) => (isIP(server) === 0 ? [] : [server]));

/** The arguments of each line of a resolv.conf that starts with one of the keywords. */
function directives(text: string, ...keywords: readonly string[]): string[][] {
  const lines = text.split('\n').map((line) =>
    line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/),
  );
  return lines.flatMap(([keyword = '', ...words]) => (keywords.includes(keyword) ? [words] : []));
}

function daemonSettings(text: string): ReadonlyMap<string, unknown> {
  try {
    const settings: unknown = JSON.parse(text);
    return new Map(Object.entries(typeof settings === 'object' ? (settings ?? {}) : {}));
  } catch {
    // The file is missing, or so broken that the engine cannot have loaded it either.
    return new Map();
  }
}

function readOptional(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    // All of these files are optional, and a worker without root may not be allowed to read them.
    return '';
  }
}
