/** The labels that assign objects to a stack. A stack is created from a Compose or cluster file, or by `docker stack deploy`. */
import { STACK_LABEL } from '../model/stack-names.ts';
import type { Mount } from '../wire/gen/types.ts';
import { LABELS } from '../model/labels/table.ts';

/** The label that says which cluster file an object comes from. */
export const CLUSTER_LABEL = LABELS.cluster.key;
export const DOCKER_LABEL = STACK_LABEL;
/** The image as the file names it, on services of a stack. */
export const IMAGE_LABEL = LABELS.stackImage.key;

type Owned = {
  readonly spec: {
    readonly annotations: { readonly labels: Readonly<Record<string, string>> };
  };
};

/** The name of the object's stack. Undefined if it was created outside a stack. */
export function stackOf({ spec }: Owned): string | undefined {
  const { labels } = spec.annotations;
  return labels[CLUSTER_LABEL] ?? labels[DOCKER_LABEL];
}

/** The stack whose Compose file declares this mount's volume. Undefined for an external volume. */
export const declaringStackOf = ({ volumeOptions }: Mount): string | undefined =>
  volumeOptions?.labels[DOCKER_LABEL];

/** The spec without the stack labels. */
export function withoutOwner<S extends Owned['spec']>(spec: S): S {
  const { [CLUSTER_LABEL]: _, [DOCKER_LABEL]: __, ...labels } = spec.annotations.labels;
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

export const ofStack = <T extends Owned>(name: string, objects: readonly T[]): readonly T[] =>
  objects.filter((object) => stackOf(object) === name);

/** The prefix of the names of the secrets that hold a stack's sent files. */
export const secretPrefixOf = (stack: string): string => `${stack.slice(0, 18)}_file-`;
