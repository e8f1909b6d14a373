/** Paths of a file that another one includes or extends: they count from its own folder. */
import { join } from 'node:path';
import type { Tree } from '../../source/tree.ts';
import { entriesOf, listAt, textAt, textOf, withEach, wordOf, withEntries } from '../trees.ts';

type Change = (value: Tree) => Tree;

/** Whether a build context is not a local path. */
export const isUrl = (context: string): boolean =>
  /^(?:[a-z][a-z-]*:\/\/|git@|github\.com\/|service:)/.test(context);

/** Gives each build without a context the project's directory, once the project's files are merged. */
export const withBuildContexts = (folder: string, tree: Tree): Tree =>
  withEach(tree, 'services', (service) =>
    changed(service, 'build', (build) => {
      if (build.kind !== 'entries' || build.entries.has('context')) return build;
      const { place } = build;
      return withEntries(build, [['context', { place, value: textAt(place, relative(folder)) }]]);
    }),
  );

/** @param folder the file's, as seen from the first file's; empty for that one */
export function movedTo(folder: string, tree: Tree): Tree {
  if (folder === '' || folder === '.') return tree;
  const path: Change = (item) =>
    item.kind === 'text' && !/^(?:[~/]|\{\{)/.test(item.text)
      ? textAt(item.place, relative(join(folder, item.text)))
      : item;
  const bound: Change = (item) =>
    item.kind === 'text' && item.text.startsWith('.') ? path(item) : item;
  const mount: Change = (item) => {
    if (item.kind !== 'text')
      return changed(item, 'source', textOf(item, 'type') === 'bind' ? path : bound);
    const [source = '', ...rest] = item.text.split(':');
    const moved = wordOf(bound(textAt(item.place, source))) ?? source;
    return textAt(item.place, [moved, ...rest].join(':'));
  };
  const variables: Change = (item) =>
    item.kind === 'entries' ? changed(item, 'path', path) : path(item);
  const profile: Change = (item) => {
    const [, name = '', file] =
      /^(seccomp[:=])(?!unconfined$)(.+)$/s.exec(wordOf(item) ?? '') ?? [];
    if (file === undefined) return item;
    return textAt(item.place, name + (wordOf(path(textAt(item.place, file))) ?? file));
  };
  const context: Change = (item) => (isUrl(wordOf(item) ?? '') ? item : path(item));
  const build: Change = (value) =>
    (
      [
        ['context', context],
        ['additional_contexts', eachValue(context)],
        ['ssh', eachValue(path)],
      ] as const
    ).reduce((moved, [key, change]) => changed(moved, key, change), value);
  const service: Change = (value) =>
    (
      [
        ['env_file', variables],
        ['label_file', variables],
        ['volumes', mount],
        ['security_opt', profile],
      ] as const
    ).reduce(
      (moved, [key, change]) => changed(moved, key, each(change)),
      changed(value, 'build', build),
    );
  const payload: Change = (value) => changed(value, 'file', path);
  return withEach(
    withEach(withEach(tree, 'services', service), 'secrets', payload),
    'configs',
    payload,
  );
}

/** A name without a dot or slash in front would be a volume's. */
const relative = (path: string): string =>
  (/^[./]/.test(path) ? path : `./${path}`).replace(/(?<=.)\/$/, '');

const each =
  (change: Change): Change =>
  (list) =>
    list.kind === 'list' ? listAt(list.place, list.items.map(change)) : list;

const eachValue =
  (change: Change): Change =>
  (tree) =>
    [...entriesOf(tree).keys()].reduce((moved, key) => changed(moved, key, change), tree);

function changed(tree: Tree, key: string, change: Change): Tree {
  const entry = entriesOf(tree).get(key);
  if (entry === undefined) return tree;
  return withEntries(tree, [[key, { ...entry, value: change(entry.value) }]]);
}
