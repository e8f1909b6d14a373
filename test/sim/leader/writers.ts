/**
 * Who writes what: each field, and each step of a task, has one writer among the parts of a leader. So it does not
 * matter in which order they come.
 */
import assert from 'node:assert/strict';
import type { Controller, Reconciliation } from '../../../src/main/cluster/store/controller.ts';
import type {
  Store,
  TaskPatch,
  Transaction,
  WritableTable,
} from '../../../src/main/cluster/store/transaction.ts';
import type { Task } from '../../../src/shared/wire/gen/objects.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import { nameIn } from './choices.ts';

/** Changes in one write of a controller. */
const CHANGES_MAX = 100;

type Rights = {
  readonly creates?: boolean;
  readonly removes?: boolean;
  /** Fields of a task that it may write. */
  readonly task?: readonly (keyof TaskPatch)[];
  /** From which state to which it may take a task. */
  readonly takes?: (from: TaskState, to: TaskState) => boolean;
  readonly node?: readonly string[];
  readonly service?: readonly string[];
  readonly network?: readonly string[];
};

const { PENDING, ASSIGNED, REJECTED, SHUTDOWN, ORPHANED } = TaskState;
const UPDATE = ['updateStatus', 'spec', 'specVersion', 'previousSpec', 'previousSpecVersion'];

const RIGHTS: Readonly<Record<string, Rights>> = {
  services: { creates: true, task: ['desiredState'], service: UPDATE },
  rebalance: { creates: true },
  history: { removes: true },
  volumes: {},
  runs: {},
  releases: { service: ['spec'] },
  'replaced specs': {},
  'volume moves': {},
  'bind mounts': {},
  'sent directories': { task: ['desiredState'] },
  'changed files': {},
  'anonymous volumes': {},
  constraints: { takes: (from, to) => from >= ASSIGNED && to === REJECTED },
  groups: { takes: (from, to) => from >= ASSIGNED && to === REJECTED },
  schedule: { service: ['jobStatus', 'updateStatus'] },
  allocation: {
    task: ['networks', 'endpoint'],
    takes: (from, to) => from < PENDING && (to === PENDING || to === SHUTDOWN),
    node: ['attachments'],
    service: ['endpoint'],
    network: ['driverState', 'ipam'],
  },
  placement: {
    task: ['nodeId', 'assignedGenericResources'],
    takes: (from, to) => from < ASSIGNED && (to === ASSIGNED || to === SHUTDOWN),
  },
  dispatcher: { takes: (from) => from >= ASSIGNED },
  nodes: {
    takes: (from, to) => from >= ASSIGNED && to === ORPHANED,
    node: ['status', 'description'],
  },
};

/** What anybody may say. */
const WORDS: ReadonlySet<string> = new Set(['status', 'state', 'message', 'err']);

/** The store as this part of the leader has it. */
export function storeOf(writer: string, store: Store): Store {
  return over(store, {
    update: (fn) => store.update((tx) => fn(watched(writer, tx))),
    batch: (items, each, failed) =>
      store.batch(items, (tx, item) => each(watched(writer, tx), item), failed),
  });
}

/** Called after tasks were created from a template. If it throws, the write fails. */
type OnCreate = (template: Init<Task>) => void;

/** The controller, whose writes are watched. */
export function watchedController(controller: Controller, onCreate?: OnCreate): Controller {
  const { name } = controller;
  return {
    ...(controller.open && { open: (enqueue) => controller.open?.(enqueue) ?? assert.fail() }),
    ...(controller.canBatch && { canBatch: controller.canBatch }),
    name,
    hasUnlimitedWaits: controller.hasUnlimitedWaits === true,
    get ignoresTasks() {
      return controller.ignoresTasks;
    },
    onChanges: (changes, enqueue) => controller.onChanges(changes, enqueue),
    *reconcile(key, enqueue, more): Reconciliation {
      const reconcile = controller.reconcile(key, enqueue, more);
      try {
        for (;;) {
          const { done, value } = reconcile.next();
          if (done === true) return value;
          yield typeof value === 'function' ? (tx) => value(watched(name, tx, onCreate)) : value;
        }
      } finally {
        reconcile.return(undefined);
      }
    },
  };
}

function watched(writer: string, tx: Transaction, onCreate?: OnCreate): Transaction {
  const rights = RIGHTS[writer];
  assert(rights !== undefined, `${writer} writes`);
  const { tasks } = tx;
  let changes = 0;
  const count = (more = 1): void => {
    changes += more;
    assert.ok(changes <= CHANGES_MAX, `${writer} makes ${changes} changes in one write`);
  };
  return over(tx, {
    tasks: over(tasks, {
      createMany: (template, rows) => {
        assert.ok(rights.creates, `${writer} creates tasks`);
        count(rows.length);
        tasks.createMany(template, rows);
        onCreate?.(template);
      },
      patch: (id, patch, place) => {
        count();
        const from = tasks.get(id, place)?.state ?? TaskState.NEW;
        checkPatch(writer, rights, from, patch);
        tasks.patch(id, patch, place);
      },
      remove: (id) => {
        assert.ok(rights.removes, `${writer} removes tasks`);
        count();
        tasks.remove(id);
      },
    }),
    nodes: watchedTable(writer, rights.node, tx.nodes),
    services: watchedTable(writer, rights.service, tx.services),
    networks: watchedTable(writer, rights.network, tx.networks),
  });
}

function checkPatch(writer: string, rights: Rights, from: TaskState, patch: TaskPatch): void {
  for (const field of Object.keys(patch)) {
    const mayWrite = WORDS.has(field) || rights.task?.some((own) => own === field) === true;
    assert.ok(mayWrite, `${writer} writes ${field} of a task`);
  }
  const to = patch.status?.state ?? patch.state ?? from;
  const step = `${nameIn(TaskState, from)} to ${nameIn(TaskState, to)}`;
  assert.ok(from === to || rights.takes?.(from, to), `${writer} takes a task from ${step}`);
}

function watchedTable<K extends 'node' | 'service' | 'network'>(
  writer: string,
  fields: readonly string[] = [],
  table: WritableTable<K>,
): WritableTable<K> {
  return over<WritableTable<K>>(table, {
    update(object) {
      const old = new Map(Object.entries(table.get(object.id) ?? {}));
      for (const [field, value] of Object.entries(object)) {
        const mayWrite = old.get(field) === value || fields.includes(field);
        assert.ok(mayWrite, `${writer} writes ${field} of ${object.id}`);
      }
      table.update(object);
    },
  });
}

/** `target` with some methods of its own. */
function over<T extends object>(target: T, own: Partial<T>): T {
  return new Proxy(target, {
    get(_, key) {
      if (Object.hasOwn(own, key)) return Reflect.get(own, key);
      const value: unknown = Reflect.get(target, key);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}
