/** Where `pull_policy: never` cannot be obeyed, and how a service gets it without a restart (REG15, REG16). */
import { neverPulls, pullPolicyOf, withPullPolicy } from '../../../model/images/pull-policy.ts';
import { LABELS } from '../../../model/labels/table.ts';
import { isEngineNode } from '../../../model/nodes/engines.ts';
import { factOf, FACTS } from '../../../model/nodes/facts.ts';
import { constraintTest } from '../../../model/placement/constraints.ts';
import type { Node, Service } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { listText } from '../../consequences/emptied.ts';
import type { Transition } from '../order.ts';
import type { Jobs } from './jobs.ts';
import type { DesiredStack } from '../steps.ts';

const asMissing = (spec: ServiceSpec): ServiceSpec => ({
  ...spec,
  annotations: withPullPolicy(spec.annotations, 'missing'),
});

/** COMPAT(0.8): Only a worker of that version lacks the label. */
const isOlderWorker = (node: Node): boolean =>
  factOf(node, FACTS.runtime) === 'docker' &&
  node.description?.engine?.labels[LABELS.obeysNeverPull.key] !== 'true';

const nodesFor = (spec: ServiceSpec, nodes: readonly Node[]): readonly Node[] =>
  nodes.filter(constraintTest(spec.task.placement?.constraints ?? []));

/** COMPAT(0.8): A worker of that version takes `never` for no policy, and would replace its local image with the registry's. */
export const withSupportedPullPolicy = (
  desired: DesiredStack,
  nodes: readonly Node[],
): DesiredStack => ({
  ...desired,
  services: desired.services.map((spec) =>
    neverPulls(spec) && nodesFor(spec, nodes).some(isOlderWorker) ? asMissing(spec) : spec,
  ),
});

/**
 * Version 0.8 stored `never` as `missing`. If nothing else differs, the service gets only the label, without the newer
 * defaults that could replace its tasks. Any update would run a job again, so a job gets the label with its next run.
 */
export function withQuietNeverPull(
  stored: Service,
  spec: ServiceSpec,
  jobs: Jobs,
  transitionTo: (spec: ServiceSpec) => Transition,
): Transition {
  if (!neverPulls(spec) || pullPolicyOf(stored.spec.annotations.labels) !== 'missing')
    return transitionTo(spec);
  const kept = transitionTo(asMissing(spec));
  if (kept.role !== 'unchanged') return transitionTo(spec);
  const annotations = withPullPolicy(stored.spec.annotations, 'never');
  const after = { ...stored, spec: { ...stored.spec, annotations } };
  const relabelled = { role: 'updated', before: stored, after } as const;
  return jobs.runs(relabelled) ? kept : relabelled;
}

const hostnames = (nodes: readonly Node[]): string =>
  listText(nodes.flatMap(({ description }) => description?.hostname ?? []).toSorted());

export function* neverPullWarnings(
  { services }: DesiredStack,
  nodes: readonly Node[],
): Iterable<string> {
  for (const spec of services.filter(neverPulls)) {
    const subject = `the "pull_policy: never" of service ${spec.annotations.name}`;
    const eligible = nodesFor(spec, nodes);
    const [engines, older] = [eligible.filter(isEngineNode), eligible.filter(isOlderWorker)];
    if (engines.length > 0)
      yield `${subject} has no effect on Docker Engine nodes (${hostnames(engines)}), which pull the image. To avoid them, add the constraint engine.labels.${LABELS.obeysNeverPull.key}==true`;
    if (older.length > 0)
      yield `${subject} means "missing" until you upgrade ${hostnames(older)} and deploy again`;
  }
}
