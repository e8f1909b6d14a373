/** Installs and removes the companions of Docker Engine nodes. */
import { COMPANION, installArguments } from '../../model/nodes/companion.ts';
import { isEngineNode } from '../../model/nodes/engines.ts';
import { BRIEF } from '../../rpc/brief.ts';
import { Code, hasCode, unless } from '../../rpc/errors.ts';
import type { Companion } from '../../wire/gen/companions.ts';
import type { Node, Task } from '../../wire/gen/objects.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../wire/gen/types.ts';
import type { Cluster, Control } from '../cluster.ts';
import { listCompanions } from './companions.ts';
import { clusterJob, EQUIP_JOB, EQUIP_LABEL, type Equipment, nodeJob } from './equip-job.ts';
import { ClientError } from '../errors.ts';
import { requireFeature } from '../features.ts';
import { lastLines } from '../logs/last-lines.ts';
import { findLiveNode } from '../lookup.ts';
import { isGone } from '../outage.ts';

const POLL_MS = 300;
const CALL = { timeoutMs: 10_000 } as const;
/** The image is an argument of a task, and so could otherwise be a template. */
const IMAGE = /^\w[\w.:/@-]{0,511}$/;
const SOCKET = /^(?:\/[\w.+-]+)+$/;

/** `all` is every Docker Engine node. */
export type NodeSelection = readonly string[] | 'all';

export type EquipResult = {
  readonly nodeId: string;
  readonly hostname: string;
  /** `unchanged`: nothing could be done, and nothing had to be. */
  readonly result: 'equipped' | 'unequipped' | 'unchanged' | 'failed' | 'timeout';
  /** The version of the connected companion. */
  readonly companion: string | null;
  /** The cause and the fix; empty after a success. */
  readonly message: string;
};

