/**
 * Merges one Compose file over another: mappings merge, lists grow, and an item that can exist only once, such as
 * a port or a mount, is replaced. Both files are in long form.
 */
import { resolve } from 'node:path/posix';
import type { Entry, Tree } from '../../source/tree.ts';
import { entriesAt, entriesOf, listAt, textOf, withEntries, wordOf } from '../trees.ts';

/** Rules are looked up by path. Below these paths the file chooses the keys, and `*` stands for each. */
const NAMED = new Set([
  'services',
  'networks',
  'volumes',
  'secrets',
  'configs',
  'services.*.build.args',
  'services.*.environment',
  'services.*.labels',
  'services.*.sysctls',
  'services.*.ulimits',
  'services.*.deploy.labels',
]);

/** Replaced as a whole, also by null. */
const REPLACED = new Set([
  'services.*.build.args.*',
  'services.*.command',
  'services.*.entrypoint',
  'services.*.environment.*',
  'services.*.labels.*',
  'services.*.sysctls.*',
  'services.*.deploy.labels.*',
]);

/** Replaced as a whole, but not by null. */
const ATOMIC = new Set(['services.*.healthcheck.test']);

const ADDRESS_RANGES = 'networks.*.ipam.config';

const targetOfMount = (item: Tree): string => {
  const [first = '', second] = (wordOf(item) ?? '').split(':');
  return resolve('/', textOf(item, 'target') ?? second ?? first);
};

/** As between files, the last of a service's mounts at one target replaces the others (MNG71). */
export function withOneMountPerTarget(service: Tree): Tree {
  const volumes = entriesOf(service).get('volumes');
  if (volumes?.value.kind !== 'list') return service;
  const value = merged(listAt(volumes.place, []), volumes.value, 'services.*.volumes');
  return withEntries(service, [['volumes', { ...volumes, value }]]);
}

function portKey(item: Tree): string {
  const [numbers = '', protocol = 'tcp'] = (wordOf(item) ?? '').split('/');
  if (item.kind === 'text') return `${numbers.replace(/^0\.0\.0\.0:/, '')}/${protocol}`;
  const part = (key: string): string => textOf(item, key) ?? '';
  const published = part('published') === '' ? '' : `${part('published')}:`;
  const address = ['', '0.0.0.0'].includes(part('host_ip')) ? '' : `${part('host_ip')}:`;
  return `${address}${published}${part('target')}/${textOf(item, 'protocol') ?? 'tcp'}`;
}

/** By where it is mounted; without a word on that a secret or config is found under its own name. */
const fileKey =
  (folder: string) =>
  (item: Tree): string =>
    resolve(folder, textOf(item, 'target') ?? textOf(item, 'source') ?? wordOf(item) ?? '');

const pathOfFile = (item: Tree): string => textOf(item, 'path') ?? wordOf(item) ?? '';

/** What identifies an item of these lists. In other lists it is the whole item. */
const IDENTITY: ReadonlyMap<string, (item: Tree) => string> = new Map([
  ['services.*.volumes', targetOfMount],
  ['services.*.devices', targetOfMount],
  ['services.*.tmpfs', (item) => wordOf(item)?.split(':', 1)[0] ?? ''],
  ['services.*.ports', portKey],
  ['services.*.secrets', fileKey('/run/secrets')],
  ['services.*.configs', fileKey('/')],
  ['services.*.label_file', pathOfFile],
  ['services.*.env_file', pathOfFile],
]);

/** The same for trees with the same content, wherever they are defined. */
function contentOf(tree: Tree): string {
  if (tree.kind === 'text') return JSON.stringify(tree.text);
  if (tree.kind === 'list') return `[${tree.items.map(contentOf).join()}]`;
  if (tree.kind !== 'entries') return tree.kind;
  const pairs = [...tree.entries].map(([key, { value }]) => `${key}:${contentOf(value)}`);
  return `{${pairs.toSorted().join()}}`;
}

/** @param path where both trees are in their files; empty for whole files */
export function merged(base: Tree, over: Tree, path = ''): Tree {
  if (REPLACED.has(path)) return over;
  if (over.kind === 'nothing') return base;
  if (ATOMIC.has(path)) return over;
  if (base.kind === 'entries' && over.kind === 'entries' && !changesLogDriver(path, base, over)) {
    const all = new Map(base.entries);
    for (const [key, entry] of over.entries) {
      const before = all.get(key);
      const inner = path === '' ? key : `${path}.${NAMED.has(path) ? '*' : key}`;
      all.set(key, before === undefined ? entry : mergedEntry(before, entry, inner));
    }
    return entriesAt(base.place, all);
  }
  if (base.kind !== 'list' || over.kind !== 'list') return over;
  if (path === ADDRESS_RANGES) return listAt(over.place, mergedRanges(base.items, over.items));
  const identity = IDENTITY.get(path) ?? contentOf;
  const items = new Map<unknown, Tree>();
  for (const item of [...base.items, ...over.items]) {
    items.set(item.kind === 'wrong' ? item : identity(item), item);
  }
  return listAt(over.place, [...items.values()]);
}

/** The later file's ranges replace the earlier ones. Each keeps the settings of a range with its subnet. */
function mergedRanges(base: readonly Tree[], over: readonly Tree[]): readonly Tree[] {
  const bySubnet = new Map(base.map((range) => [textOf(range, 'subnet'), range]));
  return over.map((range) => {
    const before = bySubnet.get(textOf(range, 'subnet'));
    return before === undefined ? range : merged(before, range, `${ADDRESS_RANGES}.*`);
  });
}

export const mergedService = (base: Tree, over: Tree): Tree => merged(base, over, 'services.*');

export const mergedEntry = (base: Entry, over: Entry, path: string): Entry =>
  base.mark === '!reset' || over.mark !== undefined
    ? over
    : { ...over, value: merged(base.value, over.value, path) };

/** Options of one log driver mean nothing to another. */
function changesLogDriver(path: string, base: Tree, over: Tree): boolean {
  if (path !== 'services.*.logging') return false;
  const [before, after] = [textOf(base, 'driver'), textOf(over, 'driver')];
  return before !== undefined && after !== undefined && before !== after;
}

/** Drops the keys that are tagged `!reset`, and all tags. A subtree without tags is returned as it is. */
export function withoutResets(tree: Tree): Tree {
  if (tree.kind === 'list') {
    const items = tree.items.map(withoutResets);
    return items.every((item, at) => item === tree.items[at]) ? tree : listAt(tree.place, items);
  }
  if (tree.kind !== 'entries') return tree;
  let changed: Map<string, Entry> | undefined;
  for (const [key, entry] of tree.entries) {
    const value = withoutResets(entry.value);
    if (value === entry.value && entry.mark === undefined) continue;
    changed ??= new Map(tree.entries);
    if (entry.mark === '!reset') changed.delete(key);
    else changed.set(key, { place: entry.place, value });
  }
  return changed === undefined ? tree : entriesAt(tree.place, changed);
}
