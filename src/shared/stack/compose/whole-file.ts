/** What `skein stack config` prints: files as one Compose file, and a cluster file in the words of Compose. */
import { dirname, resolve } from 'node:path';
import type { Surroundings } from '../outside.ts';
import { ConfigError } from '../problems.ts';
import { textOf as decoded } from '../source/encoding.ts';
import type { Entry, Tree } from '../source/tree.ts';
import { treeOf } from '../source/yaml.ts';
import { mergedComposeFiles } from './compose-file.ts';
import { composeFrom } from './from-cluster-file.ts';
import { fileKind } from './kind.ts';
import { movedTo } from './paths.ts';
import { yamlOf } from './print.ts';
import type { ProjectOptions, Source } from './project.ts';
import { entriesAt, entriesOf, listAt, textAt, textOf, withEntries } from './trees.ts';

/** @throws ConfigError with what is wrong */
export function wholeFile(
  sources: readonly [Source, ...Source[]],
  around: Surroundings,
  options: ProjectOptions,
): string {
  const [first, ...others] = sources;
  if (others.length === 0 && fileKind(first) === 'cluster') {
    const { tree, isBroken, problems } = treeOf(decoded(first.bytes, first.path), first.path);
    if (isBroken || problems.length > 0) throw new ConfigError(problems);
    return yamlOf(composeFrom(tree, first.path));
  }
  const tree = mergedComposeFiles(sources, around, options);
  const whole = withShortNeeds(movedTo(resolve(dirname(first.path)), tree));
  return yamlOf(withoutAsides(options.keepsVariables === true ? whole : withDollars(whole)));
}

/** As a list where nothing more is said: that is all that Docker's client reads. */
function withShortNeeds(tree: Tree): Tree {
  const services = entriesOf(tree).get('services');
  if (services?.value.kind !== 'entries') return tree;
  const short = [...services.value.entries].map(([name, entry]): readonly [string, Entry] => {
    const needs = entriesOf(entry.value).get('depends_on');
    const all = [...entriesOf(needs?.value)];
    const isPlain = all.every(
      ([, { value }]) =>
        entriesOf(value).size === 1 && textOf(value, 'condition') === 'service_started',
    );
    if (needs?.value.kind !== 'entries' || !isPlain) return [name, entry];
    const names = all.map(([each, { place }]) => textAt(place, each));
    const list = { ...needs, value: listAt(needs.place, names) };
    return [name, { ...entry, value: withEntries(entry.value, [['depends_on', list]]) }];
  });
  const value = entriesAt(services.value.place, short);
  return withEntries(tree, [['services', { ...services, value }]]);
}

/** So that who reads it takes no dollar sign for a variable. */
function withDollars(tree: Tree): Tree {
  if (tree.kind === 'text') return textAt(tree.place, tree.text.replaceAll('$', '$$$$'));
  if (tree.kind === 'list') return listAt(tree.place, tree.items.map(withDollars));
  if (tree.kind !== 'entries') return tree;
  return entriesAt(
    tree.place,
    [...tree.entries].map(([key, entry]) => [key, { ...entry, value: withDollars(entry.value) }]),
  );
}

/** Aliases stand for what was there already; only Skein reads one of these keys. */
const withoutAsides = (tree: Tree): Tree =>
  tree.kind === 'entries'
    ? entriesAt(
        tree.place,
        [...tree.entries].filter(([key]) => !key.startsWith('x-') || key === 'x-skein'),
      )
    : tree;
