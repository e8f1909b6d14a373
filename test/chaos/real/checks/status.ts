/** Checks that `skein problems` and the alerts tell the truth. */
import { isCrash } from '../../../../src/shared/model/monitoring/problems.ts';
import {
  CLUSTER_PORTS,
  HOST_NAMES,
  type Observations,
  type Path,
  type ProblemList,
  type StepRecord,
  UNKNOWN_DATA,
  type Violation,
} from '../observations.ts';
import {
  describeOutage,
  describeQueues,
  goalOf,
  type Outage,
  outagesOf,
  rebootsAllManagers,
  samplesOf,
} from './outages.ts';

const UNEXPLAINED_MS = 20_000;
/** For the time that a node's report takes, and between two lists. */
const SLACK_MS = 10_000;
const UNALERTED_MS = 30_000;

export const VISITOR_PATHS: readonly Path[] = ['port', 'route', 'order'];

/** These problems do not explain why requests fail. */
export const NO_CAUSE =
  /^(backup-|copy-|image-copies|alert-failing|rolled-back|move-failed|failed-over|standby-unusable|failover-unready|unknown-copy|unknown-backup)/;

/** Writes were discarded or set aside. */
export const LOSS = /^(failed-over|data-lost|data-left-behind)$/;

/** Nothing in a run makes these services exit by themselves. */
const NEVER_CRASH = new Set(['shop_probe', 'shop_single']);

export const listsIn = (
  lists: readonly ProblemList[],
  fromMs: number,
  toMs: number,
): ProblemList[] => lists.filter(({ atMs }) => atMs >= fromMs && atMs <= toMs);

/** Whether the operator has taken away what these requests need. A move or a drain excuses no failure of an address. */
function isPlanned(step: StepRecord, { path, host, last }: Outage): boolean {
  const disturbances = step.disturbances.filter(
    (each) =>
      each.isPlanned &&
      !(each.drains && VISITOR_PATHS.includes(path) && !each.hosts.includes(host)),
  );
  const changes = step.changes.filter((subject) => subject !== 'database');
  return goalOf({ ...step, changes, disturbances }, last) === undefined;
}

const namesCause = ({ problems }: ProblemList): boolean =>
  problems.some(({ code }) => !NO_CAUSE.test(code));

/** When managers that could be asked all the time had listed no cause for too long. */
function endOfSilence(lists: readonly ProblemList[]): number | undefined {
  let [sinceMs, lastMs] = [Infinity, -Infinity];
  for (const list of lists.toSorted((a, b) => a.atMs - b.atMs)) {
    if (namesCause(list) || list.atMs - lastMs > SLACK_MS) sinceMs = list.atMs;
    if (list.atMs - sinceMs > UNEXPLAINED_MS + SLACK_MS) return list.atMs;
    lastMs = list.atMs;
  }
  return undefined;
}

function* unexplained(
  step: StepRecord,
  { samples, problemLists, acceptQueues }: Observations,
): Generator<Violation> {
  for (const outage of outagesOf(samplesOf(step, samples))) {
    const toleratedMs = Math.max(0, ...step.disturbances.map((each) => each.toleratedMs ?? 0));
    const dueMs = outage.startMs + toleratedMs + UNEXPLAINED_MS;
    if (outage.endMs < dueMs || isPlanned(step, outage)) continue;
    // While all managers are down, nobody can be asked. Their 20 s begin when they return.
    const [first] = listsIn(problemLists, dueMs, outage.endMs);
    if (first === undefined) continue;
    const isLate =
      !step.disturbances.some(rebootsAllManagers) &&
      !listsIn(problemLists, outage.startMs, first.atMs + SLACK_MS).some(namesCause);
    const atMs = isLate
      ? dueMs
      : endOfSilence(listsIn(problemLists, outage.startMs + toleratedMs, outage.endMs));
    if (atMs !== undefined)
      yield {
        atMs,
        text: `${describeOutage(outage)}, and no problem named a cause; ${describeQueues(acceptQueues, outage)}`,
      };
  }
}

const crashOf = (list: ProblemList | undefined) =>
  list?.problems.find(({ code, name }) => code === 'crashing' && NEVER_CRASH.has(name));

