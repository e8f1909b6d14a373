/** The real problem tracker on a store in memory, with node reports that a test supplies. */
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { EntryNode } from '../../../shared/wire/gen/edge.ts';
import { NodePorts, ProbedTasks, type ProbeResult } from '../../../shared/wire/gen/routes.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { Codec, Init } from '../../../shared/wire/runtime.ts';
import { REAL_TURNS } from '../../base/kit/turns.ts';
import { silentLog } from '../../log.ts';
import { ProbeReports } from '../../network/mesh/core/probe-reports.ts';
import type { ProblemsContext } from '../../status/problems/context.ts';
import { ProblemsService } from '../../status/problems/service.ts';
import type { View } from '../../cluster/store/view.ts';

/** What nodes have reported to the leader. Problems that come from these reports follow a change within 2 seconds. */
export type MemoryReports = {
  /** By task ID, such as `{ open: [80] }` or `{ closed: [{ ports: [80], isLasting: true }] }`. */
  probes?: Record<string, Init<ProbeResult>>;
  /** Such as `{ nodeId, ports: [{ port: 8080 }] }`. */
  ports?: readonly Init<NodePorts>[];
  /** Such as `{ nodeId, listeners: [{ scheme: 'https', port: 443 }] }`. */
  entryNodes?: readonly Init<EntryNode>[];
};

function leaderProbes({ probes = {} }: MemoryReports, view: View): ProbeReports {
  const reports = new ProbeReports();
  const rows = Object.keys(probes).flatMap((id) => view.tasks.get(id) ?? []);
  for (const [nodeId, own] of Map.groupBy(rows, (row) => row.nodeId)) {
    const groups = own.map(({ id, serviceId }) =>
      ProbedTasks.create({ serviceId, taskIds: [id], result: probes[id] }),
    );
    reports.set(nodeId, groups, view, Date.now());
  }
  return reports;
}

const answer = <Request, Response>(
  method: { path: string; request: Codec<Request>; response: Codec<Response> },
  respond: (request: Request) => Init<Response>,
): readonly [string, (bytes: Uint8Array) => Uint8Array] => [
  method.path,
  (bytes) => method.response.encode(method.response.create(respond(method.request.decode(bytes)))),
];

/** A leader that has these reports, and implements no other call. */
export function reportingLeader(
  store: ProblemsContext['store'],
  reports: MemoryReports,
): ProblemsContext['call'] {
  const answers = new Map([
    answer(SERVICES.Routes.ListProbes, ({ serviceIds }) => ({
      summaries: store.view((view) => leaderProbes(reports, view).list(serviceIds, view)),
    })),
    answer(SERVICES.Routes.ListPorts, () => ({
      nodes: reports.ports?.map((node) => NodePorts.create(node)),
    })),
    answer(SERVICES.Edge.ListEntryNodes, () => ({
      nodes: reports.entryNodes?.map((node) => EntryNode.create(node)),
    })),
  ]);
  return async ({ path, request, write }) => {
    const respond = answers.get(path);
    if (respond === undefined) throw new RpcError(Code.UNIMPLEMENTED, `unknown method ${path}`);
    await write(respond(request));
  };
}

/** Call `stop` on the result. */
export function memoryProblems(
  store: ProblemsContext['store'],
  reports: MemoryReports,
  overrides: Partial<ProblemsContext> = {},
): ProblemsService {
  const service = new ProblemsService({
    store,
    clusterId: 'cluster',
    security: { identity: { nodeId: 'manager' } },
    nowMs: Date.now,
    wallMs: Date.now,
    turns: REAL_TURNS,
    log: silentLog,
    confirmRead: () => Promise.resolve(),
    call: reportingLeader(store, reports),
    mixedImages: () => Promise.resolve([]),
    responseSamples: () => Promise.resolve([]),
    hosts: () => Promise.resolve(new Map()),
    ...overrides,
  });
  service.start();
  return service;
}
