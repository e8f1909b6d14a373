/** The plan of a viewer or an operator, who gets no values (MNG106). */
import { containerOf, withContainer } from '../../../spec/edit.ts';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { ifOffered } from '../../consequences/check.ts';
import { redacted } from '../../redact.ts';

export const HIDDEN_VALUES_WARNING =
  'the values of variables and configs, commands, labels, route headers and driver options were not compared, because this token may not read them';

/** Whether the caller may read no values, and whether it may not deploy. */
export async function limitsOfCaller({
  tokens,
}: Cluster): Promise<{ readonly hidesValues: boolean; readonly onlyReads: boolean }> {
  const { role, stack } = (await ifOffered(tokens.Identify({})))?.token ?? {};
  const hidesValues = role === 'viewer' || role === 'operator';
  // An admin with a stack changes services only as an operator does.
  return { hidesValues, onlyReads: hidesValues || (role === 'admin' && stack !== '') };
}

export const notComparedWarning = (what: string, names: Iterable<string>): string =>
  `${what} were not compared, because this token may not deploy: ${[...names].join(', ')}`;

/** What one of these warnings says was not compared. Undefined for any other warning. */
export const uncomparedIn = (warning: string): string | undefined =>
  /^(.+?) were not compared, because this token /.exec(warning)?.[1];

/** The spec as the caller would see it if it were stored. A new variable keeps its value, because a bare name unsets it. */
export function withHiddenValues(spec: ServiceSpec, stored: ServiceSpec | undefined): ServiceSpec {
  if (stored === undefined) return spec;
  const names = new Set(containerOf(stored).env);
  const env = containerOf(spec).env.map((entry) => {
    const [name = ''] = entry.split('=', 1);
    return names.has(name) ? name : entry;
  });
  return withContainer(redacted(ServiceSpec, spec), { env });
}
