/**
 * Decides what one alert sends, and when. It keeps only timers: what was sent is in the `AlertState`, so a new
 * planner with the same state continues where the last one stopped.
 */
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import { isMuted } from '../../../../shared/model/monitoring/alerts.ts';
import {
  isCrash,
  isNodeOutage,
  outagesFirst,
} from '../../../../shared/model/monitoring/problems.ts';
import { durationMs, millisOf } from '../../../../shared/model/time.ts';
import {
  type Alert,
  AlertItem,
  AlertMessage,
  type AlertState,
} from '../../../../shared/wire/gen/alerts.ts';
import type { Problem } from '../../../../shared/wire/gen/problems.ts';
import { FLAP_MEMORY_MS, OPEN_MAX } from './state.ts';
import { clip } from './text.ts';

const RETRY = { firstMs: 5000, maxMs: 300_000 } as const;
export const AFTER_DEFAULT_MS = 120_000;
/** Replaces the default timing for failing requests, and for crashes in a stack, which may call for a rollback. */
const URGENT = { afterMs: 30_000, windowMs: 5000 } as const;
export const GIVE_UP_MS = 86_400_000;
export const FLAP_HOLD_MAX_MS = 1_800_000;

/** Only so many problems of a message have a reason and a command, which bounds its stored size. */
const DETAILED_MAX = 50;

export type Timing = {
  /** How long a problem must last. */
  readonly afterMs: number;
  /** How long a message waits for more to become due. */
  readonly windowMs: number;
  /** How long a problem must be absent to be over. */
  readonly holdMs: number;
};

const between = (min: number, value: number, max: number): number =>
  Math.min(max, Math.max(min, value));

export function timingOf({ after }: Alert): Timing {
  const afterMs = durationMs(after);
  return {
    afterMs,
    windowMs: between(1000, afterMs / 4, 30_000),
    holdMs: between(1000, afterMs / 2, 60_000),
  };
}

export type Input = {
  readonly alert: Alert;
  readonly state: AlertState;
  readonly problems: readonly Problem[];
  /** False while a problem may exist although it is not listed. */
  readonly isComplete: boolean;
};

export type Action =
  /** Store the message as pending. */
  | { readonly kind: 'queue'; readonly message: AlertMessage }
  | { readonly kind: 'send'; readonly message: AlertMessage }
  /** Give up on the pending message. */
  | { readonly kind: 'drop' };

type Seen = {
  readonly problem: Problem;
  readonly sinceMs: number;
  readonly lastMs: number;
  /** A node-down problem represents it. */
  readonly isCovered: boolean;
};

/** A key is CODE/KIND/ID. */
const objectOf = ({ key }: { readonly key: string }): string => key.slice(key.indexOf('/') + 1);

export class Planner {
  readonly #timing: Timing;
  readonly #newId: () => string;
  /** The problems that exist, or did until less than the hold time ago. */
  readonly #seen = new Map<string, Seen>();
  /** Since when a problem that was seen or sent is known to be absent. */
  readonly #absent = new Map<string, number>();
  /** The services' problems that nodes cause by being down, whichever codes the alert sends. */
  #ofDownNodes: readonly Problem[] = [];
  #observedMs = 0;
  #windowEndMs: number | undefined;
  #attempts = 0;
  #retryMs = 0;
  #heartbeatMs = 0;

  constructor(timing: Timing, newId: () => string) {
    this.#timing = timing;
    this.#newId = newId;
  }

