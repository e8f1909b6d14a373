/**
 * Whether anybody answers on ports published in ingress mode. Skein's nodes say of each port whether they
 * serve it, and why not; a stock Docker Engine serves them all.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { isEngineNode, MESH_PLUGIN } from '../../../shared/model/engines.ts';
import { portOptionsOf } from '../../../shared/model/port-options.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import type { NodePorts } from '../../../shared/wire/gen/routes.ts';
import {
  NodeStatusState,
  type PortConfig,
  PortConfigPublishMode,
} from '../../../shared/wire/gen/types.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import { BRIEF } from '../../../shared/rpc/brief.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { portText } from '../../../shared/spec/syntax/ports.ts';

/** How long a port that was just published may take until a node answers on it. */
const OPEN_MS = 10_000;
const POLL_MS = 100;

type Ways = Pick<Cluster, 'control' | 'routes'>;

const isMeshPort = ({ publishMode }: PortConfig): boolean =>
  publishMode === PortConfigPublishMode.INGRESS;

/** Published ports with the numbers that were given where none was asked for. */
export const portsOfService = ({ spec, endpoint }: Service): readonly PortConfig[] =>
  endpoint === undefined || endpoint.ports.length === 0
    ? (spec.endpoint?.ports ?? [])
    : endpoint.ports;

const meshPorts = (service: Service): readonly PortConfig[] =>
  portsOfService(service).filter(isMeshPort);

/** On which address of each node a port is published; empty for all. */
export const addressOf = ({ spec }: Service, port: PortConfig): string =>
  portOptionsOf(spec.annotations.labels, port).address;

const pluginsOf = ({ description }: Node): readonly { readonly type: string }[] =>
  description?.engine?.plugins ?? [];

const isReady = ({ status }: Node): boolean => status.state === NodeStatusState.READY;

const hasMesh = (node: Node): boolean => pluginsOf(node).some(({ type }) => type === MESH_PLUGIN);

/** What is known of who answers where. */
export class PortMesh {
  readonly #nodes: readonly Node[];
  readonly #told: readonly NodePorts[];
  /** Services with tasks on stock engines, which answer for those alone; undefined where it does not matter. */
  readonly #onEngines: ReadonlySet<string> | undefined;

  constructor(nodes: readonly Node[], told: readonly NodePorts[], onEngines?: ReadonlySet<string>) {
    this.#nodes = nodes.filter(isReady);
    this.#told = told;
    this.#onEngines = onEngines;
  }

  /** Asks nobody where these services have no such port. */
  static async for(services: readonly Service[], ways: Ways): Promise<PortMesh> {
    const isAsked = services.some((service) => meshPorts(service).length > 0);
    return isAsked ? PortMesh.of(ways) : new PortMesh([], []);
  }

  static async of({ control, routes }: Ways): Promise<PortMesh> {
    const { nodes } = await control.ListNodes({});
    try {
      const told = (await routes.ListPorts({})).nodes;
      const engines = nodes.filter((node) => isReady(node) && isEngineNode(node));
      const isFailing = told.some(({ ports }) => ports.some(({ error }) => error !== ''));
      if (engines.length === 0 || !isFailing) return new PortMesh(nodes, told);
      const nodeIds = engines.map(({ id }) => id);
      const { tasks } = await control.ListTasks({ filters: { nodeIds } }, { metadata: BRIEF });
      return new PortMesh(nodes, told, new Set(tasks.map(({ serviceId }) => serviceId)));
    } catch (error) {
      // A manager of before.
      if (!hasCode(error, Code.UNIMPLEMENTED)) throw error;
      return new PortMesh(nodes, []);
    }
  }

  /** Whether there is any node that could answer. */
  get isThere(): boolean {
    return this.#nodes.some((node) => isEngineNode(node) || hasMesh(node));
  }

  /** Whether a stock engine answers, which does so on all addresses; `alone` where nobody else would. */
  get engines(): 'none' | 'some' | 'alone' {
    if (!this.#nodes.some(isEngineNode)) return 'none';
    return this.#nodes.some(hasMesh) ? 'some' : 'alone';
  }

  /** Why nobody answers on a port; undefined when somebody does, empty when nobody has said. */
  problemOf({ id }: Pick<Service, 'id'>, port: PortConfig): string | undefined {
    if (!isMeshPort(port)) return undefined;
    if (this.#nodes.some(isEngineNode) && this.#onEngines?.has(id) !== false) return undefined;
    const states = this.#told.flatMap(({ ports }) =>
      ports.filter((p) => p.port === port.publishedPort && p.protocol === port.protocol),
    );
    if (states.some(({ error }) => error === '')) return undefined;
    return [...new Set(states.map(({ error }) => error))].join('; ');
  }
}

/** A port for a list, with why nobody answers on it where that is so. */
export function servedPortText(service: Service, port: PortConfig, mesh: PortMesh): string {
  const problem = mesh.problemOf(service, port);
  const text = portText(port, addressOf(service, port));
  if (problem === undefined) return text;
  return `${text} (not served${problem === '' ? '' : `: ${problem}`})`;
}

type Unserved = { readonly service: Service; readonly port: PortConfig; readonly problem: string };

/** Waits until somebody answers on all ports of these services; gives those where that is not to be. */
export async function unservedPorts(
  ways: Ways,
  serviceIds: readonly string[],
  { signal }: { readonly signal?: AbortSignal } = {},
): Promise<readonly Unserved[]> {
  const untilMs = performance.now() + OPEN_MS;
  for (;;) {
    const found = await Promise.all(
      serviceIds.map((serviceId) => ways.control.GetService({ serviceId })),
    );
    const services = found.flatMap(({ service }) => service ?? []);
    const ports = services.flatMap((service) =>
      meshPorts(service).map((port) => ({ service, port })),
    );
    if (ports.length === 0) return [];
    const mesh = await PortMesh.of(ways);
    const unserved = ports.flatMap(({ service, port }) => {
      const problem = mesh.problemOf(service, port);
      return problem === undefined ? [] : [{ service, port, problem }];
    });
    const isSettled = unserved.every(({ problem }) => problem !== '') || !mesh.isThere;
    if (isSettled || performance.now() > untilMs) return unserved;
    await sleep(POLL_MS, undefined, signal && { signal });
  }
}

/** A line for each service with ports on which nobody answers; empty when somebody does on all. */
export async function meshWarnings(ways: Ways, serviceIds: readonly string[]): Promise<string> {
  const unserved = await unservedPorts(ways, serviceIds);
  const lines = Map.groupBy(unserved, ({ service }) => service)
    .entries()
    .map(([service, ports]) => {
      const { name } = service.spec.annotations;
      const list = ports.map(({ port }) => portText(port, addressOf(service, port))).join(', ');
      const reasons = [...new Set(ports.map(({ problem }) => problem))].filter((p) => p !== '');
      const why = reasons.length > 0 ? reasons.join('; ') : 'no node of this cluster serves it';
      return `Warning: nobody answers on the ports of service ${name} (${list}): ${why}\n`;
    });
  return [...lines].join('');
}
