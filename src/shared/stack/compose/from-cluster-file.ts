/** A cluster file as a Compose file that means the same, with its variables as they are written. */
import { SyntaxProblem } from '../../spec/syntax/problem.ts';
import { nameFrom } from '../cluster-name.ts';
import { configTextsIn, scriptsIn } from '../scripts.ts';
import { interpolated } from '../source/interpolation.ts';
import { isExtension } from '../source/shapes.ts';
import type { Entry, Text, Tree } from '../source/tree.ts';
import { PLACES } from './keys.ts';
import {
  entriesAt,
  entriesOf,
  itemsOf,
  listAt,
  nested,
  textAt,
  textOf,
  textsAt,
  withEntries,
  wordOf,
} from './trees.ts';

type Pair = readonly [string, Entry];

/** @param path of the file, which names a cluster whose file does not */
export function composeFrom(file: Tree, path: string): Tree {
  const { place } = file;
  const tree = withDollars(file);
  const volumes = new Map<string, Entry>();
  const parts: Pair[] = [['name', { place, value: textAt(place, nameFrom(path)) }]];
  for (const [key, entry] of entriesOf(tree)) {
    if (key === 'services') parts.push([key, each(entry, (value) => service(value, volumes))]);
    else if (key === 'networks') parts.push([key, each(entry, network)]);
    else if (!['manager', 'workers', 'volumes'].includes(key) && !isExtension(key))
      parts.push([key, entry]);
  }
  for (const [name, settings] of entriesOf(entriesOf(tree).get('volumes')?.value)) {
    const declared = volumes.get(name)?.value ?? textsAt(settings.place, { name });
    volumes.set(name, {
      place: settings.place,
      value: withEntries(declared, [['x-skein', settings]]),
    });
  }
  if (volumes.size > 0) parts.push(['volumes', { place, value: entriesAt(place, volumes) }]);
  return entriesAt(place, [...parts, ['x-skein', { place, value: clusterSettings(tree) }]]);
}

/** A cluster file has one worker and a manager without tasks, unless it says otherwise. */
function clusterSettings(file: Tree): Tree {
  const { place } = file;
  const { manager, workers } = Object.fromEntries(entriesOf(file));
  const wanted = withEntries(textsAt(place, { availability: 'drain' }), entriesOf(manager?.value));
  return entriesAt(place, [
    ['manager', { place, value: wanted }],
    ['workers', workers ?? { place, value: textAt(place, '1') }],
  ]);
}

const each = ({ place, value }: Entry, change: (value: Tree) => Tree): Entry => ({
  place,
  value:
    value.kind === 'entries'
      ? entriesAt(
          value.place,
          [...value.entries].map(([name, entry]) => [
            name,
            { ...entry, value: change(entry.value) },
          ]),
        )
      : value,
});

const isRange = ([key]: Pair): boolean => ['subnet', 'gateway', 'ip_range'].includes(key);

function network(tree: Tree): Tree {
  const all = [...entriesOf(tree)];
  const range = all.filter(isRange);
  if (range.length === 0) return tree;
  const { place } = tree;
  const config = listAt(place, [entriesAt(place, range)]);
  const ipam = entriesAt(place, [['config', { place, value: config }]]);
  return entriesAt(place, [
    ...all.filter((pair) => !isRange(pair)),
    ['ipam', { place, value: ipam }],
  ]);
}

/** @param volumes those that its mounts name are declared there */
function service(tree: Tree, volumes: Map<string, Entry>): Tree {
  const parts = new Map<string, Entry>();
  for (const [key, entry] of entriesOf(tree)) {
    const { place, value } = entry;
    if (key === 'resources') for (const [path, part] of resources(value)) parts.set(path, part);
    else if (key === 'restart' && value.kind === 'text') {
      parts.set('deploy.restart_policy', {
        place,
        value: textsAt(place, { condition: value.text }),
      });
    } else if (key === 'spread') {
      const over = itemsOf(value).map((item) =>
        entriesAt(item.place, [['spread', { place, value: item }]]),
      );
      parts.set('deploy.placement.preferences', { place, value: listAt(place, over) });
    } else if (key === 'volumes') {
      const mounts = itemsOf(value).map((item) => mount(item, volumes));
      parts.set(key, { place, value: listAt(place, mounts) });
    } else if (key === 'no_new_privileges') {
      const option = textAt(place, `no-new-privileges:${wordOf(value) ?? ''}`);
      parts.set('security_opt', { place, value: listAt(place, [option]) });
    } else if (key === 'depends_on' && value.kind === 'list') {
      parts.set(key, { place, value: needs(value) });
    } else parts.set(PLACES.get(key) ?? key, entry);
  }
  return nested(tree.place, parts);
}

