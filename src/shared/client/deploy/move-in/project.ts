/** The project of Docker Compose that has a stack's name, and so is its previous version. */
import { scopedName } from '../../../model/stack-names.ts';
import type { ComposeDetails, ForeignMount } from '../../../wire/gen/volumes.ts';
import type { Cluster } from '../../cluster.ts';
import { ifOffered } from '../../consequences/check.ts';

export type OldContainer = ComposeDetails & {
  readonly name: string;
  readonly project: string;
  /** The name that its service has in the stack. */
  readonly service: string;
  readonly isRunning: boolean;
  readonly mounts: readonly ForeignMount[];
  readonly nodeId: string;
  readonly hostname: string;
};

/** Running ones first, and without those of `docker compose run`. */
export type OldProject = readonly OldContainer[];

/** Empty under an older leader, and for a token that may not deploy. */
export async function readOldProject(
  cluster: { readonly consequences: Pick<Cluster['consequences'], 'GetComposeProject'> },
  stack: string,
): Promise<OldProject> {
  const project = await ifOffered(cluster.consequences.GetComposeProject({ stack }));
  return (project?.containers ?? []).flatMap(({ nodeId, hostname, container }) => {
    if (container?.compose === undefined || container.compose.isOneOff) return [];
    const { compose, name, isRunning, mounts } = container;
    const service = scopedName(stack, container.service);
    return { ...compose, name, project: stack, service, isRunning, mounts, nodeId, hostname };
  });
}
