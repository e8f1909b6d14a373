/** How each row of `peers` is measured. Every row begins and ends with an engine that has no containers. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Figure, type Rounds, timeFigures, type Usage, usageFigures } from './figures.ts';
import { activityOf, idleFigures, type IdleRound } from './idle.ts';
import { rotated, type Row } from './plan.ts';
import {
  allProcesses,
  cpuMsBetween,
  type Memory,
  threadTimes,
  totalMemory,
  withDescendants,
} from './processes.ts';
import type { Service, Subject } from './subject.ts';
import { SCENARIOS, UPDATE } from './targets.ts';

export type Setting = {
  readonly subjects: readonly Subject[];
  readonly rounds: number;
  /** How long a subject stays idle before its memory is read. */
  readonly settleMs: number;
  /** How long one measurement of idle CPU use lasts. */
  readonly windowMs: number;
};

/** After a container has run this long, no orchestrator treats its exit as part of a crash loop. */
const STEADY_MS = 10_000;
const EARLY = { afterMs: 1000, restartDelayMs: 100 } as const;

const QUIET = { windowMs: 100, cores: 0.1, attempts: 30 } as const;

const ownProcesses = ({ pid }: Subject): number[] =>
  pid === undefined ? [] : withDescendants(pid, allProcesses());

/** Waits, for at most three seconds, until no subject still uses CPU for an earlier measurement. */
async function untilQuiet(subjects: readonly Subject[]): Promise<void> {
  const pids = subjects.flatMap(({ pid, host }) => [host.engine.pid, pid ?? []].flat());
  for (let attempt = 0; attempt < QUIET.attempts; attempt += 1) {
    const before = threadTimes(pids);
    await sleep(QUIET.windowMs);
    if (cpuMsBetween(before, threadTimes(pids)) < QUIET.cores * QUIET.windowMs) return;
  }
}

let services = 0;

type Started = { service: Service; wallMs: number; containers: readonly string[] };

async function start(subject: Subject, replicas: number, restartDelayMs = 0): Promise<Started> {
  const service = { name: `bench-${(services += 1)}`, replicas, restartDelayMs };
  const wallMs = await subject.host.timeStarts(replicas, () => subject.create(service));
  return { service, wallMs, containers: await subject.host.expectRunning(replicas) };
}

async function remove(subject: Subject, service: Service): Promise<void> {
  await subject.remove(service);
  await subject.host.untilEmpty();
}

/**
 * Starts and removes a small service, to warm the page cache and complete the subject's one-time
 * setup.
 */
export async function warmUp(subject: Subject): Promise<void> {
  await remove(subject, (await start(subject, 3)).service);
}

async function inTurns<T>(
  { subjects, rounds }: Setting,
  turn: (subject: Subject, round: number) => Promise<T>,
): Promise<Rounds<T>> {
  const samples = new Map(subjects.map(({ name }): [string, T[]] => [name, []]));
  for (let round = 0; round < rounds; round += 1) {
    for (const subject of rotated(subjects, round)) {
      await untilQuiet(subjects);
      samples.get(subject.name)?.push(await turn(subject, round));
    }
  }
  return samples;
}

function starts(setting: Setting, replicas: number): Promise<Rounds<number>> {
  return inTurns(setting, async (subject) => {
    const { service, wallMs } = await start(subject, replicas);
    await remove(subject, service);
    return wallMs;
  });
}

const orchestrators = (setting: Setting): Setting => ({
  ...setting,
  subjects: setting.subjects.filter(({ update }) => update !== undefined),
});

async function rollingUpdate(subject: Subject): Promise<number> {
  const { service, containers } = await start(subject, UPDATE.replicas);
  // Wait until the service counts as running, since Swarm and Nomad report task states in batches.
  await sleep(750);
  const wallMs = await subject.host.timeStarts(service.replicas, () => subject.update?.(service));
  const after = await subject.host.expectRunning(service.replicas);
  assert(!after.some((id) => containers.includes(id)), `${subject.name} kept an old container`);
  await remove(subject, service);
  return wallMs;
}

/**
 * Times the replacement of a killed container. Each round kills a different replica, so that the
 * restarts do not count as a crash loop.
 */
async function recoveries(setting: Setting): Promise<Rounds<number>> {
  const started = new Map<Subject, Started>();
  for (const subject of setting.subjects)
    started.set(subject, await start(subject, setting.rounds));
  await sleep(STEADY_MS);
  const samples = await inTurns(setting, async (subject, round) => {
    const { host } = subject;
    const pid = await host.pidOf(started.get(subject)?.containers[round] ?? '');
    const wallMs = await host.timeStarts(1, () => process.kill(pid, 'SIGKILL'));
    await host.expectRunning(setting.rounds);
    return wallMs;
  });
  for (const [subject, { service }] of started) await remove(subject, service);
  return samples;
}

