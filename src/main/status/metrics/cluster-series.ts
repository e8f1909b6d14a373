/** The series of services, nodes and problems, from this manager's copy of the store. */
import { X509Certificate } from 'node:crypto';
import { WeakCache } from '../../../shared/kit/weak-cache.ts';
import { engineOutageOf } from '../../../shared/model/nodes/engine-outage.ts';
import { PROBLEM_CODES } from '../../../shared/model/monitoring/problems.ts';
import {
  ENDPOINT_STATES,
  SERVICE_STATES,
} from '../../../shared/model/services/service-condition.ts';
import { isUp, taskCondition } from '../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import type { Problem, ServiceCondition } from '../../../shared/wire/gen/problems.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeRole, NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { downNodes } from '../../orchestration/control/down-nodes.ts';
import { desiredAndCompleted } from '../../orchestration/leader/services/core/counts.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import type { Samples } from './families.ts';
import { inTurns } from './in-turns.ts';
import { nodeNames } from './node-names.ts';
import { certificateStatuses } from '../../network/https/status.ts';
import { PREVIEWS } from '../../workloads/previews/stored.ts';

/** An empty `stack` selects all services. */
export const servicesOf = (view: View, stack: string): Service[] =>
  [...view.services.all()].filter((service) => stack === '' || stackOf(service) === stack);

function addService(samples: Samples, service: Service, view: View): void {
  const tasks = view.tasks.byService(service.id);
  const nodeOf = downNodes(view);
  const counts = { pending: 0, starting: 0, running: 0, unknown: 0 };
  for (const task of tasks) {
    // Without the node, so that a task that has not run yet counts as starting.
    const condition = taskCondition(task, undefined);
    if (isUp(task, nodeOf(task))) counts.running += 1;
    else if (condition === 'serving' || condition === 'impaired') counts.unknown += 1;
    else if (condition !== 'starting') continue;
    else if (task.state < TaskState.ASSIGNED) counts.pending += 1;
    else counts.starting += 1;
  }
  const labels = [service.spec.annotations.name, stackOf(service) ?? ''] as const;
  for (const [state, count] of Object.entries(counts)) {
    samples.add('skein_service_tasks', count, ...labels, state);
  }
  const { desiredTasks, completedTasks } = desiredAndCompleted(view, service, tasks);
  const mode = service.spec.mode?.case;
  if (mode === 'replicatedJob' || mode === 'globalJob') {
    samples.add('skein_job_completed_tasks', completedTasks, ...labels);
  } else samples.add('skein_service_desired_tasks', desiredTasks, ...labels);
}

export const addServices = (
  samples: Samples,
  store: Pick<Store, 'view'>,
  stack: string,
): Promise<void> =>
  inTurns(
    store,
    (view) => servicesOf(view, stack),
    (service, view) => addService(samples, service, view),
  );

/** Lets an alerting rule leave previews out. */
export function addPreviews(samples: Samples, view: View, stack: string): void {
  for (const { value } of stack === '' ? PREVIEWS.all(view) : PREVIEWS.find(view, stack))
    samples.add('skein_preview_info', 1, value.stack, value.pattern);
}

export function addConditions(samples: Samples, conditions: readonly ServiceCondition[]): void {
  for (const { name, stack, state, endpoints } of conditions) {
    for (const each of SERVICE_STATES)
      samples.add('skein_service_state', each === state, name, stack, each);
    for (const endpoint of endpoints) {
      const labels = [name, stack, endpoint.kind, endpoint.name] as const;
      for (const each of ENDPOINT_STATES)
        samples.add('skein_service_endpoint_state', each === endpoint.state, ...labels, each);
    }
  }
}

const expiries = new WeakCache<Uint8Array, number>();

/** Undefined until a certificate has been issued. */
function expirySeconds(pem: Uint8Array | undefined): number | undefined {
  if (pem === undefined || pem.length === 0) return undefined;
  const seconds = expiries.get(pem) ?? new X509Certificate(pem).validToDate.getTime() / 1000;
  if (expiries.get(pem) === undefined) expiries.set(pem, seconds);
  return seconds;
}

const AVAILABILITY: Readonly<Record<number, string>> = {
  [NodeSpecAvailability.ACTIVE]: 'active',
  [NodeSpecAvailability.PAUSE]: 'pause',
  [NodeSpecAvailability.DRAIN]: 'drain',
};

function addNode(samples: Samples, node: Node, name: string): void {
  const isReady = node.status.state === NodeStatusState.READY;
  samples.add('skein_node_up', isReady && engineOutageOf(node.description) === undefined, name);
  const role = node.role === NodeRole.MANAGER ? 'manager' : 'worker';
  samples.add(
    'skein_node_info',
    1,
    name,
    node.id,
    role,
    AVAILABILITY[node.spec.availability] ?? '',
  );
  const expiry = expirySeconds(node.certificate.certificate);
  samples.add('skein_node_certificate_expiry_timestamp_seconds', expiry, name);
}

export async function addNodes(samples: Samples, store: Pick<Store, 'view'>): Promise<void> {
  const nameOf = store.view(nodeNames);
  await inTurns(
    store,
    (view) => view.nodes.all(),
    (node) => addNode(samples, node, nameOf(node.id)),
  );
  const [cluster] = store.view((view) => [...view.clusters.all()]);
  samples.add('skein_root_ca_expiry_timestamp_seconds', expirySeconds(cluster?.rootCa.caCert));
}

export function addRouteCertificates(samples: Samples, view: View): void {
  for (const { name, source, hosts, notAfterMs } of certificateStatuses(view, 0)) {
    if (hosts.length === 0 || notAfterMs === 0) continue;
    samples.add(
      'skein_route_certificate_expiry_timestamp_seconds',
      notAfterMs / 1000,
      name,
      source,
    );
  }
}

/** Every known code has a series, so that a problem that ends shows as 0. */
export function addProblems(samples: Samples, problems: readonly Problem[]): void {
  const byCode = Map.groupBy(problems, ({ code }) => code);
  for (const code of new Set([...PROBLEM_CODES, ...byCode.keys()])) {
    samples.add('skein_problems', byCode.get(code)?.length ?? 0, code);
  }
  for (const { code, kind, name, stack, since } of problems) {
    const seconds = millisOf(since) / 1000;
    samples.add('skein_problem_start_timestamp_seconds', seconds, code, kind, name, stack);
  }
}
