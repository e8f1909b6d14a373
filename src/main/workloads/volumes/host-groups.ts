/** The members of a group (DATA4), and those that need one host even without data (HOST1). */
import { groupKeyOf, groupNameOf, needsOneHost } from '../../../shared/model/data/data-groups.ts';
import { concurrencyOf } from '../../../shared/model/data/data-sharing.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { View } from '../../cluster/store/view.ts';

/** The service that names the group may be older than the group, and lack the label. */
export function groupMembersOf(view: View, service: Service): readonly Service[] {
  const first = view.services.byName(groupNameOf(service.spec) ?? '') ?? service;
  const key = groupKeyOf(stackOf(service), service.spec);
  const members = new Set([first, ...view.services.find('group', key)]);
  return [...members].filter((member) => stackOf(member) === stackOf(service));
}

/** The members that have replicas, by name. None unless the service needs one host. */
export const hostGroupOf = (view: View, service: Service): readonly Service[] =>
  needsOneHost(service.spec)
    ? groupMembersOf(view, service)
        .filter(({ spec }) => concurrencyOf(spec) > 0 && concurrencyOf(spec) < Infinity)
        .toSorted((a, b) => (a.spec.annotations.name < b.spec.annotations.name ? -1 : 1))
    : [];
