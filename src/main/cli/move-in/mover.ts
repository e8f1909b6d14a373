/** Finds out, before any change, whether this command can take the place of a Compose project (MOVE5, MOVE10). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { nameOf } from '../../../shared/client/deploy/draft.ts';
import type { OldProject } from '../../../shared/client/deploy/move-in/project.ts';
import type { DesiredStack, Plan } from '../../../shared/client/deploy/steps.ts';
import { createdSpecs } from '../../../shared/client/deploy/warnings/warnings.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { staleReaders, withMoveIn } from './describe.ts';
import { hostAt, type Manifests } from './host.ts';
import { obstaclesOf } from './obstacles.ts';
import { type Shell, shellBeside } from './shell.ts';
import { surveyHost } from './survey.ts';

/** A shell on the project's host, or a message about its lack. The plan of the mounts fills `manifests`. */
type Access = {
  readonly shell?: Shell;
  readonly manifests?: Manifests;
  readonly warnings?: readonly string[];
};

export type Predecessor = Access & { readonly containers: OldProject };

/** Has neither if the deploy creates no service. */
export async function accessFor(
  cluster: Cluster,
  socket: string,
  { services }: DesiredStack,
  containers: OldProject,
): Promise<Access> {
  const stored = new Set((await cluster.control.ListServices({})).services.map(nameOf));
  const added = new Set(services.map((spec) => nameOf({ spec }))).difference(stored);
  const first = containers.find(({ service }) => added.has(service)) ?? containers[0];
  if (added.size === 0 || first === undefined) return {};
  const shell = await shellBeside(cluster, socket, first);
  if (typeof shell !== 'string') return { shell, manifests: new Map() };
  const needs = `must run as root on node ${first.hostname}, or with a full SSH login there`;
  return { warnings: [`to replace the Compose project, "skein deploy" ${needs}; ${shell}`] };
}

/**
 * Without a shell, which a dry run allows, the plan has no sizes or variables.
 *
 * @throws ClientError with everything that would make the move fail
 */
export async function examineMove({ shell, manifests }: Access, stack: string, plan: Plan) {
  const { moveIn } = plan;
  if (moveIn === undefined || shell === undefined) return { changes: withMoveIn(plan) };
  const survey = await surveyHost(shell, moveIn);
  const obstacles = [...obstaclesOf(moveIn, survey, createdSpecs(plan))];
  if (obstacles.length > 0) throw new ClientError('refused', obstacles);
  const move = { moveIn, host: hostAt(shell, stack, survey.root, manifests) };
  const dangers = [...(plan.dangers ?? []), ...staleReaders(moveIn, survey.mounts)];
  return { changes: withMoveIn(plan, survey), dangers, move };
}
