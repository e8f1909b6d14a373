/** Networks that separate services less, or more, than the files suggest. */
import { stackOf } from '../../../stack/labels.ts';
import type { Network, Service } from '../../../wire/gen/objects.ts';
import { type Draft, nameOf } from '../draft.ts';
import type { Transition } from '../order.ts';
import { listText } from '../../consequences/emptied.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { HOST_BINDING } from '../../../model/networks/default-address.ts';
import { ALL_IPV4, portAddresses } from '../../../model/networks/port-options.ts';

type Attachment = { readonly network: Network; readonly aliases: readonly string[] };
type Holder = { readonly service: Service; readonly alias: string };

/** The order in which a container's networks answer a name. */
const byPrecedence = ({ network: a }: Attachment, { network: b }: Attachment): number =>
  Number(a.spec.internal) - Number(b.spec.internal) || (nameOf(a) < nameOf(b) ? -1 : 1);

/** @param services all of the cluster, as they are after the deploy */
export function networkWarnings(
  draft: Draft,
  networks: readonly Network[],
  services: readonly Service[],
): string[] {
  const byId = new Map(networks.map((network) => [network.id, network]));
  const attachmentsOf = ({ spec }: Service): Attachment[] =>
    spec.task.networks
      .flatMap(({ target, aliases }) => {
        const network = byId.get(target);
        return network === undefined ? [] : { network, aliases };
      })
      .toSorted(byPrecedence);
  const attached = new Map(services.map((service) => [service, attachmentsOf(service)]));
  const published = draft.owned(services).filter((service) => {
    // With Compose's defaults, the plan has closed these ports.
    if (hasComposeDefaults(service.spec.annotations)) return false;
    const own = attached.get(service) ?? [];
    const hasPorts = (service.spec.endpoint?.ports.length ?? 0) > 0;
    return hasPorts && own.length > 0 && own.every(({ network }) => network.spec.internal);
  });
  return [
    ...published.map(
      (service) =>
        `service ${nameOf(service)} is only on internal networks, but still publishes its ports; remove them to keep it private`,
    ),
    ...takenNames(draft, attached),
    ...unboundServices(draft, attached),
  ];
}

/** A network never changes, so an address that its file adds later reaches only this stack's ports (MNG34). */
function* unboundServices(
  draft: Draft,
  attached: ReadonlyMap<Service, readonly Attachment[]>,
): Iterable<string> {
  for (const { annotations, driverConfig } of draft.desired.networks) {
    const address = driverConfig?.options[HOST_BINDING];
    if (!address || address === ALL_IPV4) continue;
    const lacksAddress = ({ network }: Attachment): boolean =>
      nameOf(network) === annotations.name && !network.spec.driverConfig?.options[HOST_BINDING];
    for (const [service, attachments] of attached) {
      if (draft.owns(service) || !attachments.some(lacksAddress)) continue;
      if (!service.spec.endpoint?.ports.some((port) => portAddresses(service, port).includes('')))
        continue;
      yield (
        `network ${annotations.name} was created without host_binding_ipv4, so ${address} does not apply to ` +
        `service ${nameOf(service)}, which is not in this stack; write the address in its ports`
      );
    }
  }
}

/** The aliases that services of several stacks have, by network. */
function contestedAliases(
  attached: ReadonlyMap<Service, readonly Attachment[]>,
): Map<Network, Holder[]> {
  const all = [...attached].flatMap(([service, attachments]) =>
    attachments.flatMap(({ network, aliases }) =>
      aliases.map((alias) => ({ service, network, alias })),
    ),
  );
  const contested = [...Map.groupBy(all, ({ alias }) => alias).values()].filter(
    (holders) => new Set(holders.map(({ service }) => stackOf(service))).size > 1,
  );
  return Map.groupBy(contested.flat(), ({ network }) => network);
}

/** Short names by which a service means one of its own stack, and reaches another stack's. */
function* takenNames(
  draft: Draft,
  attached: ReadonlyMap<Service, readonly Attachment[]>,
): Iterable<string> {
  const contested = contestedAliases(attached);
  const reported = new Set<Service>();
  for (const [client, attachments] of attached) {
    const isMeant = ({ service }: Holder): boolean => stackOf(service) === stackOf(client);
    const visible = attachments.map(({ network }) => contested.get(network) ?? []);
    for (const { service: meant, alias } of visible.flat().filter(isMeant)) {
      if (meant === client || reported.has(meant)) continue;
      const other = visible
        .map((holders) => holders.filter((each) => each.alias === alias))
        .find((holders) => holders.length > 0)
        ?.find((each) => !isMeant(each) && (draft.owns(client) || draft.owns(each.service)));
      if (other === undefined) continue;
      reported.add(meant);
      yield (
        `in service ${nameOf(client)}, the name ${alias} resolves to ${nameOf(other.service)} of another stack; ` +
        `use the name ${nameOf(meant)} there, or take ${nameOf(other.service)} off the shared network`
      );
    }
  }
}

const shareNetwork = (a: Service, b: Service): boolean =>
  a.spec.task.networks.some(({ target }) =>
    b.spec.task.networks.some((other) => other.target === target),
  );

/** Services that move to another network together lose each other until all their tasks are replaced (MNG103). */
export function separatedWarnings(transitions: readonly Transition[]): string[] {
  const updated = transitions.flatMap(({ role, before, after }) =>
    role === 'updated' && before !== undefined && !isJob(after.spec) ? { before, after } : [],
  );
  const names = updated.flatMap((a) => {
    const isSeparated = updated.some(
      (b) =>
        a !== b &&
        shareNetwork(a.before, b.before) &&
        shareNetwork(a.after, b.after) &&
        !(shareNetwork(a.before, b.after) && shareNetwork(a.after, b.before)),
    );
    return isSeparated ? nameOf(a.after) : [];
  });
  if (names.length === 0) return [];
  return [
    `the old and new tasks of ${listText(names)} are on different networks and cannot reach each other, so requests may fail during the update, in either order. ` +
      'To avoid that, first deploy these services on both networks',
  ];
}
