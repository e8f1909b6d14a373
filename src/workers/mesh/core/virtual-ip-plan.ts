/** Which tasks each virtual IP of one network leads to (SPEC.md, rules VIP1 to VIP3). Pure. */
import { isAttachment } from '../../../shared/model/virtual-ip-table.ts';
import type { NeighbourTask, VirtualIp } from '../../../shared/wire/gen/routes.ts';

/** A task on the network. */
export type Member = {
  readonly taskId: string;
  /** Empty if only its names are known. */
  readonly serviceId: string;
  readonly names: readonly string[];
  readonly address: string;
  readonly isHealthy: boolean;
  /** It is used while its service has no healthy task (VIP15). */
  readonly isStarting?: boolean;
  /** Its node or Docker Engine is down, or its tunnel is silent: it is used only if the service has no other healthy task. */
  readonly isLastResort?: boolean;
  /** The leader no longer waits for it to stop. */
  readonly isAbandoned?: boolean;
  /** Its tunnel is silent. */
  readonly isSilent?: boolean;
};

export type PlanInput = {
  readonly services: readonly VirtualIp[];
  /** Tasks and attachments of this host, as the leader sent them. */
  readonly local: readonly NeighbourTask[];
  /** The same for each other host. */
  readonly remote: readonly (readonly NeighbourTask[])[];
  /** The entries of `remote` whose tunnels are silent. */
  readonly silent: ReadonlySet<readonly NeighbourTask[]>;
  /** Tasks of other nodes on this host. They count only if `local` lacks them, as under an older leader. */
  readonly neighbours: readonly Member[];
  /** Tasks of this node, which knows their health before the leader does. */
  readonly own: readonly Member[];
  /** Tasks of this node that are stopping or have stopped. */
  readonly stopped: ReadonlySet<string>;
  /** False under a leader of an older version. */
  readonly isCurrent: boolean;
};

export type PlannedTask = {
  readonly taskId: string;
  /** Undefined with `endpoint_mode: dnsrr`. */
  readonly virtualIp: string | undefined;
  readonly isHealthy: boolean;
  readonly isSilent: boolean;
  readonly isAbandoned: boolean;
  /** Whether its service has a healthy task that is not a last resort. */
  readonly isServiceUp: boolean;
};

export type VirtualIpPlan = {
  /** The source address of balanced connections. */
  readonly source: string;
  /** This host's addresses on the network, `source` among them. */
  readonly attachments: readonly string[];
  /** By virtual IP: the addresses of its healthy tasks. */
  readonly backends: ReadonlyMap<string, readonly string[]>;
  /** By virtual IP, for those without backends: the addresses of its starting tasks, if it has any. */
  readonly starting: ReadonlyMap<string, readonly string[]>;
  /** The healthy tasks of this host, by ID. */
  readonly localTasks: ReadonlySet<string>;
  /** Addresses of tasks and of other hosts. */
  readonly taken: ReadonlySet<string>;
  /** Addresses of tasks that are expected to answer a SYN, which includes those that are draining. */
  readonly answering: ReadonlySet<string>;
  /** By address. */
  readonly tasks: ReadonlyMap<string, PlannedTask>;
};

/** Addresses are written into nft and ip commands, so nothing else may pass. */
export const isIpv4 = (text: string): boolean => /^(?:\d{1,3}\.){3}\d{1,3}$/.test(text);

function memberOf({
  id,
  healthy,
  lastResort,
  abandoned,
  starting,
  places: [place],
}: NeighbourTask): Member {
  const address = place?.addresses.find(isIpv4) ?? '';
  const { serviceId = '', names = [] } = place ?? {};
  return {
    taskId: id,
    serviceId,
    names,
    address,
    isHealthy: healthy,
    isStarting: starting,
    isLastResort: lastResort,
    isAbandoned: abandoned,
  };
}

type Host = { readonly members: readonly Member[]; readonly attachments: readonly string[] };

/** A message replaces the tasks of one host, so the others need not be read again. */
const hosts = new WeakMap<readonly NeighbourTask[], Host>();

export const hostOf = (tasks: readonly NeighbourTask[]): Host =>
  hosts.getOrInsertComputed(tasks, () => ({
    members: tasks.filter((task) => !isAttachment(task)).map(memberOf),
    attachments: tasks.filter(isAttachment).flatMap((task) => memberOf(task).address || []),
  }));

