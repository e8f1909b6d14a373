/** Compose's defaults for a service's host name and links (MNG20, MNG23). */
import { LABEL_LENGTH_MAX } from '../../../model/checks/name-checks.ts';
import { needsOf, withNeeds } from '../../../model/depends-on.ts';
import { mountsSocket } from '../../../model/tasks/docker-socket.ts';
import { hostSetting } from '../../../model/tasks/host-access.ts';
import { DOMAIN_NAME_LABEL } from '../../../model/networks/named-places.ts';
import { withHash } from '../../../model/stack-names.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';

/** The characters that `.Task.Slot` may need. It is the node's ID for a global task, and for a job's first. */
const SLOT_LENGTH = { number: 7, nodeId: 25 } as const;

/** A container that joins the host's or another container's network has that one's names. */
function hasOwnNetwork(spec: ServiceSpec): boolean {
  const mode = hostSetting(containerOf(spec).labels, 'network');
  return ['', 'none'].includes(mode) && spec.task.networks.every(({ target }) => target !== 'host');
}

/** Programs that use Docker's API take their host name for their container's ID. */
const usesDocker = (spec: ServiceSpec): boolean =>
  mountsSocket(spec.task) || containerOf(spec).env.some((each) => each.startsWith('DOCKER_HOST='));

/** As Compose names the container: `shop-db-1`. */
export function withStableHostname(spec: ServiceSpec): ServiceSpec {
  if (containerOf(spec).hostname !== '' || !hasOwnNetwork(spec) || usesDocker(spec)) return spec;
  const { name } = spec.annotations;
  const room =
    LABEL_LENGTH_MAX - 1 - SLOT_LENGTH[spec.mode?.case === 'replicated' ? 'number' : 'nodeId'];
  const whole = name.toLowerCase().replaceAll('_', '-');
  const start = whole.length <= room ? whole : withHash(whole, name, room);
  return withContainer(spec, { hostname: `${start}-{{.Task.Slot}}` });
}

export function withDomainName(spec: ServiceSpec, { desired }: Draft): ServiceSpec {
  const domainName = desired.composeOnly?.[spec.annotations.name]?.domainName;
  if (domainName === undefined || !hasOwnNetwork(spec)) return spec;
  const labels = { [DOMAIN_NAME_LABEL]: domainName, ...containerOf(spec).labels };
  return withContainer(spec, { labels });
}

/** `links` implies `depends_on`. A limited deploy does not wait for a linked service that it will not create. */
export function withLinkedNeeds(spec: ServiceSpec, { desired }: Draft): ServiceSpec {
  const { annotations } = spec;
  const links = new Set(desired.composeOnly?.[annotations.name]?.links);
  if (links.size === 0) return spec;
  const implied = [...desired.services, ...(desired.selection?.others ?? [])]
    .map((other) => ({ name: other.annotations.name, condition: 'started' as const }))
    .filter(({ name }) => links.has(name) && name !== annotations.name);
  const labels = withNeeds(annotations.labels, [...implied, ...needsOf(annotations.labels)]);
  return { ...spec, annotations: { ...annotations, labels } };
}
