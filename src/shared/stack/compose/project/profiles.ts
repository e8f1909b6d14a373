/** Leaves out the services of inactive profiles. */
import { type Tree, treeAt } from '../../source/tree.ts';
import { entriesAt, entriesOf, itemsOf, textOf, withEntries, wordOf } from '../trees.ts';
import { routeSecretsIn } from '../route-key.ts';

/** `--profile` replaces `COMPOSE_PROFILES`. */
export const activeProfiles = (flags: readonly string[], variable = ''): ReadonlySet<string> =>
  new Set((flags.length > 0 ? flags : variable.split(',')).map((name) => name.trim()));

export const profilesOf = (tree: Tree, services: readonly string[] = []): ReadonlySet<string> =>
  new Set(
    services
      .flatMap((key) => itemsOf(treeAt(tree, ['services', key, 'profiles'])))
      .flatMap((item) => wordOf(item) ?? []),
  );

/** Secrets and configs that only those services use are left out too: their files need not exist. */
export function withProfiles(tree: Tree, active: ReadonlySet<string>): Tree {
  if (active.has('*')) return tree;
  // A profile that cannot be read keeps its service, so that the error is reported.
  const selects = (item: Tree): boolean => item.kind === 'wrong' || active.has(wordOf(item) ?? '');
  const isActive = (service: Tree): boolean => {
    const profiles = itemsOf(entriesOf(service).get('profiles')?.value);
    return profiles.length === 0 || profiles.some(selects);
  };
  const services = [...entriesOf(entriesOf(tree).get('services')?.value).values()].map(
    ({ value }) => value,
  );
  const { kept = [], dropped = [] } = Object.groupBy(services, (service) =>
    isActive(service) ? 'kept' : 'dropped',
  );
  if (dropped.length === 0) return tree;
  return ['secrets', 'configs'].reduce(
    (result, kind) => {
      const unused = namesUsedBy(dropped, kind).difference(namesUsedBy(kept, kind));
      return filtered(result, kind, (_, name) => !unused.has(name));
    },
    filtered(tree, 'services', isActive),
  );
}

function namesUsedBy(services: readonly Tree[], kind: string): ReadonlySet<string | undefined> {
  return new Set(
    services.flatMap((service) => [
      ...itemsOf(entriesOf(service).get(kind)?.value).map(
        (item) => wordOf(item) ?? textOf(item, 'source'),
      ),
      ...(kind === 'secrets' ? routeSecretsIn(service) : []),
      kind === 'configs'
        ? textOf(entriesOf(service).get('credential_spec')?.value, 'config')
        : undefined,
    ]),
  );
}

function filtered(tree: Tree, key: string, keeps: (value: Tree, name: string) => boolean): Tree {
  const section = entriesOf(tree).get(key);
  if (section?.value.kind !== 'entries') return tree;
  const kept = [...section.value.entries].filter(([name, { value }]) => keeps(value, name));
  return withEntries(tree, [[key, { ...section, value: entriesAt(section.value.place, kept) }]]);
}