function localMembers({ local, neighbours, own, stopped }: PlanInput): readonly Member[] {
  const all = [...neighbours, ...hostOf(local).members, ...own];
  const members = new Map<string, Member>();
  for (const one of all) members.set(one.taskId, { ...members.get(one.taskId), ...one });
  return [...members.values()].map((member) =>
    stopped.has(member.taskId) || member.isAbandoned === true
      ? { ...member, isHealthy: false, isStarting: false }
      : member,
  );
}

/** Undefined while this host has no address on the network. */
export function planVirtualIps(input: PlanInput): VirtualIpPlan | undefined {
  const { attachments } = hostOf(input.local);
  const [source] = attachments;
  if (source === undefined) return undefined;
  const local = localMembers(input);
  const remote = input.remote.map((tasks) => ({
    ...hostOf(tasks),
    isSilent: input.silent.has(tasks),
  }));
  const taken = new Set(remote.flatMap((host) => host.attachments));
  const members = [...local];
  for (const host of remote) {
    // A host that joined under an older leader has no route back to this one.
    const canReply = input.isCurrent || host.attachments.length > 0;
    for (const member of host.members) {
      if (canReply)
        members.push(host.isSilent ? { ...member, isLastResort: true, isSilent: true } : member);
      else members.push({ ...member, isHealthy: false, isStarting: false });
    }
  }
  const answering = new Set<string>();
  for (const { address, isLastResort = false } of members) {
    taken.add(address);
    if (!isLastResort) answering.add(address);
  }
  // An outdated table can list a virtual IP that now belongs to a task.
  const services = input.services.filter(({ address }) => isIpv4(address) && !taken.has(address));
  const localTasks = new Set(local.filter((one) => one.isHealthy).map(({ taskId }) => taskId));
  const virtualIpOf = virtualIpFinder(services);
  const backends = backendsOf(services, members, virtualIpOf);
  // Connections that wait for a last resort move when it is replaced.
  for (const addresses of backends.values()) for (const one of addresses) answering.add(one);
  const tasks = tasksOf(members, virtualIpOf);
  const starting = new Map<string, string[]>();
  for (const member of members.filter((one) => one.isStarting && !one.isLastResort)) {
    const virtualIp = virtualIpOf(member) ?? '';
    if (member.address !== '' && backends.get(virtualIp)?.length === 0)
      starting.getOrInsert(virtualIp, []).push(member.address);
  }
  return { source, attachments, localTasks, taken, answering, tasks, backends, starting };
}

type VirtualIpOf = (member: Member) => string | undefined;

function virtualIpFinder(services: readonly VirtualIp[]): VirtualIpOf {
  const byId = new Map(services.map(({ serviceId, address }) => [serviceId, address]));
  const byName = new Map(services.map(({ name, address }) => [`tasks.${name}`, address]));
  return ({ serviceId, names }) =>
    serviceId === ''
      ? names.map((name) => byName.get(name)).find((found) => found !== undefined)
      : byId.get(serviceId);
}

function tasksOf(members: readonly Member[], virtualIpOf: VirtualIpOf): VirtualIpPlan['tasks'] {
  const serviceOf = (member: Member): string =>
    virtualIpOf(member) ?? (member.serviceId || member.taskId);
  const up = new Set(members.filter((one) => one.isHealthy && !one.isLastResort).map(serviceOf));
  return new Map(
    members.map((member) => {
      const { taskId, address, isHealthy, isSilent = false, isAbandoned = false } = member;
      const virtualIp = virtualIpOf(member);
      const isServiceUp = up.has(serviceOf(member));
      return [address, { taskId, virtualIp, isHealthy, isSilent, isAbandoned, isServiceUp }];
    }),
  );
}

function backendsOf(
  services: readonly VirtualIp[],
  members: readonly Member[],
  virtualIpOf: VirtualIpOf,
): VirtualIpPlan['backends'] {
  const backends = new Map(services.map(({ address }): [string, string[]] => [address, []]));
  const spare = new Map<string, string[]>();
  for (const member of members) {
    const { address, isHealthy, isLastResort = false } = member;
    const virtualIp = virtualIpOf(member);
    if (virtualIp === undefined || address === '' || !isHealthy) continue;
    (isLastResort ? spare.getOrInsert(virtualIp, []) : backends.get(virtualIp))?.push(address);
  }
  for (const [virtualIp, addresses] of spare) {
    if (backends.get(virtualIp)?.length === 0) backends.set(virtualIp, addresses);
  }
  return backends;
}
