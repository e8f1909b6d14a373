/** What a Docker Engine tells of its swarm, over its own API. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type Docker from 'dockerode';
import * as v from 'valibot';
import { CommandError } from '../command-error.ts';
import { engineClient } from '../../../shared/host/docker/client.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { findEngine } from '../docker/engine.ts';
import type { SwarmFacts } from './core/obstacles.ts';
import type { ServiceFacts } from './core/service-findings.ts';

type Environment = Readonly<Record<string, string | undefined>>;

const ANSWER_TIMEOUT_MS = 10_000;
const TLS_PORT = '2376';

const Info = v.object({
  Name: v.string(),
  Swarm: v.object({
    NodeID: v.string(),
    LocalNodeState: v.string(),
    ControlAvailable: v.boolean(),
    Error: v.optional(v.string(), ''),
    Cluster: v.nullish(v.object({ ID: v.string() })),
  }),
});

const Swarm = v.object({
  JoinTokens: v.object({ Manager: v.string() }),
  RootRotationInProgress: v.boolean(),
});

const Nodes = v.array(
  v.object({
    ID: v.string(),
    Description: v.object({
      Hostname: v.optional(v.string(), ''), // it has not registered yet
      Engine: v.object({
        EngineVersion: v.optional(v.string(), ''),
        Plugins: v.nullish(v.array(v.object({ Type: v.string() }))),
      }),
    }),
    ManagerStatus: v.nullish(
      v.object({
        Leader: v.optional(v.boolean(), false),
        Reachability: v.string(),
        Addr: v.string(),
      }),
    ),
  }),
);

function engineManagers(nodes: v.InferOutput<typeof Nodes>): SwarmFacts['managers'] {
  return nodes.flatMap(({ ID, ManagerStatus: status, Description: { Hostname, Engine } }) => {
    if (!status || Engine.Plugins?.some(({ Type }) => Type === FACTS.runtime)) return [];
    const isReached = status.Reachability === 'reachable';
    // A Skein manager that was started a moment ago has not described itself yet.
    if (Hostname === '' && isReached) return [];
    return [{ name: Hostname || ID, version: Engine.EngineVersion, isReached }];
  });
}

const Secrets = v.array(
  v.object({ Spec: v.object({ Name: v.string(), Driver: v.nullish(v.unknown()) }) }),
);

const Mount = v.object({
  Type: v.optional(v.string(), 'bind'),
  Source: v.optional(v.string(), ''),
});

const Services = v.array(
  v.object({
    ID: v.string(),
    Spec: v.object({
      Name: v.string(),
      Labels: v.nullish(v.record(v.string(), v.string())),
      TaskTemplate: v.object({
        ContainerSpec: v.nullish(v.object({ Mounts: v.nullish(v.array(Mount)) })),
        Placement: v.nullish(v.object({ Constraints: v.nullish(v.array(v.string())) })),
      }),
    }),
  }),
);

const Tasks = v.array(
  v.object({ ServiceID: v.optional(v.string(), ''), NodeID: v.optional(v.string(), '') }),
);

async function servicesOf(
  docker: Docker,
  managerIds: ReadonlySet<string>,
): Promise<readonly ServiceFacts[]> {
  const services = v.parse(Services, await docker.listServices());
  const wanted = await docker.listTasks({ filters: { 'desired-state': ['running'] } });
  const placed = v.parse(Tasks, wanted).filter(({ NodeID }) => NodeID !== '');
  const tasks = Map.groupBy(placed, ({ ServiceID }) => ServiceID);
  return services.map(({ ID, Spec: { Name, Labels, TaskTemplate: task } }) => ({
    name: Name,
    labels: Labels ?? {},
    constraints: task.Placement?.Constraints ?? [],
    mounts: (task.ContainerSpec?.Mounts ?? []).map(({ Type, Source }) => ({
      type: Type,
      source: Source,
    })),
    runsOnlyOnManagers: tasks.get(ID)?.every(({ NodeID }) => managerIds.has(NodeID)) ?? false,
  }));
}

/** Of an engine that manages a swarm. */
export type ManagingEngine = {
  readonly state: 'manager';
  readonly nodeId: string;
  readonly clusterId: string;
  /** `host:port` where new nodes ask to be let in. */
  readonly joinAddress: string;
  readonly managerToken: string;
  readonly facts: SwarmFacts;
};

