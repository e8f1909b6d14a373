/**
 * Whether anybody answers on ports published in ingress mode. Skein's nodes say of each port whether they
 * serve it, and why not; a stock Docker Engine serves them all.
 */
import { isEngineNode } from '../../model/nodes/engines.ts';
import { hostIdOf } from '../../model/nodes/plugins.ts';
import { isWildcard, portAddresses } from '../../model/networks/port-options.ts';
import type { Node, Service } from '../../wire/gen/objects.ts';
import type { NodePorts, PortState } from '../../wire/gen/routes.ts';
import { type PortConfig, PortConfigPublishMode } from '../../wire/gen/types.ts';
import { Code, hasCode } from '../../rpc/errors.ts';
import { BRIEF } from '../../rpc/brief.ts';
import type { Cluster } from '../cluster.ts';
import { portText } from '../../spec/syntax/ports.ts';
import { type Diagnosis, nodeName, serviceObject, skeinCommand } from './diagnosis.ts';
import { Changes } from '../changes.ts';
import { FACTS, hasFact } from '../../model/nodes/facts.ts';
import { isReady } from '../../model/states.ts';

/** How long a port that was just published may take until a node answers on it. */
const OPEN_MS = 10_000;
/** Nodes report their ports outside the store, so no event announces a port that has opened. */
const REPORT_MS = 200;
/** This many consecutive ports or more are shown as a range. */
const RANGE_MIN = 4;

type Clients = Pick<Cluster, 'control' | 'routes'>;

const isMeshPort = ({ publishMode }: PortConfig): boolean =>
  publishMode === PortConfigPublishMode.INGRESS;

/** Published ports with the numbers that were given where none was asked for. */
export const portsOfService = ({ spec, endpoint }: Service): readonly PortConfig[] =>
  endpoint === undefined || endpoint.ports.length === 0
    ? (spec.endpoint?.ports ?? [])
    : endpoint.ports;

const meshPorts = (service: Service): readonly PortConfig[] =>
  portsOfService(service).filter(isMeshPort);

const hasMesh = (node: Node): boolean => hasFact(node, FACTS.mesh);

const isOnEveryHost = (address: string): boolean =>
  isWildcard(address) || address === '::1' || address.startsWith('127.');

/** A node that runs no tasks does not name its host, so only a different address sets it apart. */
const shareHost = (a: Node, b: Node): boolean =>
  hostIdOf(a) === undefined || hostIdOf(b) === undefined
    ? a.status.addr === b.status.addr || [a.status.addr, b.status.addr].some(isOnEveryHost)
    : hostIdOf(a) === hostIdOf(b);

/** What is known of who answers where. */
export class PortMesh {
  readonly #nodes: readonly Node[];
  readonly #hasEngine: boolean;
  /** By port and protocol. */
  readonly #states: ReadonlyMap<string, readonly (PortState & { readonly nodeId: string })[]>;
  /** Services with tasks on stock engines, which answer for those alone; undefined where it does not matter. */
  readonly #onEngines: ReadonlySet<string> | undefined;

  constructor(
    nodes: readonly Node[],
    reported: readonly NodePorts[],
    onEngines?: ReadonlySet<string>,
  ) {
    this.#nodes = nodes.filter(isReady);
    this.#hasEngine = this.#nodes.some(isEngineNode);
    const states = reported.flatMap(({ nodeId, ports }) =>
      ports.map((state) => ({ ...state, nodeId })),
    );
    this.#states = Map.groupBy(states, ({ port, protocol }) => `${port}/${protocol}`);
    this.#onEngines = onEngines;
  }

  /** Asks nobody where these services have no such port. */
  static async for(services: readonly Service[], cluster: Clients): Promise<PortMesh> {
    const isAsked = services.some((service) => meshPorts(service).length > 0);
    return isAsked ? PortMesh.of(cluster) : new PortMesh([], []);
  }

