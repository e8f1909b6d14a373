/** `/version` and `/info`: the engine's response, or the machine's facts without one, with Skein as the swarm. */
import os from 'node:os';
import { within } from '../../../../shared/kit/async-streams.ts';
import type { Cluster } from '../../../../shared/client/cluster.ts';
import { clusterJson } from '../../../../shared/docker-api/to-docker.ts';
import type { NodeState } from '../../../../shared/lanes/http.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { diskUsage } from './disk-usage.ts';
import { ApiError, asApiError, UNAVAILABLE } from '../errors.ts';
import type { Handler, Route } from '../handler.ts';
import { engineFailure } from '../engine/local-engine.ts';
import { json } from '../responses.ts';
import { NEWEST_VERSION, OLDEST_VERSION } from '../versions.ts';

/** Proxies ask for `/version` before each refresh of their routes, so a hanging engine must not block it. */
const ENGINE_VERSION_MS = 1000;
const INFO_MS = 5000;

const GO_ARCHITECTURES: Readonly<Record<string, string>> = { x64: 'amd64' };

type Fields = Readonly<Record<string, unknown>>;

/** What the engine answered. Both are undefined on a machine without an engine. */
type EnginePart = { readonly fields?: Fields; readonly problem?: string };

async function enginePart(asked: Promise<unknown>, timeoutMs: number): Promise<EnginePart> {
  try {
    const answer = await within(timeoutMs, asked, () => engineFailure('no response in time'));
    return answer instanceof Object ? { fields: Object.fromEntries(Object.entries(answer)) } : {};
  } catch (error) {
    if (error instanceof ApiError) return { problem: error.message };
    throw error;
  }
}

const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);

const version: Handler = async (_request, { engine, skeinVersion }) => {
  const { fields } = await enginePart(engine.about(), ENGINE_VERSION_MS);
  const api = { ApiVersion: `1.${NEWEST_VERSION}`, MinAPIVersion: `1.${OLDEST_VERSION}` };
  return json({
    Platform: { Name: 'Skein' },
    Version: skeinVersion,
    GitCommit: '',
    GoVersion: '',
    Os: 'linux',
    Arch: GO_ARCHITECTURES[process.arch] ?? process.arch,
    KernelVersion: os.release(),
    ...fields,
    ...api,
    Components: [
      ...listOf(fields?.['Components']),
      { Name: 'Skein', Version: skeinVersion, Details: api },
    ],
  });
};

const remoteManagers = (managers: NodeState['managers'] = []): readonly Fields[] | null =>
  managers.length === 0
    ? null
    : managers.map(({ nodeId, addr }) => ({ NodeID: nodeId, Addr: addr }));

function localSwarm({ role, nodeId, address = '', managers }: NodeState): Fields {
  return {
    NodeID: nodeId,
    NodeAddr: address,
    LocalNodeState: role === 'locked' || role === 'pending' ? role : 'active',
    ControlAvailable: role === 'manager',
    Error: role === 'locked' ? UNAVAILABLE.locked : '',
    RemoteManagers: role === 'locked' ? null : remoteManagers(managers),
  };
}

const TWO_MANAGERS =
  'WARNING: a cluster with two managers stops accepting changes when either one fails. Promote a third node, or demote one.';

/** A cluster without a quorum is reported in `Error`: `/info` always succeeds. */
async function clusterPart(
  { control }: Cluster,
  signal: AbortSignal,
): Promise<{ readonly fields: Fields; readonly nodes: readonly Node[] }> {
  const options = { signal, timeoutMs: INFO_MS };
  try {
    const [{ clusters }, { nodes }] = await Promise.all([
      control.ListClusters({}, options),
      control.ListNodes({}, options),
    ]);
    const managers = nodes.flatMap(({ id, managerStatus }) =>
      managerStatus === undefined ? [] : [{ nodeId: id, addr: managerStatus.addr }],
    );
    const fields = {
      RemoteManagers: remoteManagers(managers),
      Nodes: nodes.length,
      Managers: managers.length,
      Cluster: clusters[0] && clusterJson(clusters[0]),
      Warnings: managers.length === 2 ? [TWO_MANAGERS] : undefined,
    };
    return { fields, nodes };
  } catch (error) {
    const known = asApiError(error);
    if (known === undefined) throw error;
    return { fields: { Error: known.message }, nodes: [] };
  }
}

function machineInfo(nodeId: string, self: Node | undefined, skeinVersion: string): Fields {
  const { hostname = os.hostname(), resources } = self?.description ?? {};
  return {
    ID: nodeId,
    Containers: 0,
    ContainersRunning: 0,
    ContainersPaused: 0,
    ContainersStopped: 0,
    Images: 0,
    Plugins: { Volume: [], Network: [], Authorization: null, Log: [] },
    SystemTime: new Date().toISOString(),
    KernelVersion: os.release(),
    OperatingSystem: os.type(),
    OSType: 'linux',
    Architecture: os.machine(),
    NCPU: Math.ceil((resources?.nanoCpus ?? 0) / 1e9) || os.availableParallelism(),
    MemTotal: (resources?.memoryBytes ?? 0) || os.totalmem(),
    Name: hostname,
    Labels: [],
    ServerVersion: skeinVersion,
  };
}

const info: Handler = async (request, { engine, cluster, node, skeinVersion }) => {
  const state = node();
  const [fromEngine, fromCluster] = await Promise.all([
    enginePart(engine.json('/info', request), INFO_MS),
    state.role === 'manager' ? clusterPart(cluster, request.signal) : undefined,
  ]);
  const self = fromCluster?.nodes.find(({ id }) => id === state.nodeId);
  const problem = fromEngine.problem ?? 'no Docker Engine was found on this machine';
  return json({
    ...(fromEngine.fields ?? {
      ...machineInfo(state.nodeId, self, skeinVersion),
      Warnings: [`WARNING: ${problem}; containers, images and volumes are unavailable`],
    }),
    Swarm: { ...localSwarm(state), ...fromCluster?.fields },
  });
};

export const SYSTEM_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/version', handle: version, readOnly: true, anyNode: true },
  { method: 'GET', path: '/system/df', handle: diskUsage, readOnly: true, anyNode: true },
  { method: 'GET', path: '/info', handle: info, readOnly: true, anyNode: true },
];
