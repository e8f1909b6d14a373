/** Measures the CPU use and thread wake-ups of the compared systems while they are idle. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Figure, figureOf, type Rounds, usageFigures } from './figures.ts';
import {
  cpuMsBetween,
  endedProgramsMs,
  threadStatuses,
  threadTimes,
  wakeUpsBetween,
} from './processes.ts';

/**
 * Rates per second: milliseconds of CPU time, of the processes and of the programs that they ran,
 * and wake-ups.
 */
type Activity = {
  readonly cpu: number;
  readonly programs: number;
  /** Wake-ups per second, by thread name. */
  readonly wakeUps: ReadonlyMap<string, number>;
};

export type IdleRound = { readonly own: Activity | undefined; readonly dockerd: Activity };

export async function activityOf(pids: readonly number[], windowMs: number): Promise<Activity> {
  const [times, statuses, programsMs] = [
    threadTimes(pids),
    threadStatuses(pids),
    endedProgramsMs(pids),
  ];
  const fromMs = performance.now();
  await sleep(windowMs);
  const seconds = (performance.now() - fromMs) / 1000;
  const wakeUps = [...wakeUpsBetween(statuses, threadStatuses(pids))];
  return {
    cpu: cpuMsBetween(times, threadTimes(pids)) / seconds,
    programs: (endedProgramsMs(pids) - programsMs) / seconds,
    wakeUps: new Map(wakeUps.map(([name, count]) => [name, count / seconds])),
  };
}

export function idleFigures(scenario: string, rounds: Rounds<IdleRound>): Figure[] {
  const figures = (
    metric: string,
    unit: string,
    pick: (activity: Activity) => number,
  ): Figure[] => {
    const usageOf = ({ own, dockerd }: IdleRound) => ({
      own: own && pick(own),
      dockerd: pick(dockerd),
    });
    const usages = new Map([...rounds].map(([side, samples]) => [side, samples.map(usageOf)]));
    return usageFigures({ scenario, metric, unit }, usages);
  };
  const skein = (rounds.get('skein') ?? []).flatMap(({ own }) => own?.wakeUps ?? []);
  const threads = [...new Set(skein.flatMap((counts) => [...counts.keys()]))].map((name) => {
    const samples = skein.map((counts) => counts.get(name) ?? 0);
    return figureOf({ scenario, metric: 'wake-ups', unit: '1/s' }, `skein thread ${name}`, samples);
  });
  return [
    ...figures('cpu', 'ms/s', ({ cpu }) => cpu),
    ...figures('cpu of programs', 'ms/s', ({ programs }) => programs),
    ...figures('wake-ups', '1/s', ({ wakeUps }) => wakeUps.values().reduce((a, b) => a + b, 0)),
    ...threads,
  ];
}