async function earlyKill(subject: Subject): Promise<number> {
  const { host } = subject;
  const { service, containers } = await start(subject, 1, EARLY.restartDelayMs);
  const [pid] = await Promise.all([host.pidOf(containers[0] ?? ''), sleep(EARLY.afterMs)]);
  const wallMs = await host.timeStarts(1, () => process.kill(pid, 'SIGKILL'));
  await remove(subject, service);
  return wallMs;
}

/**
 * Times the replacement of a container that is killed early. Nomad is left out, because it adds
 * jitter to a restart delay.
 */
function earlyKills(setting: Setting): Promise<Rounds<number>> {
  const subjects = orchestrators(setting).subjects.filter(({ name }) => name !== 'nomad');
  return inTurns({ ...setting, subjects }, earlyKill);
}

const fromCompose = (setting: Setting): Setting => ({
  ...setting,
  subjects: setting.subjects.flatMap((each) => (each.compose ? { ...each, ...each.compose } : [])),
});

type MemoryRound = { readonly own: Memory | undefined; readonly dockerd: Memory };

function memoryOf(subject: Subject): MemoryRound {
  const own = subject.pid === undefined ? undefined : totalMemory(ownProcesses(subject));
  return { own, dockerd: totalMemory([subject.host.engine.pid]) };
}

function memoryFigures(scenario: string, rounds: Rounds<MemoryRound>): Figure[] {
  const figures = (metric: string, kind: keyof Memory): Figure[] => {
    const usageOf = ({ own, dockerd }: MemoryRound): Usage => ({
      own: own?.[kind],
      dockerd: dockerd[kind],
    });
    const usages = new Map([...rounds].map(([side, samples]) => [side, samples.map(usageOf)]));
    return usageFigures({ scenario, metric, unit: 'MiB' }, usages);
  };
  return [...figures('memory', 'pss'), ...figures('private', 'private')];
}

async function idleRound(subject: Subject, windowMs: number): Promise<IdleRound> {
  const [own, dockerd] = await Promise.all([
    subject.pid === undefined ? undefined : activityOf(ownProcesses(subject), windowMs),
    activityOf([subject.host.engine.pid], windowMs),
  ]);
  return { own, dockerd };
}

/** Measures the idle systems. They do not disturb each other, so all are measured at once. */
async function idle({ subjects, rounds, settleMs, windowMs }: Setting): Promise<Figure[]> {
  await sleep(settleMs);
  const activity = new Map(subjects.map(({ name }): [string, IdleRound[]] => [name, []]));
  const memory = new Map(subjects.map(({ name }): [string, MemoryRound[]] => [name, []]));
  for (let round = 0; round < rounds; round += 1) {
    await Promise.all(
      subjects.map(async (each) => activity.get(each.name)?.push(await idleRound(each, windowMs))),
    );
    for (const each of subjects) memory.get(each.name)?.push(memoryOf(each));
  }
  return [...memoryFigures(SCENARIOS.idle, memory), ...idleFigures(SCENARIOS.idle, activity)];
}

/**
 * Measures memory with 100 containers. Nothing is timed, so each subject starts its containers
 * while the previous one settles.
 */
async function hundred({ subjects, rounds, settleMs }: Setting): Promise<Figure[]> {
  const memory = new Map(subjects.map(({ name }): [string, MemoryRound[]] => [name, []]));
  for (let round = 0; round < rounds; round += 1) {
    let previous: Promise<unknown> = Promise.resolve();
    await Promise.all(
      rotated(subjects, round).map(async (subject) => {
        const started = previous.then(() => start(subject, 100));
        previous = started;
        const { service } = await started;
        await sleep(settleMs);
        memory.get(subject.name)?.push(memoryOf(subject));
        await subject.host.expectRunning(service.replicas);
        await remove(subject, service);
      }),
    );
  }
  return memoryFigures(SCENARIOS.hundred, memory);
}

export const MEASURE: Readonly<Record<Row, (setting: Setting) => Promise<Figure[]>>> = {
  idle,
  one: async (setting) => timeFigures(SCENARIOS.one, 'ms', await starts(setting, 1)),
  thirty: async (setting) => timeFigures(SCENARIOS.thirty, 's', await starts(setting, 30)),
  update: async (setting) =>
    timeFigures(SCENARIOS.update, 's', await inTurns(orchestrators(setting), rollingUpdate)),
  recovery: async (setting) =>
    timeFigures(SCENARIOS.recovery, 'ms', await recoveries(orchestrators(setting))),
  early: async (setting) => timeFigures(SCENARIOS.early, 'ms', await earlyKills(setting)),
  compose: async (setting) =>
    timeFigures(SCENARIOS.compose, 'ms', await recoveries(fromCompose(setting))),
  hundred,
};