function resources(tree: Tree): readonly Pair[] {
  return [...entriesOf(tree)].flatMap(([side, { value }]) =>
    [...entriesOf(value)].map(([key, entry]): Pair => {
      const path = `deploy.resources.${side}`;
      if (key !== 'generic') return [`${path}.${key}`, entry];
      const kinds = [...entriesOf(entry.value)].map(([kind, { place, value: count }]) => {
        const spec = withEntries(textsAt(place, { kind }), [['value', { place, value: count }]]);
        return entriesAt(place, [['discrete_resource_spec', { place, value: spec }]]);
      });
      return [`${path}.generic_resources`, { ...entry, value: listAt(entry.place, kinds) }];
    }),
  );
}

/** `db:healthy` in a list. */
function needs(tree: Tree): Tree {
  const conditions: Readonly<Record<string, string>> = {
    healthy: 'service_healthy',
    completed: 'service_completed_successfully',
  };
  return entriesAt(
    tree.place,
    itemsOf(tree).map((item): Pair => {
      const [name = '', word = ''] = (wordOf(item) ?? '').split(':');
      const condition = conditions[word] ?? 'service_started';
      return [name, { place: item.place, value: textsAt(item.place, { condition }) }];
    }),
  );
}

/** Where Compose has the keys of a mount that the cluster file has side by side. */
const INNER: Readonly<Record<string, string>> = {
  propagation: 'bind.propagation',
  nocopy: 'volume.nocopy',
  subpath: 'volume.subpath',
  size: 'tmpfs.size',
  mode: 'tmpfs.mode',
};
const OF_VOLUME = ['driver', 'driver_opts', 'labels'];

function mount(item: Tree, volumes: Map<string, Entry>): Tree {
  const { place } = item;
  const short = wordOf(item)?.split(':') ?? [];
  const source = textOf(item, 'source') ?? (short.length > 1 ? short[0] : undefined);
  const type = textOf(item, 'type') ?? (/^[./~]/.test(source ?? '') ? 'bind' : 'volume');
  if (source !== undefined && type === 'volume') {
    // Under its own name: what it holds is there already.
    const own = [...entriesOf(item)].filter(([key]) => OF_VOLUME.includes(key));
    volumes.set(source, { place, value: withEntries(textsAt(place, { name: source }), own) });
  }
  if (item.kind !== 'entries') return item;
  const kept = [...item.entries].filter(([key]) => key !== 'type' && !OF_VOLUME.includes(key));
  return nested(
    place,
    new Map([
      ['type', { place, value: textAt(place, type) }],
      ...kept.map(([key, entry]): Pair => [INNER[key] ?? key, entry]),
    ]),
  );
}

/** In Compose every dollar sign begins a variable, in programs too; two of them are one. */
function withDollars(file: Tree): Tree {
  const kept = scriptsIn(file);
  const configs = configTextsIn(file);
  const doubled = (text: Text): string => {
    const isWhole = kept.has(text) || (configs.has(text) && !hasVariables(text.text));
    return isWhole
      ? text.text.replaceAll('$', '$$$$')
      : text.text.replaceAll(/\$\$(?=\{)|\$(?!\{)/g, (found) => (found === '$' ? '$$' : found));
  };
  const changed = (tree: Tree): Tree => {
    if (tree.kind === 'text') return { ...tree, text: doubled(tree) };
    if (tree.kind === 'list') return listAt(tree.place, tree.items.map(changed));
    return tree.kind === 'entries' ? each({ place: tree.place, value: tree }, changed).value : tree;
  };
  return changed(file);
}

/** Whether all that begins like a variable is one. */
function hasVariables(text: string): boolean {
  try {
    interpolated(text, { valueOf: () => '', missing: () => '', hasShortForm: false });
    return true;
  } catch (error) {
    if (error instanceof SyntaxProblem) return false;
    throw error;
  }
}
