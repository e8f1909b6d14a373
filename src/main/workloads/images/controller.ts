/**
 * The leader's job for the image store. It removes unused images, and labels the Docker Engine nodes whose
 * companion serves images. Placement reads the label, which outlasts a change of leader.
 */
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { IMAGE_ENDPOINT_LABEL } from '../../../shared/model/images/stored-images.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import {
  type Enqueue,
  type Job,
  type JobTerm,
  type Reconciliation,
  resultOf,
} from '../../cluster/store/controller.ts';
import type { ImagesContext } from './context.ts';
import { prunable, referenceOf, removeUnused } from './retention.ts';

/** How long a companion may be away, as for its upgrade or after an election. */
export const ABSENCE_MS = 30_000;
const PRUNE_MS = 10 * 60_000;

const isLabelled = ({ spec }: Node): boolean => IMAGE_ENDPOINT_LABEL in spec.annotations.labels;

function relabelled(node: Node, serves: boolean): Node {
  const { [IMAGE_ENDPOINT_LABEL]: _, ...others } = node.spec.annotations.labels;
  const labels = serves ? { ...others, [IMAGE_ENDPOINT_LABEL]: 'companion' } : others;
  return { ...node, spec: { ...node.spec, annotations: { ...node.spec.annotations, labels } } };
}

/** No node is labelled until the image store is open. */
type Outside = Pick<ImagesContext, 'companionServes'> & { readonly isOpen: () => boolean };

export class ImagesController implements Job {
  readonly name = 'image store';
  readonly #term: JobTerm;
  readonly #outside: Outside;
  readonly #absentSince = new Map<string, number>();
  #enqueue: Enqueue | undefined;

  constructor(term: JobTerm, outside: Outside) {
    this.#term = term;
    this.#outside = outside;
  }

  start(enqueue: Enqueue): void {
    this.#enqueue = enqueue;
    enqueue('prune');
    this.checkLabels();
  }

  onChanges(): void {}

  checkLabels(): void {
    this.#enqueue?.('labels');
  }

  reconcile(key: string): Reconciliation {
    return key === 'prune' ? this.#prune() : this.#label();
  }

  *#prune(): Reconciliation {
    const { store, env, log } = this.#term;
    const due = store.view((view) => prunable(view, env.nowMs(), false));
    const images = (yield* resultOf(removeUnused(store, due))).map(referenceOf);
    if (images.length > 0) log.info({ images }, 'removed unused stored images');
    return env.nowMs() + PRUNE_MS;
  }

  *#label(): Reconciliation {
    const { store, env } = this.#term;
    if (!this.#outside.isOpen()) return undefined;
    for (const node of store.head((view) => [...view.nodes.all()].filter(isEngineNode))) {
      const serves = this.#serves(node);
      if (serves === isLabelled(node)) continue;
      yield (tx) => {
        const current = tx.nodes.get(node.id);
        if (current !== undefined) tx.nodes.update(relabelled(current, serves));
      };
    }
    return env.nowMs() + ABSENCE_MS / 3;
  }

  #serves(node: Node): boolean {
    const serves = this.#outside.companionServes(node.id);
    if (serves !== undefined || !isLabelled(node) || node.status.state !== NodeStatusState.READY) {
      this.#absentSince.delete(node.id);
      return serves ?? isLabelled(node);
    }
    const nowMs = this.#term.env.nowMs();
    return nowMs - this.#absentSince.getOrInsert(node.id, nowMs) < ABSENCE_MS;
  }
}
