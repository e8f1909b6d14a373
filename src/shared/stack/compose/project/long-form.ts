/** Rewrites the short forms of a Compose file as long ones, so that two files can be merged key by key. */
import { asWritten } from '../../source/shapes.ts';
import type { Entry, SourcePosition, Tree } from '../../source/tree.ts';
import { entriesAt, itemsOf, listAt, textAt, textsAt, wordOf } from '../trees.ts';

/** `[A=1, B]` as `{ A: 1, B: }`; an invalid item is reported where the pairs are read. */
export function pairsOf(tree: Tree): Tree {
  if (tree.kind !== 'list') return tree;
  return entriesAt(
    tree.place,
    tree.items.flatMap((item, at): (readonly [string, Entry])[] => {
      const { place } = item;
      if (item.kind === 'entries') {
        return [...item.entries].map(([key, { value }]) => {
          const pair = `${key}=${value.kind === 'text' ? asWritten(value) : ''}`;
          const problem = `remove the dash before "${key}" on this and the other lines, or use ${pair}`;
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
  (behind: (place: SourcePosition) => Tree) =>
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

/** `{ db: 10.0.0.5 }` and `db=10.0.0.5` as `db:10.0.0.5`, one item for each address. */
function hostsOf(tree: Tree): Tree {
  if (tree.kind === 'entries') {
    const items = [...tree.entries].flatMap(([host, { place, value }]) =>
      (value.kind === 'list' ? value.items : [value]).map((address) =>
        address.kind === 'wrong' ? address : textAt(place, `${host}:${wordOf(address) ?? ''}`),
      ),
    );
    return listAt(tree.place, items);
  }
  if (tree.kind === 'nothing' || tree.kind === 'wrong') return tree;
  return listAt(
    tree.place,
    itemsOf(tree).flatMap((item) => {
      const [, host, addresses] = /^([^:=]{1,255})[:=](.+)$/s.exec(wordOf(item) ?? '') ?? [];
      return addresses?.split(',').map((each) => textAt(item.place, `${host}:${each}`)) ?? [item];
    }),
  );
}

/** Compose also accepts the booleans of YAML 1.1. */
function flagOf(tree: Tree): Tree {
  const word = wordOf(tree) ?? '';
  if (/^(?:true|yes|on|y)$/i.test(word)) return textAt(tree.place, 'true');
  return /^(?:false|no|off|n)$/i.test(word) ? textAt(tree.place, 'false') : tree;
}

type Rewrite = (tree: Tree) => Tree;

/** Rewrites the values of a mapping by their key; `*` stands for every key. */
const keys =
  (rewrites: Readonly<Record<string, Rewrite>>): Rewrite =>
  (tree) => {
    if (tree.kind !== 'entries') return tree;
    return entriesAt(
      tree.place,
      [...tree.entries].map(([key, entry]) => {
        const rewrite = Object.hasOwn(rewrites, key) ? rewrites[key] : rewrites['*'];
        return [key, rewrite === undefined ? entry : { ...entry, value: rewrite(entry.value) }];
      }),
    );
  };

const items =
  (rewrite: Rewrite): Rewrite =>
  (tree) =>
    tree.kind === 'list' ? listAt(tree.place, tree.items.map(rewrite)) : tree;

const flags = (...names: readonly string[]): Record<string, Rewrite> =>
  Object.fromEntries(names.map((name) => [name, flagOf]));

const needsOf = namesOf((place) =>
  textsAt(place, { condition: 'service_started', required: 'true' }),
);
const needFlags = keys({ '*': keys(flags('required', 'restart')) });
const fileFlags = items(keys(flags('required')));

/** Leaves other lists to the reader of builds: an error here would also refuse a service that is not built. */
const buildPairs: Rewrite = (tree) =>
  itemsOf(tree).every(({ kind }) => kind === 'text') ? pairsOf(tree) : tree;

const BUILD = keys({
  ...flags('no_cache', 'pull'),
  args: buildPairs,
  labels: buildPairs,
  additional_contexts: buildPairs,
  ssh: (tree) => buildPairs(listOf(tree)),
});

/** A label or an option without a value is empty. */
const emptyValues = keys({
  '*': (tree) =>
    tree.kind === 'nothing' && tree.comment === undefined ? textAt(tree.place, '') : tree,
});

const SERVICE = keys({
  build: (tree) =>
    tree.kind === 'text' ? textsAt(tree.place, { context: tree.text }) : BUILD(tree),
  ...flags('init', 'privileged', 'read_only', 'stdin_open', 'tty', 'oom_kill_disable'),
  annotations: pairsOf,
  environment: pairsOf,
  labels: pairsOf,
  sysctls: pairsOf,
  networks: namesOf((place) => ({ kind: 'nothing', place })),
  depends_on: (tree) => needFlags(needsOf(tree)),
  env_file: (tree) => fileFlags(listOf(tree)),
  label_file: listOf,
  tmpfs: listOf,
  dns: listOf,
  dns_search: listOf,
  dns_opt: listOf,
  extra_hosts: hostsOf,
  deploy: keys({ labels: pairsOf }),
  logging: keys({ options: emptyValues }),
  healthcheck: keys(flags('disable')),
  volumes: items(
    keys({
      ...flags('read_only'),
      bind: keys(flags('create_host_path')),
      volume: keys(flags('nocopy')),
    }),
  ),
});

const OBJECTS = keys({
  '*': keys({
    labels: (tree) => emptyValues(pairsOf(tree)),
    ...flags('external', 'internal', 'attachable', 'enable_ipv6'),
  }),
});

export const inLongForm: Rewrite = keys({
  services: keys({ '*': SERVICE }),
  networks: OBJECTS,
  volumes: OBJECTS,
  secrets: OBJECTS,
  configs: OBJECTS,
});
