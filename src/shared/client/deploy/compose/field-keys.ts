/**
 * What a deploy does where a key of `model/labels/field-keys.ts` cannot apply (MNG95). Such a key protects nothing, and
 * its file deployed before Skein knew it, so the deploy goes ahead with a warning.
 */
import { featureRefusal } from '../../../model/features.ts';
import { type FieldKey, fieldsOf, needsAdmin } from '../../../model/labels/field-keys.ts';
import { workerConstraint } from '../../../model/labels/label.ts';
import { constraintTest } from '../../../model/placement/constraints.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { listText } from '../../consequences/emptied.ts';
import type { Draft } from '../draft.ts';

const has = (spec: ServiceSpec | undefined, { key }: FieldKey): boolean =>
  spec !== undefined && key in containerOf(spec).labels;

const refusalOf = (row: FieldKey, text: string, { current }: Draft): string | undefined =>
  current.isRestricted === true && needsAdmin(row, text)
    ? `the value ${text} applies when an admin deploys the service`
    : featureRefusal([{ feature: row.feature, of: 'managers' }], current.managers);

/** Leaves out the new keys that the managers would refuse. */
export const withSupportedFields = (
  desired: ServiceSpec,
  stored: ServiceSpec | undefined,
  draft: Draft,
): ServiceSpec =>
  fieldsOf(desired.task).reduce((spec, [row, text]) => {
    if (has(stored, row) || refusalOf(row, text, draft) === undefined) return spec;
    const { [row.key]: _, ...labels } = containerOf(spec).labels;
    return withContainer(spec, { labels });
  }, desired);

/** @param planned the cluster's services as the deploy leaves them */
export function* fieldWarnings(
  draft: Draft,
  planned: readonly { readonly spec: ServiceSpec }[],
): Iterable<string> {
  for (const { annotations, task } of draft.desired.services) {
    const { name } = annotations;
    for (const [row, text] of fieldsOf(task)) {
      const spec = planned.find((each) => each.spec.annotations.name === name)?.spec;
      if (spec === undefined) continue;
      const refusal = has(spec, row) ? undefined : refusalOf(row, text, draft);
      const ignoring = draft.current.nodes
        .filter(constraintTest(spec.task.placement?.constraints ?? []))
        .flatMap(({ description }) => description ?? [])
        .filter(({ engine }) => engine?.labels[row.worker] !== 'true')
        .map(({ hostname }) => hostname);
      if (refusal !== undefined) yield `service ${name} runs without its ${row.name}; ${refusal}`;
      else if (ignoring.length > 0)
        yield (
          `the ${row.name} of service ${name} has no effect on ${listText(ignoring.toSorted())}; it needs a current Skein worker whose Docker supports it. ` +
          `To use only those, add the constraint ${workerConstraint(row)}`
        );
    }
  }
}
