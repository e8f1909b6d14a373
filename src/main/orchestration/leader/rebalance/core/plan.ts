/** Chooses moves, in the order in which they can be made. The generators yield where other work may run. */
import type { Host } from '../../../../../shared/model/placement/host.ts';
import type { Gain, PlacedTask, Spread } from './spread.ts';

export type PlannedMove = {
  readonly spread: Spread;
  readonly task: PlacedTask;
  readonly to: Host;
  readonly gain: Gain;
};

export type Scope = {
  readonly spreads: readonly Spread[];
  /** Nodes that may give up tasks. */
  readonly sources: ReadonlySet<Host>;
  /** Nodes that may receive tasks. */
  readonly targets: readonly Host[];
};

type Choice = { readonly from: Host; readonly to: Host; readonly gain: Gain };

/** A service's improving moves, one for each group of equivalent sources. */
export function* choicesOf(spread: Spread, { sources, targets }: Scope): Generator<Choice, void> {
  for (const from of spread.sources((host) => sources.has(host))) {
    const best = spread.bestTarget(from, targets);
    if (best !== undefined) yield { from, ...best };
  }
}

/**
 * First spreads each service, which often evens out the nodes too, and then relieves the fullest nodes. A task
 * moves at most once in a plan. Changes the counts of the hosts and spreads as it goes.
 */
export function* planMoves(scope: Scope): Generator<PlannedMove | undefined, void> {
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false;
    for (const steps of [spreadServices(scope), relieveNodes(scope)]) {
      for (const move of steps) {
        hasMoved ||= move !== undefined;
        yield move;
      }
    }
  }
}

function taken(spread: Spread, choice: Choice | undefined): PlannedMove | undefined {
  if (choice === undefined) return undefined;
  const task = spread.move(choice.from, choice.to);
  return task && { spread, task, to: choice.to, gain: choice.gain };
}

function* spreadServices(scope: Scope): Generator<PlannedMove | undefined, void> {
  for (const spread of scope.spreads) {
    for (;;) {
      const choice = choicesOf(spread, scope).find(({ gain }) => gain !== 'load');
      const move = taken(spread, choice);
      yield move;
      if (move === undefined) break;
    }
  }
}

function* relieveNodes(scope: Scope): Generator<PlannedMove | undefined, void> {
  const open = new Set(scope.sources);
  for (;;) {
    const from = open.values().reduce<Host | undefined>(fuller, undefined);
    const targets = scope.targets.filter(({ tasks }) => tasks <= (from?.tasks ?? 0) - 2);
    if (from === undefined || targets.length === 0) return;
    let move: PlannedMove | undefined;
    for (const spread of scope.spreads.filter((each) => each.hasTaskOn(from))) {
      const best = spread.bestTarget(from, targets);
      move = taken(spread, best && { from, ...best });
      yield move;
      if (move !== undefined) break;
    }
    if (move === undefined) open.delete(from);
    yield undefined;
  }
}

const fuller = (a: Host | undefined, b: Host): Host =>
  a === undefined || b.tasks > a.tasks ? b : a;
