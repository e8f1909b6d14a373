/** The warning for removing a secret, config or network that only a previous spec refers to. */
import {
  type ReferenceKind,
  refersTo,
  specReferences,
} from '../../../shared/model/services/spec-references.ts';
import type { Control } from '../../../shared/client/cluster.ts';

type Removed = {
  readonly id: string;
  readonly spec: { readonly annotations: { readonly name: string } };
};

/** One line for each service that cannot be rolled back without the object; empty if there is none. */
export async function rollbackWarning(
  control: Control,
  kind: ReferenceKind,
  { id, spec: { annotations } }: Removed,
): Promise<string> {
  const { services } = await control.ListServices({});
  return services
    .filter(({ previousSpec }) =>
      specReferences(previousSpec).some((each) =>
        refersTo(each, { kind, id, name: annotations.name }),
      ),
    )
    .map(
      ({ spec }) =>
        `Warning: service ${spec.annotations.name} can no longer be rolled back: its previous ` +
        `spec uses ${kind} ${annotations.name}\n`,
    )
    .join('');
}
