/** The stacks of a cluster. */
import { scopedName } from '../model/stack-names.ts';
import { ofStack, stackOf } from '../stack/labels.ts';
import type { Service } from '../wire/gen/objects.ts';
import type { Control } from './cluster.ts';
import { ClientError } from './errors.ts';

/** @throws ClientError when there are none */
export async function stackServices(control: Control, name: string): Promise<readonly Service[]> {
  const found = ofStack(name, (await control.ListServices({})).services);
  if (found.length === 0)
    throw new ClientError(
      'not-found',
      `stack ${name} not found; list stacks with "skein stack ls"`,
    );
  return found;
}

/** For a name that was not found: `; did you mean blog_db?` if it is the short name of a stack's service. */
export async function fullNameHint(control: Control, target: string): Promise<string> {
  const names = (await control.ListServices({})).services.flatMap((service) => {
    const { name } = service.spec.annotations;
    if (name === scopedName(stackOf(service) ?? '', target)) return name;
    const full = `${stackOf(service)}_${target}`;
    return `${full}.`.startsWith(`${name}.`) ? full : [];
  });
  return names.length === 0 ? '' : `; did you mean ${names.toSorted().slice(0, 5).join(' or ')}?`;
}