export type EngineSwarm =
  | ManagingEngine
  /** It runs tasks, and others manage. */
  | { readonly state: 'worker'; readonly nodeId: string };

/** The engine at an address as `docker -H` takes it; without one that of this machine. */
async function connect(address: string | undefined, environment: Environment) {
  const url = /^(tcp|https?):\/\//.test(address ?? '') ? new URL(address ?? '') : undefined;
  if (url === undefined) {
    const { socketPath, isThere, description } = await findEngine(address, environment);
    if (!isThere) throw new CommandError(description);
    const docker = engineClient({ socketPath });
    return { docker, address: socketPath };
  }
  const folder = environment['DOCKER_CERT_PATH'];
  const isEncrypted =
    url.protocol === 'https:' ||
    url.port === TLS_PORT ||
    (environment['DOCKER_TLS_VERIFY'] ?? '') !== '';
  const read = (name: string): Buffer | undefined =>
    folder === undefined ? undefined : readFileSync(join(folder, name));
  const tls = isEncrypted
    ? { ca: read('ca.pem'), cert: read('cert.pem'), key: read('key.pem') }
    : {};
  const options = {
    host: url.hostname,
    port: url.port || (isEncrypted ? TLS_PORT : '2375'),
    protocol: isEncrypted ? 'https' : 'http',
    timeout: ANSWER_TIMEOUT_MS,
    ...tls,
  } as const;
  const docker = engineClient(options);
  return { docker, address: url.host };
}

/**
 * Looks at the swarm of an engine, and changes nothing.
 *
 * @throws CommandError when no engine answers, or one that is in no swarm
 */
export async function inspectEngine(
  given: string | undefined,
  environment: Environment = process.env,
): Promise<EngineSwarm> {
  const { docker, address } = await connect(given, environment);
  try {
    return await check(docker, address);
  } catch (error) {
    if (error instanceof CommandError || !(error instanceof Error)) throw error;
    throw new CommandError(`cannot query the Docker Engine at ${address}: ${error.message}`);
  }
}

async function check(docker: Docker, address: string): Promise<EngineSwarm> {
  const { Name: name, Swarm: own } = v.parse(Info, await docker.info());
  if (own.LocalNodeState === 'locked') {
    throw new CommandError(
      `the swarm on the engine at ${address} is locked; run "docker swarm unlock" first`,
    );
  }
  // One that had trouble once and manages says `error` for as long as it runs.
  if (own.LocalNodeState !== 'active' && !own.ControlAvailable) {
    const why = own.Error === '' ? '' : ` (${own.Error})`;
    throw new CommandError(`the engine at ${address} (${name}) is not part of a swarm${why}`);
  }
  if (!own.ControlAvailable) return { state: 'worker', nodeId: own.NodeID };
  const swarm = v.parse(Swarm, await docker.swarmInspect());
  const nodes = v.parse(Nodes, await docker.listNodes());
  const secrets = v.parse(Secrets, await docker.listSecrets());
  const managerIds = new Set(nodes.flatMap(({ ID, ManagerStatus }) => (ManagerStatus ? [ID] : [])));
  const self = nodes.find(({ ID }) => ID === own.NodeID);
  return {
    state: 'manager',
    nodeId: own.NodeID,
    clusterId: own.Cluster?.ID ?? '',
    joinAddress: self?.ManagerStatus?.Addr ?? '',
    managerToken: swarm.JoinTokens.Manager,
    facts: {
      isRotating: swarm.RootRotationInProgress,
      managers: engineManagers(nodes),
      services: await servicesOf(docker, managerIds),
      drivenSecrets: secrets.flatMap(({ Spec }) => (Spec.Driver ? [Spec.Name] : [])),
    },
  };
}
