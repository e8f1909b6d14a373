/** The members of a group (DATA4), and those that need one host even without data (HOST1). */
import { WeakCache } from '../../../shared/kit/weak-cache.ts';
import { groupNameOf, needsOneHost } from '../../../shared/model/data/data-groups.ts';
import { concurrencyOf } from '../../../shared/model/data/data-sharing.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { View } from '../../cluster/store/view.ts';

/** By edition of the table of services. */
const groups = new WeakCache<object, ReadonlyMap<string | undefined, readonly Service[]>>();

/** The service that names the group may be older than the group, and lack the label. */
export function groupMembersOf(view: View, service: Service): readonly Service[] {
  let byName = groups.get(view.services.edition);
  if (byName === undefined) {
    byName = Map.groupBy(view.services.all(), ({ spec }) => groupNameOf(spec));
    groups.set(view.services.edition, byName);
  }
  const name = groupNameOf(service.spec) ?? '';
  const members = new Set([view.services.byName(name) ?? service, ...(byName.get(name) ?? [])]);
  return [...members].filter((member) => stackOf(member) === stackOf(service));
}

/** The members that have replicas, by name. None unless the service needs one host. */
export const hostGroupOf = (view: View, service: Service): readonly Service[] =>
  needsOneHost(service.spec)
    ? groupMembersOf(view, service)
        .filter(({ spec }) => concurrencyOf(spec) > 0 && concurrencyOf(spec) < Infinity)
        .toSorted((a, b) => (a.spec.annotations.name < b.spec.annotations.name ? -1 : 1))
    : [];
