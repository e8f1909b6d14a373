/** The project of Docker Compose that has a stack's name, and so is its previous version. */
import { scopedName } from '../../../model/stack-names.ts';
import type { ComposeDetails, ForeignMount } from '../../../wire/gen/volumes.ts';
import type { Cluster } from '../../cluster.ts';
import { ifOffered } from '../../consequences/check.ts';

export type OldContainer = ComposeDetails & {
  readonly name: string;
  /** The name that its service has in the stack. */
  readonly service: string;
  readonly isRunning: boolean;
  readonly mounts: readonly ForeignMount[];
  readonly nodeId: string;
  readonly hostname: string;
};

export type OldProject = {
  /** Running ones first, and without those of `docker compose run`. */
  readonly containers: readonly OldContainer[];
  /** The stack's volumes into which a deploy has copied the project's data, or begun to. */
  readonly copies: readonly string[];
};

/** Empty under an older leader, and for a token that may not deploy. */
export async function readOldProject(
  { consequences }: Pick<Cluster, 'consequences'>,
  stack: string,
): Promise<OldProject> {
  const { containers = [], copies = [] } =
    (await ifOffered(consequences.GetComposeProject({ stack }))) ?? {};
  return {
    containers: containers.flatMap(({ nodeId, hostname, container }) => {
      if (container?.compose === undefined || container.compose.isOneOff) return [];
      const { compose, name, isRunning, mounts } = container;
      const service = scopedName(stack, container.service);
      return { ...compose, name, service, isRunning, mounts, nodeId, hostname };
    }),
    copies,
  };
}
