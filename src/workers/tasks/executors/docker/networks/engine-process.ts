/** Settings of Docker Engine that its API does not show, read from its flags and its configuration file. */
import { existsSync } from 'node:fs';
import { readdir, readFile, readlink } from 'node:fs/promises';
import { ALL_IPV4 } from '../../../../../shared/model/networks/port-options.ts';
import { FACTS } from '../../../../../shared/model/nodes/facts.ts';
import type { Plugin } from '../../../../../shared/model/nodes/plugins.ts';

/** Resolves with the text of one of the engine's files, or with '' if there is none. */
type Read = (path: string) => Promise<string>;

const configFileOf = (words: readonly string[]): string =>
  /^--config-file[=\n](.+)/m.exec(words.join('\n'))?.[1] ?? '/etc/docker/daemon.json';

export async function writesRules(words: readonly string[], read: Read): Promise<boolean> {
  if (words.some((word) => /^--iptables=(?:0|f|false)$/i.test(word))) return false;
  return !/"iptables"\s*:\s*false/i.test(await read(configFileOf(words)));
}

/** The default addresses of published ports. */
export async function bindingsOf(words: readonly string[], read: Read): Promise<readonly Plugin[]> {
  const settings = [...words, await read(configFileOf(words))].join('\n');
  const addressBy = (pattern: RegExp): string => pattern.exec(settings)?.[1] ?? ALL_IPV4;
  return [
    { type: FACTS.hostBinding, name: addressBy(/\.host_binding_ipv4(?:=|"\s*:\s*")([\w.:]+)/) },
    { type: FACTS.bridgeBinding, name: addressBy(/(?:^--ip[=\n]|"ip"\s*:\s*")([\w.:]+)/m) },
  ];
}

type Engine = { readonly writesRules: boolean; readonly bindings: readonly Plugin[] };

/** A process may end at any time, and only root may look at another user's. */
const orEmpty = (text: Promise<string>): Promise<string> => text.catch(() => '');

/** For each engine in this network namespace, by its directory in /proc. */
async function findEngines(): Promise<ReadonlyMap<string, Engine>> {
  const engines = new Map<string, Engine>();
  const namespace = await readlink('/proc/self/ns/net');
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    const read = (name: string): Promise<string> =>
      orEmpty(readFile(`/proc/${pid}/${name}`, 'utf8'));
    if ((await read('comm')) !== 'dockerd\n') continue;
    if ((await orEmpty(readlink(`/proc/${pid}/ns/net`))) !== namespace) continue;
    const readOwn = (path: string): Promise<string> =>
      read(`${path.startsWith('/') ? 'root' : 'cwd'}/${path}`);
    const words = (await read('cmdline')).split('\0');
    engines.set(`/proc/${pid}`, {
      writesRules: await writesRules(words, readOwn),
      bindings: await bindingsOf(words, readOwn),
    });
  }
  return engines;
}

let known: ReadonlyMap<string, Engine> = new Map();

/** Empty if this process cannot see the engine's, as in a container. */
async function visibleEngines(): Promise<readonly Engine[]> {
  if (process.getuid?.() !== 0) return [];
  if (known.size === 0 || !known.keys().every(existsSync)) known = await findEngines();
  return [...known.values()];
}

/** False if it is not certain. */
export async function engineWritesRules(): Promise<boolean> {
  const engines = await visibleEngines();
  return engines.length > 0 && engines.every((engine) => engine.writesRules);
}

export const engineBindings = async (): Promise<readonly Plugin[]> =>
  (await visibleEngines())[0]?.bindings ??
  bindingsOf([], (path) => orEmpty(readFile(path, 'utf8')));
