/** Published ports that a host or every task fails to serve, that firewalls block, that are too open, or that have reached a limit. The nodes report them to the leader. */
import { nodeNames, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import {
  diagnosePorts,
  PortMesh,
  portsOfService,
  diagnoseRefusals,
} from '../../../../shared/client/diagnosis/published-ports.ts';
import {
  hasPortAddress,
  portAddresses,
  portLabel,
} from '../../../../shared/model/networks/port-options.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { ANY_ROUTE } from '../../../../shared/model/routes/http-routes.ts';
import {
  isBackend,
  isNodeOrEngineDown,
  trafficClass,
} from '../../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { NodePorts } from '../../../../shared/wire/gen/routes.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { NodeStatusState, PortConfigPublishMode } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import { askForReports } from '../ask.ts';
import { Firewalls } from './blocked-ports.ts';
import type { ProblemsContext } from '../context.ts';
import { reportedEntryNodes } from './entry-nodes.ts';
import { eachInTurns } from '../in-turns.ts';
import { aboutService } from '../services/describe.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';
import {
  type Exposure,
  exposuresOf,
  exposuresText,
  type Hosts,
  portName,
} from '../../../../shared/client/diagnosis/exposed-ports.ts';

/** How long nodes may take to report a port after the service or a node has changed. */
const REPORT_MS = 30_000;

const CODES = ['port-not-served', 'port-at-limit'] as const;

export const hasMeshPort = (service: Service): boolean =>
  portsOfService(service).some(({ publishMode }) => publishMode === PortConfigPublishMode.INGRESS);

export function meshOf(view: View, reported: readonly NodePorts[]): PortMesh {
  const nodes = [...view.nodes.all()];
  if (!reported.some(({ ports }) => ports.some(({ error }) => error !== ''))) {
    return new PortMesh(nodes, reported);
  }
  const onEngines = nodes
    .filter((node) => isEngineNode(node) && !isNodeOrEngineDown(node))
    .flatMap(({ id }) => view.tasks.byNode(id).map(({ serviceId }) => serviceId));
  return new PortMesh(nodes, reported, new Set(onEngines));
}

type Context = Pick<ProblemsContext, 'store' | 'turns' | 'nowMs' | 'call'>;

export const reportedPorts = async (
  context: Pick<Context, 'call'>,
): Promise<readonly NodePorts[]> =>
  (await askForReports(context, SERVICES.Routes.ListPorts, {}))?.nodes ?? [];

export class Ports implements ProblemSource {
  readonly subject = 'the published ports';
  readonly hasStacks = true;
  readonly needsLeader = true;
  readonly pollMs = 2000;
  readonly #context: Context;
  #byService = new Map<string, readonly Found[]>();

  constructor(context: Context) {
    this.#context = context;
  }

  async read(): Promise<SourceReport> {
    const { store, nowMs } = this.#context;
    const services = store.view(
      (view) =>
        new Set([
          ...[...view.services.all()].filter((service) => portsOfService(service).length > 0),
          ...view.services.find('route', ANY_ROUTE),
        ]),
    );
    const byService = new Map<string, readonly Found[]>();
    if (services.size > 0) {
      const reported = await reportedPorts(this.#context);
      const mesh = store.view((view) => meshOf(view, reported));
      const isAnyBlocked = reported.some(({ blocked }) => blocked.length > 0);
      const entryNodes = isAnyBlocked ? await reportedEntryNodes(this.#context) : [];
      const firewalls = store.view((view) => new Firewalls(view, reported, entryNodes));
      const nodes = store.view((view) => [...view.nodes.all()]);
      const nodesChangedMs = nodes
        .filter(({ status }) => status.state !== NodeStatusState.DOWN)
        .reduce((last, { meta }) => Math.max(last, millisOf(meta.updatedAt)), 0);
      await eachInTurns(this.#context, services, (service, view) => {
        const changedMs = Math.max(nodesChangedMs, millisOf(service.meta.updatedAt));
        const isUnknown =
          nowMs() - changedMs < REPORT_MS &&
          portsOfService(service).some((port) => mesh.problemOf(service, port) === '');
        const hosts: Hosts = { nodes, reported, networkOf: (id) => view.networks.get(id)?.spec };
        const found = isUnknown
          ? this.#byService.get(service.id)
          : [
              ...problemsOf(service, mesh, view),
              ...blocksOf(service, firewalls, view),
              ...exposureOf(service, hosts, view),
            ];
        if (found !== undefined) byService.set(service.id, found);
      });
    }
    this.#byService = byService;
    return { found: [...byService.values()].flat() };
  }
}

/** A service without a running task has no use for its ports. */
function problemsOf(service: Service, mesh: PortMesh, view: View): readonly Found[] {
  const running = (): number => view.tasks.byService(service.id).filter(isBackend).length;
  const diagnoses = [...diagnosePorts(service, mesh), ...diagnoseRefusals(service, mesh, running)];
  if (diagnoses.length === 0) return [];
  const tasks = view.tasks.byService(service.id).filter((row) => trafficClass(row) !== 'none');
  return CODES.flatMap((code): Found[] => {
    const own = diagnoses.filter((each) => each.code === code);
    if (own[0] === undefined || tasks.length === 0) return [];
    const reason = own.map(({ message }) => message).join('; ');
    const { command } = own[0];
    return [{ ...aboutService(service), code, tasks: tasks.length, reason, command }];
  });
}

function blocksOf(service: Service, firewalls: Firewalls, view: View): readonly Found[] {
  const finding = firewalls.findingOf(service);
  if (finding === undefined || !view.tasks.byService(service.id).some(isBackend)) return [];
  return [{ ...aboutService(service), ...finding }];
}

/** A container's bindings cannot change, and a new address alone replaces no task. */
function oldBindingsOf({ id, spec }: Service, view: View): Exposure[] {
  const restricted = (spec.endpoint?.ports ?? []).filter(
    (port) =>
      port.publishMode === PortConfigPublishMode.HOST &&
      !portAddresses({ spec }, port).includes(''),
  );
  if (restricted.length === 0) return [];
  const open = view.tasks
    .byService(id)
    .filter(isBackend)
    .flatMap((row) => {
      const { endpoint, serviceAnnotations: annotations } = row.toTask();
      const started = { spec: { ...spec, annotations } };
      return (endpoint?.ports ?? []).filter((port) => portAddresses(started, port).includes(''));
    })
    .map(portLabel);
  return restricted
    .filter((port) => open.includes(portLabel(port)))
    .map((port) => ({
      reason: `${portName(port)} is still open on all addresses, because a container started before it got its address`,
      command: skeinCommand('service', 'restart', spec.annotations.name),
    }));
}

/** The scheduler keeps such tasks off engines, but a task may be older than its port's address. */
function engineBindingsOf({ id, spec }: Service, view: View): Exposure[] {
  if (!hasPortAddress(spec.annotations.labels)) return [];
  const nodeIds = new Set(
    view.tasks
      .byService(id)
      .filter(isBackend)
      .map(({ nodeId }) => nodeId),
  );
  const engines = [...nodeIds].flatMap((each) => view.nodes.get(each) ?? []).filter(isEngineNode);
  if (engines.length === 0) return [];
  const reason = `it runs on Docker Engine nodes (${nodeNames(engines)}), which ignore the addresses of its ports. Move it to Skein workers: a new task cannot start on an engine`;
  return [{ reason, command: skeinCommand('service', 'ps', spec.annotations.name) }];
}

function exposureOf(service: Service, hosts: Hosts, view: View): readonly Found[] {
  const all = [
    ...engineBindingsOf(service, view),
    ...oldBindingsOf(service, view),
    ...exposuresOf(service.spec, portsOfService(service), hosts),
  ];
  if (all[0] === undefined || !view.tasks.byService(service.id).some(isBackend)) return [];
  const { command } = all[0];
  return [{ ...aboutService(service), code: 'port-exposed', reason: exposuresText(all), command }];
}