export type EquipWait = {
  /** 0, the default, waits without a limit. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
};

export type EquipOptions = EquipWait &
  Omit<Equipment, 'engineSocket'> & { readonly engineSocket?: string };

type Companions = ReadonlyMap<string, Companion>;

const nameOf = ({ id, description }: Node): string => description?.hostname || id;

const resultOf = (
  node: Node,
  result: EquipResult['result'],
  companions: Companions,
  message = '',
): EquipResult => ({
  nodeId: node.id,
  hostname: nameOf(node),
  result,
  companion: companions.get(node.id)?.version ?? null,
  message,
});

async function selected(control: Control, selection: NodeSelection): Promise<readonly Node[]> {
  if (selection === 'all') return (await control.ListNodes({})).nodes.filter(isEngineNode);
  const nodes = await Promise.all(selection.map((reference) => findLiveNode(control, reference)));
  const other = nodes.find((node) => !isEngineNode(node));
  if (other === undefined) return [...new Map(nodes.map((node) => [node.id, node])).values()];
  const text = `node ${nameOf(other)} is not a Docker Engine; only those have companions`;
  throw new ClientError('refused', text);
}

/** Why a node cannot be equipped. Where a global job has no task, it would succeed without doing anything. */
function obstacleOf(
  node: Node,
  { image, engineSocket: socket }: Equipment,
  companion?: Companion,
): string | undefined {
  if (companion?.removable === false) {
    return 'it has a companion that was started by hand; upgrade or stop that one on its host';
  }
  const os = node.description?.platform?.os ?? 'linux';
  if (os !== 'linux') return `it runs ${os}, and the companion needs Linux`;
  if (node.status.state === NodeStatusState.DOWN) return 'it is down';
  const { availability } = node.spec;
  if (availability === NodeSpecAvailability.ACTIVE) return undefined;
  const line = [
    'docker run --rm -v',
    `${socket}:${socket}`,
    image,
    ...installArguments(image, socket),
  ];
  const state = availability === NodeSpecAvailability.DRAIN ? 'drained' : 'paused';
  return `it is ${state} and gets no tasks; activate it, or run this on its host: ${line.join(' ')}`;
}

/** Calls `judge` until every node has a result. A node without one has a string that says what it waits for. */
async function untilSettled(
  cluster: Cluster,
  nodes: readonly Node[],
  { timeoutMs = 0, signal }: EquipWait,
  judge: (node: Node, companions: Companions) => Promise<EquipResult | string>,
): Promise<EquipResult[]> {
  const { clock } = cluster;
  const endMs = timeoutMs > 0 ? clock.nowMs() + timeoutMs : Infinity;
  const results: EquipResult[] = [];
  const open = new Map(nodes.map((node) => [node, '']));
  let companions: Companions = new Map();
  const round = async (): Promise<void> => {
    companions = await listCompanions(cluster, nodes, CALL);
    for (const node of open.keys()) {
      const verdict = await judge(node, companions);
      if (typeof verdict === 'string') open.set(node, verdict);
      else if (open.delete(node)) results.push(verdict);
    }
  };
  while (open.size > 0) {
    try {
      await round();
    } catch (error) {
      if (!isGone(error) && !hasCode(error, Code.DEADLINE_EXCEEDED)) throw error;
      for (const node of open.keys()) open.set(node, `no manager responds: ${error.message}`);
    }
    if (open.size === 0 || clock.nowMs() >= endMs) break;
    await clock.sleep(POLL_MS, signal).catch((cause: unknown) => {
      throw new ClientError('interrupted', 'the wait was interrupted', { cause });
    });
  }
  const late = [...open].map(([node, why]) => resultOf(node, 'timeout', companions, why));
  return [...results, ...late];
}

async function removeJobs(control: Control, isMeant: (name: string) => boolean): Promise<void> {
  const { services } = await control.ListServices({ filters: { labels: { [EQUIP_LABEL]: '' } } });
  for (const { id, spec } of services) {
    if (!isMeant(spec.annotations.name)) continue;
    await unless(Code.NOT_FOUND, control.RemoveService({ serviceId: id }));
  }
}

async function createJob(control: Control, spec: ServiceSpec): Promise<string> {
  await removeJobs(control, (name) => name === spec.annotations.name);
  return (await control.CreateService({ spec })).service?.id ?? '';
}

async function failureOf(cluster: Cluster, { id, status }: Task): Promise<string> {
  const ran = status.state === TaskState.FAILED;
  const lines = ran ? (await lastLines(cluster, id)).lines : [];
  return [status.err || status.message, ...lines.map((line) => line.trimEnd())].join('\n');
}

/** The task has removed any earlier container, so a companion that is connected after it is the new one. */
async function judgeInstallation(
  cluster: Cluster,
  serviceIds: readonly string[],
  node: Node,
  companions: Companions,
): Promise<EquipResult | string> {
  const filters = { serviceIds, nodeIds: [node.id] };
  const { tasks } = await cluster.control.ListTasks({ filters }, { ...CALL, metadata: BRIEF });
  if (tasks.some(({ status }) => status.state === TaskState.COMPLETE)) {
    const now = await listCompanions(cluster, [node], CALL);
    return now.has(node.id)
      ? resultOf(node, 'equipped', now)
      : `the companion has not connected; see "docker logs ${COMPANION.name}" on that host`;
  }
  const failed = tasks.find(({ status }) => status.state > TaskState.COMPLETE);
  if (failed !== undefined) {
    return resultOf(node, 'failed', companions, await failureOf(cluster, failed));
  }
  const status = tasks.at(0)?.status;
  return `the installation has not finished: ${status?.err || status?.message || 'it has no task'}`;
}

/**
 * Installs companions, or replaces those with another image, and waits until they have connected. With `all`
 * the job stays, and equips engines that join or become active later.
 *
 * @throws ClientError `refused` for an invalid option or a node that is not a Docker Engine; nothing is changed
 */
export async function equipNodes(
  cluster: Cluster,
  selection: NodeSelection,
  { image, engineSocket = COMPANION.engineSocket, registryAuth, ...wait }: EquipOptions,
): Promise<readonly EquipResult[]> {
  if (!IMAGE.test(image)) throw new ClientError('refused', `invalid image "${image}"`);
  if (!SOCKET.test(engineSocket)) {
    throw new ClientError('refused', `invalid socket "${engineSocket}": expected an absolute path`);
  }
  const { control } = cluster;
  const equipment = { image, engineSocket, registryAuth };
  await requireFeature(cluster, 'companions');
  // That check passes while the manager does not know the leader, as right after it has joined.
  if ((await unless(Code.UNIMPLEMENTED, cluster.companions.ListCompanions({}))) === undefined) {
    const text = 'the leader does not support companions; run "skein takeover"';
    throw new ClientError('refused', text);
  }
  const nodes = await selected(control, selection);
  const before = await listCompanions(cluster, nodes);
  const refused = nodes.flatMap((node) => {
    const obstacle = obstacleOf(node, equipment, before.get(node.id));
    const result = selection === 'all' && before.has(node.id) ? 'unchanged' : 'failed';
    return obstacle === undefined ? [] : resultOf(node, result, before, obstacle);
  });
  const able = nodes.filter(({ id }) => refused.every(({ nodeId }) => nodeId !== id));
  const specs =
    selection === 'all'
      ? [clusterJob(equipment, (await control.ListNodes({})).nodes, before)]
      : able.map(({ id }) => nodeJob(equipment, id));
  const ids: string[] = [];
  try {
    for (const spec of specs) ids.push(await createJob(control, spec));
    const judge = judgeInstallation.bind(undefined, cluster, ids);
    return [...(await untilSettled(cluster, able, wait, judge)), ...refused];
  } finally {
    const names = new Set(specs.map(({ annotations }) => annotations.name));
    if (selection !== 'all') await removeJobs(control, (name) => names.has(name));
  }
}

/** Asks for the removal. Returns the result if there is nothing to wait for. */
async function askToRemove(
  cluster: Cluster,
  node: Node,
  companions: Companions,
): Promise<EquipResult | undefined> {
  const absent = `no companion is connected; if one is installed, run "docker rm -f ${COMPANION.name}" on that host`;
  if (!companions.has(node.id)) return resultOf(node, 'unchanged', companions, absent);
  try {
    await cluster.companions.RemoveCompanion({ nodeId: node.id }, CALL);
    return undefined;
  } catch (error) {
    if (!hasCode(error, Code.FAILED_PRECONDITION) && !hasCode(error, Code.NOT_FOUND)) throw error;
    return resultOf(node, 'failed', companions, error.message);
  }
}

/**
 * Makes companions delete their stored logs and their container, and waits until they have disconnected. With
 * `all` it also removes the job that equips new engines.
 */
export async function unequipNodes(
  cluster: Cluster,
  selection: NodeSelection,
  wait: EquipWait = {},
): Promise<readonly EquipResult[]> {
  const nodes = await selected(cluster.control, selection);
  const names = new Set(nodes.map(({ id }) => `${EQUIP_JOB}-${id}`));
  await removeJobs(cluster.control, (name) => selection === 'all' || names.has(name));
  const before = await listCompanions(cluster, nodes);
  const atOnce = await Promise.all(nodes.map((node) => askToRemove(cluster, node, before)));
  const asked = nodes.filter((_, index) => atOnce[index] === undefined);
  const removed = await untilSettled(cluster, asked, wait, async (node, companions) =>
    companions.has(node.id)
      ? `the companion is still connected; see "docker logs ${COMPANION.name}" on that host`
      : resultOf(node, 'unequipped', companions),
  );
  return [...removed, ...atOnce.filter((result) => result !== undefined)];
}
