/** The `Operator` service: changes of services and nodes that take no spec from the caller. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import {
  specAfterRestart,
  specAfterScale,
  specAfterStart,
} from '../../../shared/rpc/operator-changes.ts';
import { found, required } from '../../../shared/rpc/refusals.ts';
import { UpdateServiceRequestRollback } from '../../../shared/wire/gen/control.ts';
import type {
  FailedUpdate,
  NodeActionResponse,
  ServiceActionResponse,
} from '../../../shared/wire/gen/operator.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { authorOf } from '../../cluster/rpc/author.ts';
import type { Handlers } from '../../cluster/rpc/service.ts';
import { releaseService } from '../../workloads/volumes/backups/held-services.ts';
import { setUnlockKey } from './clusters.ts';
import type { ControlContext } from './context.ts';
import { getRebalancePlan, moveTask } from './rebalance.ts';
import { updateService } from './services.ts';
import { stoppedSpec } from '../../../shared/model/stopped.ts';

const { NONE, PREVIOUS } = UpdateServiceRequestRollback;
const { ACTIVE, DRAIN, PAUSE } = NodeSpecAvailability;

type Rollback = {
  readonly rollback: UpdateServiceRequestRollback;
  readonly failed?: FailedUpdate | undefined;
  readonly author?: string | undefined;
};

export function operatorHandlers(context: ControlContext): Handlers<'Operator'> {
  return {
    ScaleService: ({ serviceId, replicas }) =>
      changeService(context, serviceId, (spec) => specAfterScale(spec, replicas)),
    RestartService: ({ serviceId }) => startService(context, serviceId, specAfterRestart),
    StopService: ({ serviceId }) => changeService(context, serviceId, stoppedSpec),
    StartService: ({ serviceId }) => startService(context, serviceId, specAfterStart),
    RollbackService: ({ serviceId, failed }, caller, call) => {
      const author = authorOf(caller, call);
      return changeService(context, serviceId, (spec) => spec, {
        rollback: PREVIOUS,
        failed,
        author,
      });
    },
    DrainNode: ({ nodeId }) => setAvailability(context, nodeId, DRAIN),
    PauseNode: ({ nodeId }) => setAvailability(context, nodeId, PAUSE),
    ActivateNode: ({ nodeId }) => setAvailability(context, nodeId, ACTIVE),
    GetRebalancePlan: (request, _caller, { signal }) => getRebalancePlan(context, request, signal),
    MoveTask: (request) => moveTask(context, request),
    SetUnlockKey: (request) => setUnlockKey(context, request),
  };
}

/** Reads and writes in one turn, so no other change comes between and the caller needs no version. */
async function changeService(
  context: ControlContext,
  serviceId: string,
  change: (spec: ServiceSpec) => ServiceSpec,
  { rollback, ...options }: Rollback = { rollback: NONE },
): Promise<ServiceActionResponse> {
  const id = required(serviceId, 'the service ID');
  const stored = context.store.head((view) => found(view.services.get(id), 'service', id));
  const spec = change(stored.spec);
  if (rollback === NONE && deepEqual(spec, stored.spec)) {
    return await context.store.update(() => ({ service: stored, changed: false }));
  }
  const request = { serviceId, serviceVersion: stored.meta.version, spec, rollback };
  return { service: await updateService(context, request, options), changed: true };
}

/** Also ends a restored cluster's hold (BAK140). That comes second, or a restart would start the earlier tasks too. */
async function startService(
  context: ControlContext,
  serviceId: string,
  change: (spec: ServiceSpec) => ServiceSpec,
): Promise<ServiceActionResponse> {
  const { service, changed } = await changeService(context, serviceId, change);
  const wasHeld = await context.store.update((tx) => releaseService(tx, service));
  return { service, changed: changed || wasHeld };
}

function setAvailability(
  { store }: ControlContext,
  nodeId: string,
  availability: NodeSpecAvailability,
): Promise<NodeActionResponse> {
  const id = required(nodeId, 'the node ID');
  return store.update((tx) => {
    const node = found(tx.nodes.get(id), 'node', id);
    const changed = node.spec.availability !== availability;
    if (changed) tx.nodes.update({ ...node, spec: { ...node.spec, availability } });
    return { node: found(tx.nodes.get(id), 'node', id), changed };
  });
}
