/** The secrets, configs and networks that a spec refers to. */
import type { ServiceSpec, TaskSpec } from '../../wire/gen/specs.ts';
import { routeSecretNames } from '../routes/route-access.ts';

export type ReferenceKind = 'secret' | 'config' | 'network';

export type Reference = {
  readonly kind: ReferenceKind;
  /** Empty for the secret of a route, which has only its name. */
  readonly id: string;
  /** For a network this is its id: a spec does not store the name. */
  readonly name: string;
};

const networkReference = ({ target }: { readonly target: string }): Reference => ({
  kind: 'network',
  id: target,
  name: target,
});

export function taskReferences({ runtime, networks }: TaskSpec): readonly Reference[] {
  const { secrets = [], configs = [] } = runtime?.case === 'container' ? runtime.value : {};
  return [
    ...secrets.map((r): Reference => ({ kind: 'secret', id: r.secretId, name: r.secretName })),
    ...configs.map((r): Reference => ({ kind: 'config', id: r.configId, name: r.configName })),
    ...networks.map(networkReference),
  ];
}

/** The legacy network list of a service applies only if its task spec has none. */
export function specReferences(spec: ServiceSpec | undefined): readonly Reference[] {
  if (spec === undefined) return [];
  const legacy = spec.task.networks.length === 0 ? spec.networks : [];
  const ofRoutes = routeSecretNames(spec).map((name): Reference => ({
    kind: 'secret',
    id: '',
    name,
  }));
  return [...taskReferences(spec.task), ...ofRoutes, ...legacy.map(networkReference)];
}

/** Whether the reference means this object. */
export const refersTo = (reference: Reference, { kind, id, name }: Reference): boolean =>
  reference.id === ''
    ? reference.kind === kind && reference.name.toLowerCase() === name.toLowerCase()
    : reference.id === id;

type Tables = Readonly<
  Record<`${ReferenceKind}s`, { get(id: string): unknown; byName(name: string): unknown }>
>;

/** Describes the references that no longer exist, as `secret not found: key`; empty if all exist. */
export function missingReferences(spec: ServiceSpec | undefined, tables: Tables): string {
  const missing = specReferences(spec).filter(
    ({ kind, id, name }) =>
      (id === '' ? tables[`${kind}s`].byName(name) : tables[`${kind}s`].get(id)) === undefined,
  );
  return Array.from(
    Map.groupBy(missing, ({ kind }) => kind),
    ([kind, references]) => {
      const names = [...new Set(references.map(({ name }) => name))];
      return `${kind}${names.length === 1 ? '' : 's'} not found: ${names.join(', ')}`;
    },
  ).join('; ');
}
