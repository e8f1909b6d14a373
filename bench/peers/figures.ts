/**
 * Turns a row's samples into figures: one for each compared system (*subject*), and ratios within
 * each round.
 */
import type { Label } from '../kit/bench.ts';
import { judge } from '../kit/goal-table.ts';
import { figure, goalText } from '../kit/lines.ts';
import { ratios, short } from '../kit/stats.ts';
import { PEER_TARGETS } from './targets.ts';

export type Figure = { readonly label: Label; readonly samples: readonly number[] };

/** A sample for each round, by the subject's name. */
export type Rounds<T> = ReadonlyMap<string, readonly T[]>;

/**
 * A subject's resource use: that of its own processes (undefined if it has none), and of its
 * dockerd.
 */
export type Usage = { readonly own: number | undefined; readonly dockerd: number };

type Kind = Pick<Label, 'scenario' | 'metric' | 'unit'>;

export function figureOf(kind: Kind, side: string, samples: readonly number[]): Figure {
  const target = PEER_TARGETS.find(
    (row) => row.scenario.test(kind.scenario) && row.side === side && row.metric === kind.metric,
  );
  return { label: { ...kind, side, better: 'less', goal: target?.goal }, samples };
}

/**
 * Returns a figure for each compared system's time, and for Skein's time divided by each other
 * system's in the same round.
 */
export function timeFigures(scenario: string, unit: 'ms' | 's', rounds: Rounds<number>): Figure[] {
  const kind = { scenario, metric: 'wall', unit };
  const skein = rounds.get('skein');
  const times = [...rounds].map(([side, samples]) =>
    figureOf(kind, side, unit === 's' ? samples.map((ms) => ms / 1000) : samples),
  );
  const compared = [...rounds].flatMap(([side, samples]) => {
    if (skein === undefined || side === 'skein') return [];
    return [figureOf({ ...kind, unit: 'x' }, `skein / ${side}`, ratios(skein, samples))];
  });
  return [...times, ...compared];
}

/**
 * Returns three figures for each compared system: the use of its own processes, that of its
 * dockerd, and their sum minus the use of a dockerd under plain `docker run`. Only the third can be
 * compared with Swarm, which runs inside dockerd.
 */
export function usageFigures(kind: Kind, rounds: Rounds<Usage>): Figure[] {
  const plain = rounds.get('docker run');
  const own = [...rounds].flatMap(([side, samples]) => {
    const values = samples.flatMap((usage) => usage.own ?? []);
    return values.length === 0 ? [] : [figureOf(kind, side, values)];
  });
  const engines = [...rounds].map(([side, samples]) => {
    const values = samples.map(({ dockerd }) => dockerd);
    return figureOf(kind, `${side} dockerd`, values);
  });
  const added = [...rounds].flatMap(([side, samples]) => {
    if (plain === undefined || side === 'docker run') return [];
    const values = samples.map(
      (usage, round) => (usage.own ?? 0) + usage.dockerd - (plain[round]?.dockerd ?? Number.NaN),
    );
    return [figureOf(kind, `${side} adds`, values)];
  });
  return [...own, ...engines, ...added];
}

/** A line for each target: met, missed or not measured. */
export function targetLines(figures: readonly Figure[]): string[] {
  const lines = figures.map(({ label, samples }) => figure('peers', label, samples, Number.NaN));
  return PEER_TARGETS.map((row) => {
    const { result, measured } = judge(row, lines);
    const text = `${result.padEnd(12)} ${row.work} ${goalText(row.goal, short)} ${row.unit}`;
    return measured === '' ? text : `${text}, measured ${measured}`;
  });
}
