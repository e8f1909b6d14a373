/** The event of a committed change. Kinds, actions and attribute names are those of Docker's events. */
import { timestampOf } from '../../../shared/model/time.ts';
import type { ClusterEvent } from '../../../shared/wire/gen/events.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import {
  NodeRole,
  NodeStatusState,
  UpdateStatusUpdateState,
} from '../../../shared/wire/gen/types.ts';
import type { Change, ObjectChange } from '../../cluster/store/transaction.ts';

type Attributes = Readonly<Record<string, string>>;

/** The values whose changes an event reports. Undefined where the object has none. */
type Tracked<T> = Readonly<Record<string, (object: T) => string | undefined>>;

const nameIn = (values: Readonly<Record<string, number>>, value?: number): string | undefined =>
  Object.keys(values)
    .find((name) => values[name] === value)
    ?.toLowerCase();

const SERVICE: Tracked<Service> = {
  image: ({ spec: { task } }) =>
    task.runtime?.case === 'container' ? task.runtime.value.image : undefined,
  replicas: ({ spec: { mode } }) =>
    mode?.case === 'replicated' ? String(mode.value.replicas) : undefined,
  updatestate: ({ updateStatus }) => nameIn(UpdateStatusUpdateState, updateStatus?.state),
};

const NODE: Tracked<Node> = {
  availability: ({ spec }) => nameIn(NodeSpecAvailability, spec.availability),
  desiredRole: ({ spec }) => nameIn(NodeRole, spec.desiredRole),
  role: ({ role }) => nameIn(NodeRole, role),
  state: ({ status }) => nameIn(NodeStatusState, status.state),
};

function differences<T>(tracked: Tracked<T>, old: T, current: T): Attributes {
  const attributes: Record<string, string> = {};
  for (const [name, read] of Object.entries(tracked)) {
    const [before, after] = [read(old), read(current)];
    if (after === undefined || after === before) continue;
    if (before !== undefined) attributes[`${name}.old`] = before;
    attributes[`${name}.new`] = after;
  }
  return attributes;
}

/** Undefined for an object that has no events. */
function attributesOf(change: ObjectChange): Attributes | undefined {
  if (change.kind === 'service') {
    const changed = change.action === 'update' && differences(SERVICE, change.old, change.object);
    return { name: change.object.spec.annotations.name, ...changed };
  }
  if (change.kind === 'node') {
    const changed = change.action === 'update' && differences(NODE, change.old, change.object);
    return { name: change.object.description?.hostname ?? '', ...changed };
  }
  const isPublicSecret = change.kind === 'secret' && !change.object.internal;
  if (change.kind === 'network' || change.kind === 'config' || isPublicSecret) {
    return { name: change.object.spec.annotations.name };
  }
  return undefined;
}

/** The time is the leader's, except for a removal: the store records none, so it is `nowMs`. */
export function describe(change: Change, nowMs: () => number): ClusterEvent | undefined {
  if (change.kind === 'task') return undefined;
  const attributes = attributesOf(change);
  if (attributes === undefined) return undefined;
  const { kind, action, object } = change;
  const stored = action === 'remove' ? undefined : object.meta.updatedAt;
  return { kind, action, objectId: object.id, attributes, time: stored ?? timestampOf(nowMs()) };
}