  /** To be called regularly, also while an action is being carried out. */
  observe({ alert, state, problems, isComplete }: Input, nowMs: number): void {
    this.#observedMs = nowMs;
    this.#ofDownNodes = problems.filter(
      ({ kind, downNodeIds }) => kind === 'service' && downNodeIds.length > 0,
    );
    const wants = (code: string): boolean => alert.only.length === 0 || alert.only.includes(code);
    const present = new Set<string>();
    for (const problem of problems) {
      const isOwn = problem.code === 'alert-failing' && problem.name === alert.name;
      if (isOwn || !wants(problem.code)) continue;
      const isCovered = problem.downNodeIds.length > 0 && wants('node-down');
      const known = this.#seen.get(problem.key)?.sinceMs ?? millisOf(problem.since);
      // A task gets the full time to recover after its node has.
      const sinceMs = isCovered || known <= 0 ? nowMs : Math.min(known, nowMs);
      this.#seen.set(problem.key, { problem, sinceMs, lastMs: nowMs, isCovered });
      present.add(problem.key);
    }
    const sent = [...state.open, ...(state.pending?.firing ?? [])].map(({ key }) => key);
    // The other problems of a node that is down cannot be checked, so they are not known to be over.
    const down = new Set(problems.filter(({ code }) => code === 'node-down').map(objectOf));
    // Nor is a service's problem over while another that has not been sent yet takes its place.
    const sentKeys = new Set(sent);
    const unsent = [...present].filter((key) => !sentKeys.has(key));
    const stillBroken = new Set(unsent.map((key) => objectOf({ key })));
    for (const item of state.open) {
      const object = objectOf(item);
      if (down.has(object) || (item.kind === 'service' && stillBroken.has(object))) {
        present.add(item.key);
      }
    }
    const tracked = new Set([...sent, ...this.#seen.keys()]);
    for (const key of this.#absent.keys()) {
      if (!isComplete || present.has(key) || !tracked.has(key)) this.#absent.delete(key);
    }
    for (const key of isComplete ? tracked.difference(present) : []) {
      const absentMs = nowMs - this.#absent.getOrInsert(key, nowMs);
      if (absentMs >= this.#timing.holdMs) this.#seen.delete(key);
    }
  }

  /** The next action, as of the last `observe`. To be called only when the previous action has finished. */
  next({ alert, state }: Pick<Input, 'alert' | 'state'>): Action | undefined {
    const isSilent = isMuted(alert, this.#observedMs);
    const action = isSilent ? undefined : this.#report(state);
    if (action !== undefined || alert.heartbeat === undefined) return action;
    // Heartbeats continue while muted, or the monitor that waits for them would raise the alarm.
    const isWell = state.open.length === 0 && state.pending === undefined;
    if (!(isSilent || isWell) || this.#observedMs < this.#heartbeatMs) return undefined;
    this.#heartbeatMs = this.#observedMs + durationMs(alert.heartbeat);
    return { kind: 'send', message: this.#message({ type: 'heartbeat' }) };
  }

  #report(state: AlertState): Action | undefined {
    const nowMs = this.#observedMs;
    const { pending } = state;
    if (pending === undefined) {
      this.#attempts = 0;
      this.#retryMs = 0;
      return this.#compose(state);
    }
    if (state.error !== '' && nowMs < this.#retryMs) return undefined;
    if (this.#attempts > 0 && nowMs - pending.createdMs >= GIVE_UP_MS) return { kind: 'drop' };
    this.#retryMs = nowMs + backoffMs(RETRY, this.#attempts);
    this.#attempts += 1;
    return { kind: 'send', message: pending };
  }

  #compose(state: AlertState): Action | undefined {
    const nowMs = this.#observedMs;
    const timingFor = ({ code, stack }: Problem): Omit<Timing, 'holdMs'> =>
      (code === 'route-errors' || (isCrash(code) && stack !== '')) &&
      this.#timing.afterMs === AFTER_DEFAULT_MS
        ? URGENT
        : this.#timing;
    const resolved = state.open.flatMap((item) => this.#recoveryOf(item) ?? []);
    const room = OPEN_MAX - state.open.length + resolved.length;
    const open = new Set(state.open.map(({ key }) => key));
    const unsent = [...this.#seen.values()].filter(
      ({ problem, isCovered }) => !isCovered && !open.has(problem.key),
    );
    const lasting = unsent.filter(
      ({ problem, sinceMs, lastMs }) => lastMs - sinceMs >= timingFor(problem).afterMs,
    );
    if (resolved.length === 0 && (lasting.length === 0 || room <= 0)) {
      this.#windowEndMs = undefined;
      return undefined;
    }
    this.#windowEndMs ??= nowMs + this.#timing.windowMs;
    for (const { problem } of lasting)
      this.#windowEndMs = Math.min(this.#windowEndMs, nowMs + timingFor(problem).windowMs);
    const due = lasting.filter(({ lastMs }) => lastMs === nowMs);
    if (nowMs < this.#windowEndMs || due.length + resolved.length === 0) return undefined;
    this.#windowEndMs = undefined;
    // However new it is, a node's outage may explain the other problems, or matter more (PRB25).
    const outages = unsent.filter(
      ({ problem, lastMs }) => isNodeOutage(problem) && lastMs === nowMs,
    );
    const reported = due.length === 0 ? [] : [...new Set([...outages, ...due])];
    const firing = reported
      .toSorted((a, b) => outagesFirst(a.problem, b.problem) || a.sinceMs - b.sinceMs)
      .slice(0, room)
      .map((seen) => ({ ...seen, problem: withServices(seen.problem, this.#ofDownNodes) }))
      .map((seen, index) => itemOf(seen, flapsOf(state, seen, nowMs), index < DETAILED_MAX));
    const omitted = reported.length - firing.length;
    const message = this.#message({ type: 'problems', firing, resolved, omitted });
    return { kind: 'queue', message };
  }

  #recoveryOf(item: AlertItem): AlertItem | undefined {
    const endedMs = this.#absent.get(item.key);
    if (endedMs === undefined) return undefined;
    const holdMs = Math.min(FLAP_HOLD_MAX_MS, this.#timing.holdMs * 4 ** item.flaps);
    return this.#observedMs - endedMs >= holdMs ? { ...item, endedMs } : undefined;
  }

  #message(fields: Partial<AlertMessage>): AlertMessage {
    return AlertMessage.create({ id: this.#newId(), createdMs: this.#observedMs, ...fields });
  }
}

/** A node's problem names the services whose problems it represents (ALR2). */
function withServices(problem: Problem, covered: readonly Problem[]): Problem {
  if (problem.code !== 'node-down') return problem;
  const affected = covered.filter(({ downNodeIds }) => downNodeIds.includes(problem.objectId));
  const names = [...new Set(affected.map(({ name }) => name))].toSorted();
  if (names.length === 0) return problem;
  const reason = `${problem.reason}; services that are down or lack replicas: ${names.join(', ')}`;
  return { ...problem, reason };
}

function flapsOf({ recent }: AlertState, { problem }: Seen, nowMs: number): number {
  const last = recent.find(({ key }) => key === problem.key);
  return last !== undefined && nowMs - last.endedMs < FLAP_MEMORY_MS ? last.flaps + 1 : 0;
}

function itemOf({ problem, sinceMs }: Seen, flaps: number, isDetailed: boolean): AlertItem {
  const { key, code, kind, name, stack, tasks, reason, command } = problem;
  return AlertItem.create({
    key,
    code,
    kind,
    name: clip(name, 128),
    stack: clip(stack, 128),
    sinceMs: Math.floor(sinceMs),
    tasks,
    flaps,
    ...(isDetailed && { reason: clip(reason, 500), command: clip(command, 300) }),
  });
}
