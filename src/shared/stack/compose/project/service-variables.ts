/** Finds the variables on which each service of a Compose project depends (CHG17). */
import { scopedName } from '../../../model/stack-names.ts';
import type { Outside } from '../../outside.ts';
import { type Tree, treeAt } from '../../source/tree.ts';
import type { ServiceVariables, VariableSetting, VariableUse } from '../../variable-uses.ts';
import { KINDS } from './include.ts';
import { nameInCluster } from '../objects.ts';
import { entriesOf, itemsOf, textOf, wordOf } from '../trees.ts';
import type { ProjectTrees } from './unset-values.ts';

/** The top-level objects that a service's `secrets`, `configs`, `volumes` or `networks` name. */
const referencesIn = (list: Tree): readonly string[] => [
  ...entriesOf(list).keys(),
  ...itemsOf(list).flatMap((item) => wordOf(item)?.split(':', 1) ?? textOf(item, 'source') ?? []),
];

export function serviceVariablesIn(
  { stack, tree, written }: ProjectTrees,
  { uses, valueOf }: Outside,
): ServiceVariables[] {
  const usesIn = (value: Tree): readonly VariableUse[] => {
    if (value.kind === 'text') return uses.at(value.place);
    const values = Array.from(entriesOf(value).values(), (entry) => entry.value);
    return [...itemsOf(value), ...values].flatMap(usesIn);
  };
  const ofObjects = new Map<Tree, readonly VariableUse[]>();
  function* settingsOf(service: Tree, own: ReadonlySet<string>): Iterable<VariableSetting> {
    for (const [item, { value }] of entriesOf(treeAt(service, ['environment']))) {
      const found = own.has(item) ? usesIn(value) : uses.behind(item, wordOf(value));
      yield { key: 'environment', item, uses: found };
    }
    for (const [name, { value }] of entriesOf(treeAt(service, ['build', 'args']))) {
      if (value.kind !== 'nothing') continue;
      yield {
        key: 'build',
        uses: [{ name, ...(valueOf(name) === undefined && { fallback: '' }) }],
      };
    }
    for (const [key, { value }] of entriesOf(service)) {
      if (key !== 'environment') yield { key, uses: usesIn(value) };
      for (const name of KINDS.some((kind) => kind === key) ? referencesIn(value) : []) {
        const object = entriesOf(treeAt(tree, [key])).get(name)?.value;
        if (object === undefined) continue;
        const item = nameInCluster(object, name, stack);
        yield { key, item, uses: ofObjects.getOrInsertComputed(object, usesIn) };
      }
    }
  }
  return [...entriesOf(treeAt(tree, ['services']))].flatMap(([name, { value }]) => {
    const original = entriesOf(treeAt(written, ['services', name]));
    const own = new Set(entriesOf(original.get('environment')?.value).keys());
    const files = original.get('env_file')?.value;
    const settings = [
      ...settingsOf(value, own),
      { key: 'env_file', uses: files ? usesIn(files) : [] },
    ].filter((setting) => setting.uses.length > 0);
    if (settings.length === 0 && files === undefined) return [];
    return { service: scopedName(stack, name), settings, ...(files && { ownKeys: [...own] }) };
  });
}