function* falseCrashes(step: StepRecord, { problemLists }: Observations): Generator<Violation> {
  if (!step.disturbances.some(({ reboots, breaksDisk }) => reboots && !breaksDisk)) return;
  if (crashOf(problemLists.findLast(({ atMs }) => atMs < step.startMs))) return;
  const list = listsIn(problemLists, step.startMs, step.endMs).find(crashOf);
  const crash = crashOf(list);
  if (list && crash)
    yield {
      atMs: list.atMs,
      text: `a power cut is listed as a crash of ${crash.name}: ${crash.reason}`,
    };
}

function* unalerted(
  step: StepRecord,
  { problemLists, alerted }: Observations,
): Generator<Violation> {
  // Only a leader sends these alerts.
  if (step.changes.includes('nodes') || step.disturbances.some(({ hosts }) => hosts.length > 1))
    return;
  const lists = listsIn(problemLists, step.startMs, step.endMs).toSorted((a, b) => a.atMs - b.atMs);
  // A node's alert covers its services.
  for (const name of HOST_NAMES.filter((each) => !alerted.includes(each))) {
    const listedSince = new Map<string, number>();
    for (const { atMs, host, problems } of lists) {
      if (!problems.some((each) => each.code === 'node-down' && each.name === name))
        listedSince.delete(host);
      else if (atMs - listedSince.getOrInsert(host, atMs) >= UNALERTED_MS) {
        yield { atMs, text: `${name} was listed as down, and no alert arrived` };
        break;
      }
    }
  }
}

/** Each port of a closed host needs a problem that names it, the host, and a host that cannot connect. */
export function unlistedPorts(lists: readonly ProblemList[], closed: readonly string[]): string[] {
  const texts = lists
    .flatMap(({ problems }) => problems)
    .map(({ name, reason }) => new Set(`${name} ${reason}`.split(/\W+/)))
    .filter((words) => HOST_NAMES.filter((name) => words.has(name)).length > 1);
  return closed.flatMap((host) =>
    CLUSTER_PORTS.filter(
      (port) => !texts.some((words) => words.has(host) && words.has(String(port))),
    ).map((port) => `no problem names port ${port} of ${host}`),
  );
}

/** The problems that should be gone once the faults are over. */
export function unresolved(
  lists: readonly ProblemList[],
  reportedCodes: readonly string[],
): string[] {
  const problems = lists
    .flatMap((list) => list.problems)
    .filter(({ code }) => !reportedCodes.includes(code));
  return [...new Set(problems.map(({ code, name, reason }) => `${code} ${name}: ${reason}`))];
}

/** The problems that a step has left behind, other than losses and past events. */
export const stillTrue = (lists: readonly ProblemList[], reportedCodes: readonly string[]) =>
  unresolved(
    lists.map((list) => ({
      ...list,
      problems: list.problems.filter(
        // A power cut can damage a task's log file. That loss is listed briefly, and must not be sent.
        ({ code, isPast }) =>
          !LOSS.test(code) && code !== 'log-store' && !(isCrash(code) && isPast === true),
      ),
    })),
    reportedCodes,
  );

/** Only a snapshot can make the cluster forget a copy or a backup. No crash or election may look like one. */
function* falseUnknowns({ steps, problemLists }: Observations): Generator<Violation> {
  const firstMs = steps.find(({ text }) => text.startsWith('snapshot-'))?.startMs ?? Infinity;
  const reported = new Set<string>();
  for (const { atMs, problems } of listsIn(problemLists, 0, firstMs)) {
    for (const { code, name, reason } of problems) {
      if (!UNKNOWN_DATA.includes(code) || reported.has(code)) continue;
      reported.add(code);
      yield { atMs, text: `${code} of ${name} is listed without a snapshot: ${reason}` };
    }
  }
}

export function* checkStatus(seen: Observations): Generator<Violation> {
  yield* falseUnknowns(seen);
  for (const step of seen.steps)
    for (const check of [unexplained, falseCrashes, unalerted]) yield* check(step, seen);
  for (const problem of unresolved(seen.finalLists, seen.reportedCodes))
    yield {
      atMs: seen.finalLists[0]?.atMs ?? 0,
      text: `still listed two minutes after the last step: ${problem}`,
    };
}