  static async of({ control, routes }: Clients): Promise<PortMesh> {
    const { nodes } = await control.ListNodes({});
    try {
      const reported = (await routes.ListPorts({})).nodes;
      const engines = nodes.filter((node) => isReady(node) && isEngineNode(node));
      const isFailing = reported.some(({ ports }) => ports.some(({ error }) => error !== ''));
      if (engines.length === 0 || !isFailing) return new PortMesh(nodes, reported);
      const nodeIds = engines.map(({ id }) => id);
      const { tasks } = await control.ListTasks({ filters: { nodeIds } }, { metadata: BRIEF });
      return new PortMesh(nodes, reported, new Set(tasks.map(({ serviceId }) => serviceId)));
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

  /** Why nobody answers on a port; undefined when somebody does, empty when nobody has said. */
  problemOf({ id }: Pick<Service, 'id'>, port: PortConfig): string | undefined {
    if (!isMeshPort(port)) return undefined;
    if (this.#hasEngine && this.#onEngines?.has(id) !== false) return undefined;
    const states = this.#states.get(`${port.publishedPort}/${port.protocol}`) ?? [];
    if (states.some(({ error }) => error === '')) return undefined;
    return [...new Set(states.map(({ error }) => error))].join('; ');
  }

  /** Where and why a port that other hosts serve is not served; empty if there is no such host (PRB17). */
  gapOf(service: Service, port: PortConfig): string {
    if (!isMeshPort(port) || this.problemOf(service, port) !== undefined) return '';
    const states = this.#states.get(`${port.publishedPort}/${port.protocol}`) ?? [];
    const errors = new Map(
      states.filter(({ error }) => error !== '').map(({ nodeId, error }) => [nodeId, error]),
    );
    if (errors.size === 0 || !portAddresses(service, port).every(isOnEveryHost)) return '';
    // Only one node of a host can have the port, and it may not have reported that yet.
    const others = this.#nodes.filter(
      (node) => !errors.has(node.id) && (hasMesh(node) || isEngineNode(node)),
    );
    const [first, ...rest] = this.#nodes.filter(
      (node) => errors.has(node.id) && !others.some((other) => shareHost(node, other)),
    );
    if (first === undefined) return '';
    const more = rest.length === 0 ? '' : ` and ${rest.length} more`;
    return `not served on ${nodeName(first)}${more}: ${errors.get(first.id) ?? ''}`;
  }

  /** How many tasks behind a port refuse all connections. */
  refusingTasks(port: PortConfig): number {
    const states = isMeshPort(port)
      ? this.#states.get(`${port.publishedPort}/${port.protocol}`)
      : [];
    return (states ?? [])
      .filter(
        ({ nodeId, refusingTasks }) =>
          refusingTasks > 0 && this.#nodes.some(({ id }) => id === nodeId),
      )
      .reduce((sum, { refusingTasks }) => sum + refusingTasks, 0);
  }

  /** The limit that a served port has reached, with the first node that reports it; empty if none does. */
  warningOf(port: PortConfig): string {
    const states = isMeshPort(port)
      ? this.#states.get(`${port.publishedPort}/${port.protocol}`)
      : [];
    const [first, ...others] = (states ?? []).filter(({ warning }) => warning !== '');
    if (first === undefined) return '';
    const node = this.#nodes.find(({ id }) => id === first.nodeId);
    const more = others.length === 0 ? '' : ` and ${others.length} more`;
    return `on ${node === undefined ? first.nodeId : nodeName(node)}${more}: ${first.warning}`;
  }
}

/** Ports as text, one entry for each address. Consecutive ports with the same note become one range. */
export function portTexts(
  service: Pick<Service, 'spec'>,
  ports: readonly PortConfig[],
  noteOf: (port: PortConfig) => string = () => '',
): string[] {
  const runs: { ports: PortConfig[]; note: string; kind: string }[] = [];
  for (const port of ports) {
    const note = noteOf(port);
    const kind = [port.protocol, port.publishMode, portAddresses(service, port), note].join(' ');
    const run = runs.at(-1);
    const last = run?.ports.at(-1);
    const follows =
      last?.publishedPort === port.publishedPort - 1 && last.targetPort === port.targetPort - 1;
    if (follows && run?.kind === kind) run.ports.push(port);
    else runs.push({ ports: [port], note, kind });
  }
  return runs.flatMap(({ ports: run, note }) => {
    const count = run.length < RANGE_MIN ? 1 : run.length;
    return (count === 1 ? run : run.slice(0, 1)).map((port) => {
      const text = portAddresses(service, port)
        .map((address) => portText(port, address, count))
        .join(', ');
      return note === '' ? text : `${text} (${note})`;
    });
  });
}

/** Ports for a list, each with why it is not served or the limit that it has reached. */
export const servedPortTexts = (
  service: Service,
  mesh: PortMesh,
  ports = portsOfService(service),
): string[] =>
  portTexts(service, ports, (port) => {
    const problem = mesh.problemOf(service, port);
    if (problem === undefined) return mesh.gapOf(service, port) || mesh.warningOf(port);
    return problem === '' ? 'not served' : `not served: ${problem}`;
  });

/** One diagnosis for each published port or range on which some host does not listen, or which has reached a limit. */
export function diagnosePorts(service: Service, mesh: PortMesh): Diagnosis[] {
  const { unserved = [], served = [] } = Object.groupBy(portsOfService(service), (port) =>
    mesh.problemOf(service, port) === undefined && mesh.gapOf(service, port) === ''
      ? 'served'
      : 'unserved',
  );
  const diagnose = (code: Diagnosis['code'], ports: readonly PortConfig[]): Diagnosis[] =>
    servedPortTexts(service, mesh, ports).map((text) => ({
      code,
      object: serviceObject(service),
      message: `port ${text}`,
      command: skeinCommand('service', 'inspect', '--pretty', service.spec.annotations.name),
    }));
  const limited = served.filter((port) => mesh.warningOf(port) !== '');
  return [...diagnose('port-not-served', unserved), ...diagnose('port-at-limit', limited)];
}

/** The ports on which every running task refuses connections. */
export function diagnoseRefusals(
  service: Service,
  mesh: PortMesh,
  countRunning: () => number,
): Diagnosis[] {
  const suspects = portsOfService(service).filter((port) => mesh.refusingTasks(port) > 0);
  const running = suspects.length === 0 ? 0 : countRunning();
  const ports = suspects.filter((port) => mesh.refusingTasks(port) >= running);
  if (running === 0 || ports.length === 0) return [];
  return [
    {
      code: 'port-not-served',
      object: serviceObject(service),
      message: `every task refuses connections to port ${portTexts(service, ports).join(', ')}; check that the program listens on the target port and on all addresses`,
      command: skeinCommand('logs', service.spec.annotations.name),
    },
  ];
}

type Unserved = { readonly service: Service; readonly port: PortConfig; readonly problem: string };

/** Waits until somebody answers on all ports of these services; gives those where that is not to be. */
export async function unservedPorts(
  cluster: Cluster,
  serviceIds: readonly string[],
  { signal }: { readonly signal?: AbortSignal } = {},
): Promise<readonly Unserved[]> {
  const untilMs = cluster.clock.nowMs() + OPEN_MS;
  let found = await readPorts(cluster, serviceIds);
  if (found.isSettled) return found.unserved;
  using changes = await Changes.open(cluster, { kinds: ['service', 'node'], serviceIds }, signal);
  while (!found.isSettled && cluster.clock.nowMs() <= untilMs) {
    await changes.next(REPORT_MS);
    found = await readPorts(cluster, serviceIds);
  }
  return found.unserved;
}

/** Settled means that every port is served, or is known not to be. */
async function readPorts(
  cluster: Clients,
  serviceIds: readonly string[],
): Promise<{ readonly unserved: readonly Unserved[]; readonly isSettled: boolean }> {
  const found = await Promise.all(
    serviceIds.map((serviceId) => cluster.control.GetService({ serviceId })),
  );
  const services = found.flatMap(({ service }) => service ?? []);
  const mesh = await PortMesh.for(services, cluster);
  const suspects = services.filter((service) =>
    meshPorts(service).some((port) => mesh.refusingTasks(port) > 0),
  );
  const { statuses } =
    suspects.length === 0
      ? { statuses: [] }
      : await cluster.control.ListServiceStatuses({ services: suspects.map(({ id }) => id) });
  const unserved = services.flatMap((service) =>
    meshPorts(service).flatMap((port) => {
      const running = statuses.find(({ serviceId }) => serviceId === service.id)?.runningTasks ?? 0;
      const isRefused = running > 0 && mesh.refusingTasks(port) >= running;
      const problem = isRefused ? 'every task refuses connections' : mesh.problemOf(service, port);
      return problem === undefined ? [] : [{ service, port, problem }];
    }),
  );
  return { unserved, isSettled: unserved.every(({ problem }) => problem !== '') || !mesh.isThere };
}
