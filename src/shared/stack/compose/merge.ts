/**
 * One Compose file over another, by the specification's rules: keys merge, lists grow, and what can be there
 * once, a port or a mount, is replaced. Short forms become long ones first, so that both can be compared.
 */
import { resolve } from 'node:path/posix';
import type { Entry, Place, Tree } from '../source/tree.ts';
import {
  type Entries,
  entriesAt,
  entriesOf,
  itemsOf,
  listAt,
  textAt,
  textOf,
  textsAt,
  withEntries,
  wordOf,
} from './trees.ts';

/** `[A=1, B]` as `{ A: 1, B: }`; what is wrong with an item is told where the pairs are read. */
export function pairsOf(tree: Tree): Tree {
  if (tree.kind !== 'list') return tree;
  return entriesAt(
    tree.place,
    tree.items.flatMap((item, at): (readonly [string, Entry])[] => {
      const { place } = item;
      if (item.kind === 'entries') {
        return [...item.entries].map(([key, { value }]) => {
          const pair = `${key}=${value.kind === 'text' ? value.text : ''}`;
          const problem = `drop the dash before "${key}", here and on the other lines, or write ${pair}`;
          return [key, { place, value: { kind: 'wrong', place, problem } }];
        });
      }
      if (item.kind !== 'text') return [[`item ${at + 1}`, { place, value: item }]];
      const equals = item.text.indexOf('=');
      return equals === -1
        ? [[item.text, { place, value: { kind: 'nothing', place } }]]
        : [
            [
              item.text.slice(0, equals),
              { place, value: textAt(place, item.text.slice(equals + 1)) },
            ],
          ];
    }),
  );
}

/** `[a, b]` as `{ a: , b: }`, with something behind each. */
const namesOf =
  (behind: (place: Place) => Tree) =>
  (tree: Tree): Tree => {
    if (tree.kind !== 'list' || tree.items.some(({ kind }) => kind !== 'text')) return tree;
    return entriesAt(
      tree.place,
      tree.items.map((item) => {
        const { place } = item;
        return [wordOf(item) ?? '', { place, value: behind(place) }];
      }),
    );
  };

const listOf = (tree: Tree): Tree => (tree.kind === 'text' ? listAt(tree.place, [tree]) : tree);

/** `{ db: 10.0.0.5 }` and `db=10.0.0.5` as `db:10.0.0.5`. */
function hostsOf(tree: Tree): Tree {
  if (tree.kind === 'entries') {
    const items = [...tree.entries].flatMap(([host, { place, value }]) =>
      itemsOf(value).map((address) => textAt(place, `${host}:${wordOf(address) ?? ''}`)),
    );
    return listAt(tree.place, items);
  }
  return listAt(
    tree.place,
    itemsOf(tree).map((item) =>
      item.kind === 'text' ? textAt(item.place, item.text.replace(/^([^:=]+)=/, '$1:')) : item,
    ),
  );
}

const LONG_FORMS: Readonly<Record<string, (tree: Tree) => Tree>> = {
  environment: pairsOf,
  labels: pairsOf,
  sysctls: pairsOf,
  networks: namesOf((place) => ({ kind: 'nothing', place })),
  depends_on: namesOf((place) => textsAt(place, { condition: 'service_started' })),
  env_file: listOf,
  label_file: listOf,
  tmpfs: listOf,
  dns: listOf,
  dns_search: listOf,
  dns_opt: listOf,
  extra_hosts: hostsOf,
};

function withLongForms(tree: Tree): Tree {
  if (tree.kind !== 'entries') return tree;
  return entriesAt(
    tree.place,
    [...tree.entries].map(([key, entry]) => {
      const long = key === 'deploy' ? withLongForms : LONG_FORMS[key];
      return [key, long === undefined ? entry : { ...entry, value: long(entry.value) }];
    }),
  );
}

/** The whole file with its services in long forms. */
export function inLongForm(tree: Tree): Tree {
  const services = entriesOf(tree).get('services');
  if (services?.value.kind !== 'entries') return tree;
  const long = [...services.value.entries].map(
    ([name, entry]) => [name, { ...entry, value: withLongForms(entry.value) }] as const,
  );
  const value = entriesAt(services.value.place, long);
  return withEntries(tree, [['services', { ...services, value }]]);
}

/** Replaced as a whole. */
const REPLACED = new Set(['command', 'entrypoint', 'test']);

const targetOfMount = (item: Tree): string => {
  const [first = '', second] = (wordOf(item) ?? '').split(':');
  return textOf(item, 'target') ?? second ?? first;
};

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

/** Lists in which two items that are one thing cannot stand beside each other. */
const UNIQUE: Readonly<Record<string, (item: Tree) => string>> = {
  volumes: targetOfMount,
  ports: portKey,
  secrets: fileKey('/run/secrets'),
  configs: fileKey('/'),
  label_file: (item) => textOf(item, 'path') ?? wordOf(item) ?? '',
  env_file: (item) => textOf(item, 'path') ?? wordOf(item) ?? '',
  // Of a network's addresses.
  config: (item) => textOf(item, 'subnet') ?? '',
};

/** Both in long forms. */
export function merged(base: Tree, over: Tree, key = ''): Tree {
  if (base.kind === 'entries' && over.kind === 'entries' && isOneThing(key, base, over)) {
    return entriesAt(base.place, mergedEntries(base.entries, over.entries, key));
  }
  if (base.kind !== 'list' || over.kind !== 'list' || REPLACED.has(key)) {
    return over.kind === 'nothing' ? base : over;
  }
  const identity = (Object.hasOwn(UNIQUE, key) ? UNIQUE[key] : undefined) ?? wordOf;
  const items = new Map<unknown, Tree>();
  for (const item of [...base.items, ...over.items]) {
    const name = identity(item) ?? item;
    const before = key === 'config' ? items.get(name) : undefined;
    items.set(name, before === undefined ? item : merged(before, item));
  }
  return listAt(over.place, [...items.values()]);
}

/** Options of one log driver mean nothing to another. */
function isOneThing(key: string, base: Tree, over: Tree): boolean {
  const [before, after] = [textOf(base, 'driver'), textOf(over, 'driver')];
  return key !== 'logging' || before === undefined || after === undefined || before === after;
}

/** Free names with a text each: one alone takes the value that it has outside, whatever stood there before. */
const PAIRS = new Set(['environment', 'labels', 'sysctls']);

function mergedEntries(base: Entries, over: Entries, above: string): ReadonlyMap<string, Entry> {
  const all = new Map(base);
  for (const [key, entry] of over) {
    const before = base.get(key);
    const isAlone = before?.mark === '!reset' || entry.mark !== undefined || PAIRS.has(above);
    const value =
      before === undefined || isAlone ? entry.value : merged(before.value, entry.value, key);
    all.set(key, { ...entry, value });
  }
  return all;
}

/** Without what a later file has taken out. */
export function withoutResets(tree: Tree): Tree {
  if (tree.kind === 'list') return listAt(tree.place, tree.items.map(withoutResets));
  if (tree.kind !== 'entries') return tree;
  const kept = [...tree.entries].filter(([, { mark }]) => mark !== '!reset');
  return entriesAt(
    tree.place,
    kept.map(([key, { place, value }]) => [key, { place, value: withoutResets(value) }]),
  );
}
