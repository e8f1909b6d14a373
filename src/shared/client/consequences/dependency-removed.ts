/** A removed service that others depend on (CHG41). */
import { dependsOn } from '../../model/depends-on.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { type Finding, warning } from './facts.ts';

export function* dependencyRemoved(
  removed: Service,
  remaining: readonly Service[],
): Iterable<Finding> {
  const { name } = removed.spec.annotations;
  for (const { spec } of remaining.filter((each) => dependsOn(each, removed))) {
    const dependent = spec.annotations.name;
    const text =
      `service ${dependent} depends on ${name}. Its tasks keep running, but none starts again after a crash, move or failover ` +
      `until you deploy ${name} again, or deploy ${dependent} without that dependency`;
    yield { ...warning('dependency-removed', dependent, '', text), dangerous: false };
  }
}
