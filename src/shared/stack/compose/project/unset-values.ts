/** Finds the values of a Compose project that lack a part because a variable is not set (CHG8). */
import { scopedName } from '../../../model/stack-names.ts';
import { type Tree, treeAt } from '../../source/tree.ts';
import type { UnsetPlaces, UnsetValue } from '../../unset.ts';
import { nameInCluster } from '../objects.ts';
import { entriesOf, itemsOf, wordOf } from '../trees.ts';

export type ProjectTrees = {
  readonly stack: string;
  readonly tree: Tree;
  /** The same before its env files were read. */
  readonly written: Tree;
};

export function unsetValuesIn(
  { stack, tree, written }: ProjectTrees,
  unset: UnsetPlaces,
): UnsetValue[] {
  const missingIn = (value: Tree | undefined): string[] => [
    ...new Set(itemsOf(value).flatMap(({ place }) => unset.at(place))),
  ];
  function* ofService(name: string, service: Tree): Iterable<UnsetValue> {
    const object = scopedName(stack, name);
    const original = treeAt(written, ['services', name]);
    const own = entriesOf(treeAt(original ?? service, ['environment']));
    for (const [key, { value }] of entriesOf(treeAt(service, ['environment']))) {
      const inText = own.has(key) ? missingIn(value) : unset.behind(key, wordOf(value));
      const missing = value.kind === 'nothing' ? [key] : inText;
      yield { kind: 'environment', object, key, missing };
    }
    const files = entriesOf(original).get('env_file');
    if (files !== undefined) yield { kind: 'env_file', object, missing: unset.at(files.place) };
    for (const kind of ['command', 'entrypoint'] as const)
      yield { kind, object, missing: missingIn(treeAt(service, [kind])) };
  }
  const section = (key: string) => [...entriesOf(treeAt(tree, [key]))];
  return [
    ...section('services').flatMap(([name, { value }]) => [...ofService(name, value)]),
    ...(['secret', 'config'] as const).flatMap((kind) =>
      section(`${kind}s`).map(([name, { value }]) => ({
        kind,
        object: nameInCluster(value, name, stack),
        missing: missingIn(treeAt(value, ['content'])),
      })),
    ),
  ].filter(({ missing }) => missing.length > 0);
}
