/** Whether Docker Engine is set to write firewall rules. Its API does not say, so this reads its flags and its configuration file. */
import { existsSync } from 'node:fs';
import { readdir, readFile, readlink } from 'node:fs/promises';

/** @param read resolves with the text of one of the engine's files, or with '' if there is none */
export async function writesRules(
  words: readonly string[],
  read: (path: string) => Promise<string>,
): Promise<boolean> {
  if (words.some((word) => /^--iptables=(?:0|f|false)$/i.test(word))) return false;
  const [, path = '/etc/docker/daemon.json'] =
    /^--config-file[=\n](.+)/m.exec(words.join('\n')) ?? [];
  return !/"iptables"\s*:\s*false/i.test(await read(path));
}

/** A process may end at any time, and only root may look at another user's. */
const orEmpty = (text: Promise<string>): Promise<string> => text.catch(() => '');

/** For each engine in this network namespace, by its directory in /proc. */
async function findEngines(): Promise<ReadonlyMap<string, boolean>> {
  const engines = new Map<string, boolean>();
  const namespace = await readlink('/proc/self/ns/net');
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    const read = (name: string): Promise<string> =>
      orEmpty(readFile(`/proc/${pid}/${name}`, 'utf8'));
    if ((await read('comm')) !== 'dockerd\n') continue;
    if ((await orEmpty(readlink(`/proc/${pid}/ns/net`))) !== namespace) continue;
    const readOwn = (path: string): Promise<string> =>
      read(`${path.startsWith('/') ? 'root' : 'cwd'}/${path}`);
    engines.set(`/proc/${pid}`, await writesRules((await read('cmdline')).split('\0'), readOwn));
  }
  return engines;
}

let known: ReadonlyMap<string, boolean> = new Map();

/** False if it is not certain, as when this process is in a container and cannot see the engine's. */
export async function engineWritesRules(): Promise<boolean> {
  if (process.getuid?.() !== 0) return false;
  if (known.size === 0 || !known.keys().every(existsSync)) known = await findEngines();
  return known.size > 0 && known.values().every(Boolean);
}
