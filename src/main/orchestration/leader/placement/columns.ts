/**
 * One batch of task updates for the placement thread: collected in columns, and sent in the order
 * that the thread requires.
 */
import { Int32List } from '../../../../shared/kit/columns.ts';
import type { TaskClaims, ToPlacement } from '../../../../shared/lanes/placement.ts';
import type { PlacementShapes } from './shapes.ts';

export class PlacementColumns {
  /** Updates to tasks that the thread knows. */
  readonly refused = new Int32List();
  readonly inactive = new Int32List();
  readonly staying = new Int32List();
  readonly gone = new Int32List();
  /** Tasks that are being replaced. The thread already has them, or gets them in this batch. */
  readonly leaving = new Int32List();
  /** Tasks that are new to the thread. */
  readonly #held = [new Int32List(), new Int32List(), new Int32List(), new Int32List()] as const;
  readonly #claims: TaskClaims[] = [];
  readonly #confirm = [new Int32List(), new Int32List(), new Int32List()] as const;
  readonly #place = [new Int32List(), new Int32List()] as const;
  readonly #avoid: ToPlacement[] = [];

  held(task: number, shape: number, node: number, isActive: boolean): void {
    const [tasks, shapes, nodes, active] = this.#held;
    tasks.push(task);
    shapes.push(shape);
    nodes.push(node);
    active.push(isActive ? 1 : 0);
  }

  /** Adds the generic resources of a task that already has a node. */
  claims(held: TaskClaims): void {
    this.#claims.push(held);
  }

  confirm(task: number, shape: number, node: number): void {
    const [tasks, shapes, nodes] = this.#confirm;
    tasks.push(task);
    shapes.push(shape);
    nodes.push(node);
  }

  place(task: number, shape: number): void {
    const [tasks, shapes] = this.#place;
    tasks.push(task);
    shapes.push(shape);
  }

  avoid(task: number, nodes: readonly number[]): void {
    if (nodes.length > 0) this.#avoid.push({ t: 'avoid', task, nodes: Int32Array.from(nodes) });
  }

  /** Sends the batch. `shapes` sends the new tasks' shapes before the tasks. */
  send(shapes: PlacementShapes, send: (message: ToPlacement) => void): void {
    const { refused, inactive, staying, gone, leaving } = this;
    if (refused.length > 0) send({ t: 'refused', tasks: refused.copy() });
    if (inactive.length > 0) send({ t: 'inactive', tasks: inactive.copy() });
    if (staying.length > 0) send({ t: 'staying', tasks: staying.copy() });
    if (gone.length > 0) send({ t: 'gone', tasks: gone.copy() });
    shapes.sync(send);
    const [held, confirm, place] = [this.#held, this.#confirm, this.#place];
    if (held[0].length > 0) {
      send({
        t: 'held',
        tasks: held[0].copy(),
        shapes: held[1].copy(),
        nodes: held[2].copy(),
        active: Uint8Array.from(held[3].copy()),
        claims: this.#claims,
      });
    }
    if (leaving.length > 0) send({ t: 'leaving', tasks: leaving.copy() });
    if (confirm[0].length > 0) {
      send({
        t: 'confirm',
        tasks: confirm[0].copy(),
        shapes: confirm[1].copy(),
        nodes: confirm[2].copy(),
      });
    }
    for (const message of this.#avoid) send(message);
    if (place[0].length > 0) {
      send({ t: 'place', tasks: place[0].copy(), shapes: place[1].copy() });
    }
  }
}
