/** Where `cpu_shares` has no effect (MNG95). */
import { featureRefusal } from '../../../model/features.ts';
import { workerConstraint } from '../../../model/labels/label.ts';
import { LABELS } from '../../../model/labels/table.ts';
import { constraintTest } from '../../../model/placement/constraints.ts';
import {
  CPU_SHARES_LABEL,
  hasAdminCpuShares,
  hasCpuShares,
} from '../../../model/tasks/cpu-shares.ts';
import { containerLabelsOf } from '../../../model/tasks/host-access.ts';
import { withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { listText } from '../../consequences/emptied.ts';
import type { Draft } from '../draft.ts';

function refusalOf(spec: ServiceSpec, { current }: Draft): string | undefined {
  const { feature, deployer } = LABELS.cpuShares;
  return current.isRestricted === true && hasAdminCpuShares(spec)
    ? `a value above ${deployer.max} applies when an admin deploys the service`
    : featureRefusal([{ feature, of: 'managers' }], current.managers);
}

/** Leaves out shares that the managers would refuse, because the file has always deployed. */
export function withSupportedCpuShares(
  spec: ServiceSpec,
  stored: ServiceSpec | undefined,
  draft: Draft,
): ServiceSpec {
  if (!hasCpuShares(spec) || refusalOf(spec, draft) === undefined) return spec;
  if (stored !== undefined && hasCpuShares(stored)) return spec;
  const { [CPU_SHARES_LABEL]: _, ...labels } = containerLabelsOf(spec.task);
  return withContainer(spec, { labels });
}

/** @param planned the cluster's services as the deploy leaves them */
export function cpuSharesWarnings(
  draft: Draft,
  planned: readonly { readonly spec: ServiceSpec }[],
): readonly string[] {
  return draft.desired.services.filter(hasCpuShares).flatMap((desired) => {
    const { name } = desired.annotations;
    const spec = planned.find((each) => each.spec.annotations.name === name)?.spec;
    if (spec === undefined) return [];
    if (!hasCpuShares(spec)) {
      const why = refusalOf(desired, draft);
      return why === undefined ? [] : `service ${name} runs without its cpu_shares; ${why}`;
    }
    const ignoring = draft.current.nodes
      .filter(constraintTest(spec.task.placement?.constraints ?? []))
      .flatMap(({ description }) =>
        description === undefined || description.engine?.labels[LABELS.cpuShares.worker] === 'true'
          ? []
          : description.hostname,
      );
    if (ignoring.length === 0) return [];
    return (
      `the cpu_shares of service ${name} has no effect on ${listText(ignoring.toSorted())}; it needs a current Skein worker whose Docker has the cgroup CPU controller. ` +
      `To use only those, add the constraint ${workerConstraint(LABELS.cpuShares)}`
    );
  });
}
