/**
 * Shows what a profiled manager did in its longest event-loop iterations (*turns*), from its CPU
 * profile and the probe's timings.
 */
import { readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Turn } from './turns.ts';

/** The file with the probe's longest turns, in the directory of the CPU profiles. */
export const TURNS_FILE = 'turns.json';

/** The fields of V8's CPU profile format that are used here. Times are in microseconds. */
type Profile = {
  readonly startTime: number;
  readonly nodes: readonly ProfileNode[];
  readonly samples: readonly number[];
  readonly timeDeltas: readonly number[];
};
type ProfileNode = {
  readonly id: number;
  readonly callFrame: { readonly functionName: string; readonly url: string };
  readonly children?: readonly number[];
};

/** How many of the longest turns are printed, and how many functions for each. */
const REPORTED = { turns: 5, functions: 16 } as const;

function read(file: string): Profile {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- V8's own format
  return JSON.parse(readFileSync(file, 'utf8')) as Profile;
}

/** Reads the main thread's profile. That thread ran longest, so its file is the largest. */
function mainProfile(folder: string): Profile {
  const files = readdirSync(folder).filter((name) => name.endsWith('.cpuprofile'));
  const [largest = ''] = files
    .map((name) => join(folder, name))
    .toSorted((a, b) => statSync(b).size - statSync(a).size);
  return read(largest);
}

const nameOf = ({ callFrame: { functionName, url } }: ProfileNode): string =>
  `${functionName === '' ? '(anonymous)' : functionName} ${basename(url)}`;

/**
 * V8 labels the thread idle during the event loop's whole poll phase, even while native code runs
 * there for sockets, TLS and HTTP/2. The part of that time in which the loop was not waiting is
 * attributed to `POLLING`.
 */
const IDLE = '(idle)';
const POLLING = '(native code of the poll phase)';

type Within = {
  /** The turn's duration, without its idle time. */
  readonly allMs: number;
  /** Milliseconds of each function, callees included. */
  readonly byName: Map<string, number>;
};

function within(profile: Profile, turn: Turn): Within {
  const nodes = new Map(profile.nodes.map((node) => [node.id, node]));
  const parents = new Map<number, number>();
  for (const { id, children = [] } of profile.nodes) {
    for (const child of children) parents.set(child, id);
  }
  const byName = new Map<string, number>();
  const add = (name: string, ms: number): void =>
    void byName.set(name, (byName.get(name) ?? 0) + ms);
  let atMs = profile.startTime / 1000;
  for (const [i, sample] of profile.samples.entries()) {
    const ms = (profile.timeDeltas[i] ?? 0) / 1000;
    atMs += ms;
    if (atMs < turn.fromMs || atMs > turn.toMs) continue;
    const names = new Set<string>();
    for (let id: number | undefined = sample; id !== undefined; id = parents.get(id)) {
      const node = nodes.get(id);
      if (node?.callFrame.functionName === IDLE) names.add(POLLING);
      else if (node !== undefined) names.add(nameOf(node));
    }
    for (const name of names) add(name, ms);
  }
  add(POLLING, -Math.min(turn.idleMs, byName.get(POLLING) ?? 0));
  return { allMs: turn.toMs - turn.fromMs - turn.idleMs, byName };
}

/** Writes the main thread's profile with only the samples of these periods, and returns the file. */
export function writeTimedProfile(
  folder: string,
  periods: readonly Pick<Turn, 'fromMs' | 'toMs'>[],
): string {
  const profile = mainProfile(folder);
  const [samples, timeDeltas]: [number[], number[]] = [[], []];
  let atUs = profile.startTime;
  for (const [i, sample] of profile.samples.entries()) {
    const us = profile.timeDeltas[i] ?? 0;
    const atMs = (atUs += us) / 1000;
    if (!periods.some(({ fromMs, toMs }) => atMs >= fromMs && atMs <= toMs)) continue;
    samples.push(sample);
    timeDeltas.push(us);
  }
  const endTime = timeDeltas.reduce((sum, us) => sum + us, profile.startTime);
  const file = join(folder, 'main-timed.cpuprofile');
  writeFileSync(file, JSON.stringify({ ...profile, endTime, samples, timeDeltas }));
  return file;
}

/**
 * Yields a report of the functions in which each of the longest turns spent its time, callees
 * included.
 */
export function* longTurns(folder: string): Generator<string> {
  const profile = mainProfile(folder);
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- written by the probe
  const turns = JSON.parse(readFileSync(join(folder, TURNS_FILE), 'utf8')) as readonly Turn[];
  for (const turn of turns.toSorted((a, b) => b.cpuMs - a.cpuMs).slice(0, REPORTED.turns)) {
    const { allMs, byName } = within(profile, turn);
    const { cpuMs, gcMs } = turn;
    yield `a turn of ${cpuMs.toFixed(0)} ms (${allMs.toFixed(0)} by the wall, ${gcMs.toFixed(0)} of them the collector's)`;
    const most = [...byName].toSorted(([, a], [, b]) => b - a).slice(0, REPORTED.functions);
    for (const [name, ms] of most) yield `  ${ms.toFixed(0).padStart(4)} ms ${name}`;
  }
}
