/** The plan of a viewer or an operator, who gets only the names of variables and configs (MNG106). */
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { Config, Service } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { ifOffered } from '../../consequences/check.ts';

export const HIDDEN_VALUES_WARNING =
  'the values of variables and the contents of configs were not compared, because this token may not read them';

/** Asks for the caller's role only if values are missing. An admin sees a bare name too, if it unsets a variable. */
export async function hidesValues(
  { tokens }: Cluster,
  services: readonly Service[],
  configs: readonly Config[],
): Promise<boolean> {
  const env = services.flatMap(({ spec }) => containerOf(spec).env);
  if (env.length + configs.length === 0) return false;
  if (env.some((entry) => entry.includes('=')) || configs.some(({ spec }) => spec.data.length > 0))
    return false;
  const role = (await ifOffered(tokens.Identify({})))?.token.role;
  return role === 'viewer' || role === 'operator';
}

/** An admin with a stack changes services only as an operator does. */
export async function cannotDeploy({ tokens }: Cluster): Promise<boolean> {
  const { role, stack } = (await ifOffered(tokens.Identify({})))?.token ?? {};
  return role === 'viewer' || role === 'operator' || (role === 'admin' && stack !== '');
}

export const notComparedWarning = (what: string, names: Iterable<string>): string =>
  `${what} were not compared, because this token may not deploy: ${[...names].join(', ')}`;

/** Gives each variable that the stored spec has too the form that the caller sees there. */
export function withHiddenValues(spec: ServiceSpec, stored: ServiceSpec | undefined): ServiceSpec {
  if (stored === undefined) return spec;
  const names = new Set(containerOf(stored).env);
  const env = containerOf(spec).env.map((entry) => {
    const [name = ''] = entry.split('=', 1);
    return names.has(name) ? name : entry;
  });
  return withContainer(spec, { env });
}
