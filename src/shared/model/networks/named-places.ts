/** Under which names, and at which addresses, a task is found in the networks of the cluster. */
import type { Gate, NamedAttachment } from './named-tasks.ts';
import { TemplateError } from '../../template/error.ts';
import type { NetworkAttachment, Node, Task } from '../../wire/gen/objects.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';
import { type NamedTask, taskName } from '../names.ts';
import { serviceKey, STACK_LABEL } from '../stack-names.ts';
import { expandTemplate, templateContext } from '../tasks/templates.ts';
import { LABELS } from '../labels/table.ts';

/** `tasks.NAME` always resolves to task addresses, never to a virtual IP. */
export const TASKS_PREFIX = 'tasks.';

/**
 * Every name also resolves under this domain. It is the first search domain of containers with an `ndots`
 * option, for which Docker Engine forwards no name without a dot.
 */
export const SEARCH_DOMAIN = 'skein.internal';

/** A container label: Compose's `domainname`. */
export const DOMAIN_NAME_LABEL = LABELS.domainName.key;
/** A container label: the TCP ports that the engine lists as exposed, separated by commas. */
export const EXPOSE_LABEL = LABELS.expose.key;

const MAX_NAME_LENGTH = 253;
const SHORT_ID_LENGTH = 12;

/** Marks networks that are an engine's own. */
const PREDEFINED_LABEL = 'com.docker.swarm.predefined';

export function isPredefined({ network }: NetworkAttachment): boolean {
  return network?.spec.annotations.labels[PREDEFINED_LABEL] === 'true';
}

/** The service's name and its aliases on this network, each also with the prefix `tasks.`. */
export function namesIn(
  { serviceAnnotations: { name } }: Pick<Task, 'serviceAnnotations'>,
  { aliases }: NetworkAttachment,
): readonly string[] {
  const names = [...new Set([...aliases, name])].filter((one) => one !== '');
  return names.flatMap((one) => [one, TASKS_PREFIX + one]);
}

function withoutPrefixLength(cidr: string): string {
  const slash = cidr.indexOf('/');
  return slash < 0 ? cidr : cidr.slice(0, slash);
}

/** The allocator gives a task an address in every subnet, but its container gets IPv6 only if the network enables it. */
export const addressesIn = ({ network, addresses }: NetworkAttachment): readonly string[] =>
  addresses
    .map(withoutPrefixLength)
    .filter((address) => network?.spec.ipv6Enabled === true || !address.includes(':'));

/** What identifies a task's container. A field is empty if it is not set or not known yet. */
export type ContainerIdentity = { readonly hostname: string; readonly containerId: string };

export const reportedContainerId = ({ status: { runtimeStatus } }: Task): string =>
  runtimeStatus?.case === 'container' ? runtimeStatus.value.containerId : '';

export const shortContainerId = (containerId: string): string =>
  containerId.slice(0, SHORT_ID_LENGTH);

/** The hostname that all tasks with this spec have; undefined if it is a template. */
export function commonHostname({ runtime }: Task['spec']): string | undefined {
  const hostname = runtime?.case === 'container' ? runtime.value.hostname : '';
  return hostname.includes('{{') ? undefined : hostname;
}

/** The identity of a task's container as a manager knows it. */
export function reportedIdentity(task: Task, node: Node | undefined): ContainerIdentity {
  const containerId = reportedContainerId(task);
  const common = commonHostname(task.spec);
  if (common !== undefined) return { hostname: common, containerId };
  const { runtime } = task.spec;
  const template = runtime?.case === 'container' ? runtime.value.hostname : '';
  const { hostname = '', platform } = node?.description ?? {};
  try {
    const context = templateContext(task, { hostname, platform });
    return { hostname: expandTemplate(template, context), containerId };
  } catch (error) {
    // The worker rejects the task with the same error.
    if (error instanceof TemplateError) return { hostname: '', containerId };
    throw error;
  }
}

type ServiceTask = Pick<Task, 'serviceId' | 'serviceAnnotations' | 'spec' | 'networks'>;

/** What Compose would call the task's container, without the slot: `shop-db-`. Empty for other services. */
export function composePrefix({ serviceAnnotations, spec }: ServiceTask): string {
  const stack = serviceAnnotations.labels[STACK_LABEL];
  if (stack === undefined || !hasComposeDefaults(serviceAnnotations)) return '';
  return `${stack}-${serviceKey(serviceAnnotations, spec.networks)}-`;
}

/** The names of one task alone. For Compose's name, a task without a slot counts as the first. */
export function taskNamesOf(
  task: NamedTask,
  { hostname, containerId }: ContainerIdentity,
  prefix: string,
): readonly string[] {
  const composeName = prefix === '' ? '' : prefix + String(Math.max(task.slot, 1));
  const others = [hostname, shortContainerId(containerId), composeName].filter(
    (name, at, all) => name !== '' && name.length <= MAX_NAME_LENGTH && all.indexOf(name) === at,
  );
  return [taskName(task), ...others];
}

/** The attachments on which a task has names. */
export function usableAttachments({ networks }: ServiceTask): readonly NetworkAttachment[] {
  const usable = networks.filter(({ network }) => network?.spec.ingress === false);
  // The engine's own networks cannot be combined with others.
  return usable.some(isPredefined) ? [] : usable;
}

/** The part of a place that the tasks of a service version have in common. */
export function commonPlace(
  task: ServiceTask,
  attachment: NetworkAttachment,
): Omit<NamedAttachment, 'addresses' | 'taskNames'> {
  const { runtime } = task.spec;
  const ownServers = runtime?.case === 'container' ? runtime.value.dnsConfig?.nameservers : [];
  return {
    networkId: attachment.network?.id ?? '',
    names: namesIn(task, attachment),
    serviceId: task.serviceId,
    networkName: attachment.network?.spec.annotations.name ?? '',
    isInternal: isInternal(attachment),
    usesHostDns: (ownServers ?? []).length === 0 && !usableAttachments(task).every(isInternal),
  };
}

export function namedAttachments(task: Task, identity: ContainerIdentity): NamedAttachment[] {
  const taskNames = taskNamesOf(task, identity, composePrefix(task));
  return usableAttachments(task).map((attachment) => ({
    ...commonPlace(task, attachment),
    addresses: addressesIn(attachment),
    taskNames,
  }));
}

export const isInternal = ({ network }: NetworkAttachment): boolean =>
  network?.spec.internal === true;

/** The IPv4 gateway of each of the task's networks. */
export const gatesOf = ({ networks }: Task): Gate[] =>
  networks.flatMap(({ network }) => {
    const config = network?.ipam?.configs.find(({ gateway }) => gateway.includes('.'));
    if (network?.spec.ingress !== false || config === undefined) return [];
    const [gateway = ''] = config.gateway.split('/');
    return { networkId: network.id, gateway, subnet: config.subnet };
  });
