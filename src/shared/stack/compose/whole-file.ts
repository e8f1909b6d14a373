/** What `skein stack config` prints: files as one Compose file, and a cluster file in the words of Compose. */
import { dirname, resolve } from 'node:path';
import { type FileContext, FOREIGN_FILE } from '../outside.ts';
import { ConfigError } from '../problems.ts';
import { textOf as decoded } from '../source/encoding.ts';
import { type Problem, type Tree, treeAt } from '../source/tree.ts';
import { treeOf } from '../source/yaml.ts';
import { placeKey } from '../unset.ts';
import { type ComposeOptions, loadComposeFiles, stackOf } from './compose-file.ts';
import { composeFrom } from './from-cluster-file.ts';
import { fileKind } from './kind.ts';
import { movedTo, withBuildContexts } from './project/paths.ts';
import { yamlOf } from './print.ts';
import type { Source } from './project/project.ts';
import {
  entriesAt,
  entriesOf,
  listAt,
  textAt,
  textOf,
  withEach,
  withEntries,
  without,
} from './trees.ts';
import { isAside } from './project/value-errors.ts';
import { variablesKeyIn } from './project/variables-key.ts';

export type Printed = {
  readonly text: string;
  /** What `stack deploy` would report: its warnings, and the errors that do not affect the printed values. */
  readonly warnings: readonly Problem[];
  /** One of these is an error in the files themselves. */
  readonly isInvalid?: boolean;
};

/** @throws ConfigError if the files cannot be merged, or a value cannot be interpolated */
export function wholeFile(
  sources: readonly [Source, ...Source[]],
  around: FileContext,
  options: Omit<ComposeOptions, 'builds'>,
): Printed {
  const [first, ...others] = sources;
  if (others.length === 0 && fileKind(first) === 'cluster') {
    const { tree, isBroken, problems } = treeOf(decoded(first.bytes, first.path), first.path);
    if (isBroken || problems.length > 0) throw new ConfigError(problems);
    return { text: yamlOf(composeFrom(tree, first.path)), warnings: [] };
  }
  const loaded = loadComposeFiles(sources, around, { ...options, builds: 'without-image' });
  const { problems, notes } = loaded.diagnostics;
  if (problems.length > 0) throw new ConfigError([...problems, ...notes]);
  const folder = resolve(dirname(first.path));
  const absolute = withBuildContexts(folder, movedTo(folder, withoutAsides(loaded.tree)));
  const whole = withEach(absolute, 'services', (service) =>
    withShortNeeds(withoutNullCommands(service)),
  );
  if (options.keepsVariables === true) return { text: yamlOf(whole), warnings: [] };
  let warnings: readonly Problem[];
  try {
    warnings = stackOf(loaded).notes;
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    warnings = error.problems;
  }
  const payloads = payloadPlaces(loaded.tree);
  const isInvalid = [...new Set(warnings).difference(new Set(notes))].some(
    (error) => !payloads.has(placeKey(error)) || error.text.includes(FOREIGN_FILE),
  );
  // Stored values belong to one stack, so they are not printed under the name of another.
  const isRenamed = options.name !== undefined || variablesKeyIn(whole) !== undefined;
  const hasName = around.listed !== undefined || (isRenamed && entriesOf(whole).has('name'));
  const named = hasName ? withStackName(whole, loaded.stack) : whole;
  return { text: yamlOf(withDollars(named)), warnings, isInvalid };
}

function withStackName(file: Tree, stack: string): Tree {
  const name = entriesOf(file).get('name') ?? { place: file.place };
  return withEntries(file, [['name', { ...name, value: textAt(name.place, stack) }]]);
}

/** Where secrets and configs name their content. As in Compose, only a deploy needs that to exist. */
const payloadPlaces = (tree: Tree): ReadonlySet<string> =>
  new Set(
    ['secrets', 'configs']
      .flatMap((kind) => [...entriesOf(treeAt(tree, [kind])).values()])
      .flatMap(({ value }) =>
        ['file', 'environment'].flatMap((key) => entriesOf(value).get(key) ?? []),
      )
      .map(({ place }) => placeKey(place)),
  );

/** A null `command` only clears that of an earlier file, and Docker's client refuses it. */
const withoutNullCommands = (service: Tree): Tree =>
  ['command', 'entrypoint']
    .filter((key) => entriesOf(service).get(key)?.value.kind === 'nothing')
    .reduce((rest, key) => without(rest, key), service);

/** Writes `depends_on` as a list where possible: Docker's client reads only that form. */
function withShortNeeds(service: Tree): Tree {
  const needs = entriesOf(service).get('depends_on');
  if (needs?.value.kind !== 'entries') return service;
  const all = [...needs.value.entries];
  const isPlain = all.every(
    ([, { value }]) =>
      textOf(value, 'condition') === 'service_started' &&
      entriesOf(value).size === (textOf(value, 'required') === 'true' ? 2 : 1),
  );
  if (!isPlain) return service;
  const names = all.map(([name, { place }]) => textAt(place, name));
  return withEntries(service, [['depends_on', { ...needs, value: listAt(needs.place, names) }]]);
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

/** Aliases repeat earlier content; only Skein reads one of these keys. */
const withoutAsides = (tree: Tree): Tree =>
  tree.kind === 'entries'
    ? entriesAt(
        tree.place,
        [...tree.entries].filter(([key]) => !isAside(key)),
      )
    : tree;
