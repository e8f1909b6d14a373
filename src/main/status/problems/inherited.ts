/** The problems that alerts have sent and not resolved. A new leader starts from them, because their evidence may have gone with the old one (PRB52). */
import { type ProblemCode, problemKey } from '../../../shared/model/monitoring/problems.ts';
import { allAlerts, stateOf } from '../alert-records/stored.ts';
import type { View } from '../../cluster/store/view.ts';

export class InheritedProblems {
  readonly #prefix: string;
  #taken = new Set<string>();

  constructor(code: ProblemCode) {
    this.#prefix = problemKey(code, 'service', '');
  }

  /** The IDs of their services. Each problem is returned once, so that one that has ended does not come back. */
  take(view: View): string[] {
    const open = new Map(
      allAlerts(view)
        .map(({ id }) => stateOf(view, id))
        .flatMap((state) => [...state.open, ...(state.pending?.firing ?? [])])
        .filter(({ key }) => key.startsWith(this.#prefix))
        .map(({ key, sinceMs }) => [`${key} ${sinceMs}`, key.slice(this.#prefix.length)]),
    );
    const fresh = [...open].flatMap(([item, id]) => (this.#taken.has(item) ? [] : id));
    this.#taken = new Set(open.keys());
    return fresh;
  }
}
