/** A committed change as clients may see it: encoded, without keys or secret data, with the fields that filters read. */
import type { Task } from '../../../shared/wire/gen/objects.ts';
import type { IndexEntry } from '../../../shared/wire/gen/types.ts';
import { StoreObject, WatchActionKind } from '../../../shared/wire/gen/watch.ts';
import { Writer } from '../../../shared/wire/runtime.ts';
import { redactedCluster } from '../control/redacted-cluster.ts';
import { redactedSecret } from '../control/secrets.ts';
import { SCHEMAS } from '../../cluster/store/schema.ts';
import type { Change, ObjectChange, TaskChange } from '../../cluster/store/transaction.ts';
import type { Kind, ObjectKind, ObjectTypes, TaskRow } from '../../cluster/store/view.ts';

/** The fields that are set depend on the kind. */
export type EventFields = {
  readonly id: string;
  readonly name?: string;
  readonly indices?: readonly IndexEntry[];
  readonly serviceId?: string;
  readonly nodeId?: string;
  readonly slot?: number;
  readonly desiredState?: number;
  readonly role?: number;
  readonly membership?: number;
  readonly resourceKind?: string;
};

export type WatchEvent = {
  readonly kind: Kind;
  readonly action: WatchActionKind;
  readonly fields: EventFields;
  /** An encoded `StoreObject`. */
  readonly object: Uint8Array;
  /** The same before an update, if a reader wanted it when the change was committed. */
  readonly oldObject: Uint8Array | undefined;
};

const ACTIONS = {
  create: WatchActionKind.WATCH_ACTION_CREATE,
  update: WatchActionKind.WATCH_ACTION_UPDATE,
  remove: WatchActionKind.WATCH_ACTION_REMOVE,
} as const;

/** Tags of the length-delimited fields that are written here. */
const TAG = { task: 0x22, events: 0x0a, version: 0x12, object: 0x12, oldObject: 0x1a } as const;
/** Field 1 as a varint: `Event.action` and `Version.index`. */
const FIRST_VARINT_TAG = 0x08;

const writer = new Writer(4096);

/** Undefined for a change that clients do not see: that of an internal secret. */
export function eventOf(change: Change, withOldObject: boolean): WatchEvent | undefined {
  if (change.kind === 'task') return taskEvent(change, withOldObject);
  if (change.kind === 'secret' && change.object.internal) return undefined;
  return {
    kind: change.kind,
    action: ACTIONS[change.action],
    fields: fieldsOf(change),
    object: encodeObject(change.kind, change.object),
    oldObject:
      withOldObject && change.action === 'update'
        ? encodeObject(change.kind, change.old)
        : undefined,
  };
}

function taskEvent(change: TaskChange, withOldObject: boolean): WatchEvent {
  const { id, serviceId, nodeId, slot, desiredState } = change.object;
  return {
    kind: 'task',
    action: ACTIONS[change.action],
    fields: { id, serviceId, nodeId, slot, desiredState },
    object: encodeTask(change.object),
    oldObject: withOldObject && change.action === 'update' ? encodeTask(change.old) : undefined,
  };
}

function encodeTask(row: TaskRow): Uint8Array {
  row.write(writer);
  writer.close(0);
  writer.varint(TAG.task);
  return writer.finish();
}

/** Every kind is listed, so that a new one needs a decision about what clients may see of it. */
const PUBLIC: { readonly [K in ObjectKind]: (object: ObjectTypes[K]) => StoreObject['object'] } = {
  cluster: (value) => ({ case: 'cluster', value: redactedCluster(value) }),
  secret: (value) => ({ case: 'secret', value: redactedSecret(value) }),
  node: (value) => ({ case: 'node', value }),
  service: (value) => ({ case: 'service', value }),
  network: (value) => ({ case: 'network', value }),
  config: (value) => ({ case: 'config', value }),
  resource: (value) => ({ case: 'resource', value }),
  extension: (value) => ({ case: 'extension', value }),
  volume: (value) => ({ case: 'volume', value }),
};

const encodeObject = <K extends ObjectKind>(kind: K, object: ObjectTypes[K]): Uint8Array =>
  StoreObject.encode({ object: PUBLIC[kind](object) });

function commonFields<K extends ObjectKind>(kind: K, object: ObjectTypes[K]): EventFields {
  const schema = SCHEMAS[kind];
  return { id: object.id, name: schema.name(object) ?? '', indices: schema.custom(object) };
}

function fieldsOf({ kind, object }: ObjectChange): EventFields {
  const common = commonFields(kind, object);
  if (kind === 'node') return { ...common, role: object.role, membership: object.spec.membership };
  return kind === 'resource' ? { ...common, resourceKind: object.kind } : common;
}

/** The name and custom indices of an event's object. Those of a task are decoded only when a filter needs them. */
export function annotationsOf(event: WatchEvent): Pick<Task['annotations'], 'name' | 'indices'> {
  const { name = '', indices = [] } = event.fields;
  if (event.kind !== 'task') return { name, indices };
  const { object } = StoreObject.decode(event.object);
  return object?.case === 'task' ? object.value.annotations : { name, indices };
}

/** An encoded `WatchMessage`. */
export function encodeMessage(
  events: readonly WatchEvent[],
  options: { readonly withOldObjects: boolean; readonly version: number | undefined },
): Uint8Array {
  if (options.version !== undefined) {
    writer.varint(options.version);
    writer.varint(FIRST_VARINT_TAG);
    writer.close(0);
    writer.varint(TAG.version);
  }
  for (const { action, object, oldObject } of events.toReversed()) {
    const flag = writer.length;
    if (options.withOldObjects && oldObject !== undefined) {
      writer.bytes(oldObject);
      writer.varint(TAG.oldObject);
    }
    writer.bytes(object);
    writer.varint(TAG.object);
    writer.varint(action);
    writer.varint(FIRST_VARINT_TAG);
    writer.close(flag);
    writer.varint(TAG.events);
  }
  return writer.finish();
}
