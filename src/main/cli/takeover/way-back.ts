/** The way back: engines manage again, and of Skein's managers only the one that is asked is left. */
import { constraintTest } from '../../../shared/model/placement/constraints.ts';
import {
  asFormerManager,
  formerManagers,
  isFormerManager,
  withEngineManagers,
  withFormerManagers,
} from '../../../shared/model/nodes/engine-managers.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import {
  localManagerOf,
  withHandingBack,
  withLocalManager,
} from '../../../shared/model/nodes/local-manager.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { CommandError } from '../command-error.ts';
import { findNode, theCluster } from '../../../shared/client/lookup.ts';
import { removeCompanions } from './companions.ts';
import { isRunningReplica } from './core/stopped-tasks.ts';
import { type Journey, nameOf } from './journey.ts';
import { lostFeatureNotes } from './notes.ts';
import { announceHandback, planHandback, restartPending } from './socket-handover.ts';
import { someOf, workloadOf } from './tasks.ts';

export type HandedBack = {
  /** The names of Skein's other managers, which are now workers of the swarm. */
  readonly others: readonly string[];
  /** The errors of the services that did not converge after their restart. */
  readonly restartErrors: readonly string[];
};

/**
 * Makes managers of the engines named, or of those that managed before Skein did; what is done already is
 * passed over. Then all other managers of Skein's become workers.
 *
 * @throws CommandError when it is not known which engines are meant, or tasks would stop without `force`
 */
export async function handBack(
  journey: Journey,
  named: readonly string[],
  force: boolean,
): Promise<HandedBack> {
  // An engine asks to be let in where it once joined, which is at one that is older, and fails without it.
  const engines = (await successors(journey, named)).toSorted(
    (a, b) => millisOf(a.meta.createdAt) - millisOf(b.meta.createdAt),
  );
  const nodes = await journey.nodes();
  const former = nodes.filter(({ spec }) => isFormerManager(spec));
  const leftOut = nodes
    .filter(({ spec }) => isFormerManager(spec) || localManagerOf(spec) !== undefined)
    .filter(({ id, role }) => role !== NodeRole.MANAGER && engines.every((each) => each.id !== id));
  if (!force) await refuseEvictions(journey, leftOut);
  await announceHandback(journey, force);
  await removeCompanions(journey);
  const { control, alerts } = journey.cluster;
  const listed = await unless(Code.UNIMPLEMENTED, alerts.ListAlerts({}));
  for (const line of await lostFeatureNotes(control, listed?.alerts)) journey.report(line);
  await journey.changeSpec((spec) => withEngineManagers(spec, true));
  for (const engine of engines) {
    await journey.give(engine, NodeRole.MANAGER);
    journey.report(`${nameOf(engine)} is a manager again and has caught up with the raft log`);
  }
  for (const { id } of former) await journey.markFormerManager(id, false);
  await planHandback(journey);
  const restartErrors = await restartPending(journey);
  const self = await journey.ownNodeId();
  const others = (await journey.managers('skein')).filter(({ id }) => id !== self);
  for (const other of others) {
    await journey.give(other, NodeRole.WORKER);
    journey.report(`${nameOf(other)} is no longer a manager`);
  }
  await journey.changeSpec((spec) =>
    withHandingBack(withFormerManagers(withEngineManagers(spec, false), []), false),
  );
  return { others: others.map(nameOf), restartErrors };
}

/** @throws CommandError when running tasks need one of these nodes to count as a manager */
async function refuseEvictions(journey: Journey, leftOut: readonly Node[]): Promise<void> {
  if (leftOut.length === 0) return;
  const { services, tasks } = await workloadOf(journey.cluster.control);
  const evicted = leftOut.flatMap((node) => {
    const worker = {
      ...node,
      spec: withLocalManager(asFormerManager(node.spec, false), undefined),
    };
    const here = new Set(
      tasks
        .filter((task) => task.nodeId === node.id && isRunningReplica(task))
        .map(({ serviceId }) => serviceId),
    );
    return services
      .filter(({ id, spec }) => {
        const fits = constraintTest(spec.task.placement?.constraints ?? []);
        return here.has(id) && fits(node) && !fits(worker);
      })
      .map(({ spec }) => `${spec.annotations.name} on ${nameOf(node)}`);
  });
  if (evicted.length === 0) return;
  throw new CommandError(
    `cannot hand the swarm back: Docker would stop tasks that are constrained to managers: ${someOf(evicted)}; ` +
      'add their nodes with --node, or use --force',
  );
}

async function successors(journey: Journey, named: readonly string[]): Promise<readonly Node[]> {
  const { control } = journey.cluster;
  if (named.length > 0) {
    const nodes = await Promise.all(named.map((reference) => findNode(control, reference)));
    const ours = nodes.filter((node) => !isEngineNode(node)).map(nameOf);
    if (ours.length === 0) return nodes;
    throw new CommandError(
      `cannot hand the swarm back: --node must name Docker Engine nodes, not ${ours.join(', ')}`,
    );
  }
  const ids = new Set(formerManagers((await theCluster(control)).spec));
  const engines = (await journey.nodes()).filter((node) => ids.has(node.id) && isEngineNode(node));
  if (engines.length > 0) return engines;
  throw new CommandError(
    'cannot hand the swarm back: no former Docker Engine manager is known; choose the new ' +
      'managers with --node NODE',
  );
}
