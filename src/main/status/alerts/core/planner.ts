/**
 * Decides what one alert sends, and when. It keeps only timers: what was sent is in the `AlertState`, so a new
 * planner with the same state continues where the last one stopped.
 */
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import { isMuted } from '../../../../shared/model/monitoring/alerts.ts';
import {
  classOf,
  isCrash,
  outagesFirst,
  type ProblemClass,
} from '../../../../shared/model/monitoring/problems.ts';
import { durationMs, millisOf } from '../../../../shared/model/time.ts';
import {
  type Alert,
  type AlertItem,
  AlertMessage,
  type AlertState,
} from '../../../../shared/wire/gen/alerts.ts';
import type { Problem } from '../../../../shared/wire/gen/problems.ts';
import { Failures, namedBy, type Timed } from './failures.ts';
import { addressesOf, detailsOf, grownItem, itemOf, storedAddress } from './items.ts';
import { type Failover, isOutage, OUTAGE, type Outage } from './outage.ts';
import { paragraphsOf } from './paragraphs.ts';
import { allowsHeartbeats, FLAP_MEMORY_MS, OPEN_MAX } from './state.ts';

const RETRY = { firstMs: 5000, maxMs: 300_000 } as const;
export const AFTER_DEFAULT_MS = 120_000;
/** The limits for outages and urgent problems, unless the alert has a longer delay than the default. */
const URGENT = { afterMs: 30_000, windowMs: 5000 } as const;
const HOLD_MAX_MS = 60_000;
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
  /** How long a problem that was not sent must be absent for its delay to begin again. */
  readonly gapMs: number;
};

type Delays = Pick<Timing, 'afterMs' | 'windowMs'>;

const between = (min: number, value: number, max: number): number =>
  Math.min(max, Math.max(min, value));

export function timingOf({ after }: Alert): Timing {
  const afterMs = durationMs(after);
  return {
    afterMs,
    windowMs: between(1000, afterMs / 4, 30_000),
    holdMs: between(1000, afterMs / 2, HOLD_MAX_MS),
    // The same for every delay, or a shorter one would miss a flapping problem that a longer one sends.
    gapMs: HOLD_MAX_MS,
  };
}

export type Input = {
  readonly alert: Alert;
  readonly state: AlertState;
  readonly problems: readonly Problem[];
  readonly outages: readonly Outage[];
  readonly failovers?: readonly Failover[];
  /** The keys of the problems that a deploy has already shown to its user, and that need nobody else. */
  readonly reported: ReadonlySet<string>;
  /** The routes and published ports that are meant to answer. Needed only while a sent outage is open. */
  readonly addresses?: readonly string[] | undefined;
  /** False while a problem may exist although it is not listed. */
  readonly isComplete: boolean;
};

export type Action =
  /** Store the message as pending. */
  | { readonly kind: 'queue'; readonly message: AlertMessage }
  | { readonly kind: 'send'; readonly message: AlertMessage }
  /** Forget that these failures were named, so that their return is sent. */
  | { readonly kind: 'forget'; readonly checksums: readonly number[] }
  /** Give up on the pending message. */
  | { readonly kind: 'drop' };

type Seen = {
  readonly problem: Problem | Outage;
  readonly sinceMs: number;
  /** The delay runs from `fromMs` to `lastMs`, the latest evidence. */
  readonly fromMs: number;
  readonly lastMs: number;
  /** When it was last listed. */
  readonly listedMs: number;
  /** The message about its cause represents it. */
  readonly isSymptom: boolean;
};

/** A key is CODE/KIND/ID. */
const objectOf = ({ key }: { readonly key: string }): string => key.slice(key.indexOf('/') + 1);

const isAbout = (item: AlertItem, outage: Outage): boolean =>
  outage.stack === '' ? objectOf(item) === objectOf(outage) : item.stack === outage.stack;

/** A deploy, a drain or a move causes it, so it is expected to end by itself. */
const isPlanned = (entry: Pick<Problem, 'key'> | Outage): boolean =>
  'site' in entry && entry.site.operation !== '';

export class Planner {
  readonly #timing: Timing;
  readonly #newId: () => string;
  readonly #failures: Failures;
  /** The problems that exist, or did until less than `gapMs` ago. */
  readonly #seen = new Map<string, Seen>();
  /** Since when a problem that was seen or sent is known to be absent. */
  readonly #absent = new Map<string, number>();
  /** The listed problems, whichever codes the alert sends. */
  #problems: readonly Problem[] = [];
  #outages: readonly Outage[] = [];
  #failovers: readonly Failover[] = [];
  #addresses: Input['addresses'];
  /** The keys of the problems that cause an outage which this alert does not send. */
  #ofOutages: ReadonlySet<string> = new Set();
  /** The keys of the problems that the last observation left out as already reported. */
  #withheld: ReadonlySet<string> = new Set();
  #observedMs = 0;
  #windowEndMs: number | undefined;
  #attempts = 0;
  #retryMs = 0;
  #heartbeatMs = -Infinity;

  constructor(timing: Timing, newId: () => string) {
    this.#timing = timing;
    this.#newId = newId;
    this.#failures = new Failures(timing.gapMs);
  }

  /** To be called regularly, also while an action is being carried out. */
  observe(input: Input, nowMs: number): void {
    const { state, problems, outages, isComplete } = input;
    [this.#observedMs, this.#problems, this.#outages] = [nowMs, problems, outages];
    [this.#addresses, this.#failovers] = [input.addresses, input.failovers ?? []];
    const listed = this.#see(input, nowMs);
    const unsent = outages.filter((outage) => !listed.has(outage.key) && !isPlanned(outage));
    this.#ofOutages = new Set(unsent.map(({ causedBy }) => causedBy));
    const wanted = outages.filter(({ key }) => listed.has(key));
    this.#failures.observe(state.open, problems, wanted, nowMs);
    const sent = new Set([...state.open, ...(state.pending?.firing ?? [])].map(({ key }) => key));
    const present = listed.union(unconfirmedRecoveries(input, listed.difference(sent)));
    const tracked = sent.union(this.#seen);
    for (const key of this.#absent.keys()) {
      if (!isComplete || present.has(key) || !tracked.has(key)) this.#absent.delete(key);
    }
    for (const key of isComplete ? tracked.difference(present) : []) {
      const absentMs = nowMs - this.#absent.getOrInsert(key, nowMs);
      if (absentMs >= this.#timing.gapMs) this.#seen.delete(key);
    }
  }

  /** Updates the timers of what this alert sends, and returns the keys. */
  #see({ alert, problems, outages, reported }: Input, nowMs: number): Set<string> {
    const withheld = alert.only.length === 0 ? reported : new Set<string>();
    const wanted = [...problems, ...outages].filter(
      ({ key, code, name }) =>
        (alert.only.length === 0 || alert.only.includes(code)) &&
        !withheld.has(key) &&
        !(code === 'alert-failing' && name === alert.name),
    );
    const keys = new Set(wanted.map(({ key }) => key));
    for (const problem of wanted) {
      const old = this.#continuedBy(problem);
      const sinceMs = old?.sinceMs ?? Math.min(millisOf(problem.since) || nowMs, nowMs);
      const isSymptom = !isOutage(problem) && keys.has(problem.causedBy);
      // A task gets the full time to recover after its cause has ended.
      const beginsAgain =
        (old?.isSymptom === true && !isSymptom) || this.#withheld.has(problem.key);
      const fromMs = beginsAgain ? nowMs : (old?.fromMs ?? sinceMs);
      const lastMs = between(sinceMs, millisOf(problem.lastSeen) || nowMs, nowMs);
      this.#seen.set(problem.key, { problem, sinceMs, fromMs, lastMs, listedMs: nowMs, isSymptom });
    }
    this.#withheld = withheld;
    return keys;
  }

  /** After a gap, an outage with another cause is a new one. */
  #continuedBy(problem: Problem): Seen | undefined {
    const old = this.#seen.get(problem.key);
    const hasReturned = isOutage(problem) && this.#absent.has(problem.key);
    return hasReturned && old?.problem.causedBy !== problem.causedBy ? undefined : old;
  }

  /**
   * The next action, as of the last `observe`. To be called only when the previous action has finished.
   * @param hostMs the time on the host's clock
   */
  next({ alert, state }: Pick<Input, 'alert' | 'state'>, hostMs: number): Action | undefined {
    const isSilent = isMuted(alert, hostMs);
    const action = isSilent ? undefined : this.#report(state);
    if (action !== undefined || alert.heartbeat === undefined) return action;
    // Heartbeats continue while muted, or the monitor that waits for them would raise the alarm.
    const isWell = allowsHeartbeats(state);
    const isDue = Math.abs(hostMs - this.#heartbeatMs) >= durationMs(alert.heartbeat);
    if (!(isSilent || isWell) || !isDue) return undefined;
    this.#heartbeatMs = hostMs;
    return { kind: 'send', message: this.#message({ type: 'heartbeat' }) };
  }

  #report(state: AlertState): Action | undefined {
    const nowMs = this.#observedMs;
    const { pending } = state;
    if (pending === undefined) {
      this.#attempts = 0;
      this.#retryMs = 0;
      const checksums = this.#failures.overSince(nowMs - FLAP_HOLD_MAX_MS);
      return checksums.length > 0 ? { kind: 'forget', checksums } : this.#compose(state);
    }
    if (state.error !== '' && nowMs < this.#retryMs) return undefined;
    if (this.#attempts > 0 && nowMs - pending.createdMs >= GIVE_UP_MS) return { kind: 'drop' };
    this.#retryMs = nowMs + backoffMs(RETRY, this.#attempts);
    this.#attempts += 1;
    return { kind: 'send', message: pending };
  }

  #timingFor(entry: Pick<Problem, 'key' | 'code'>): Delays {
    const { key, code } = entry;
    if (code === OUTAGE) return this.#delaysOf(isPlanned(entry) ? 'ordinary' : 'urgent');
    return this.#delaysOf(this.#ofOutages.has(key) ? 'urgent' : classOf(code).urgency);
  }

  #timingOfFailure({ service }: Timed): Delays {
    return this.#delaysOf(service.operation === '' ? 'urgent' : 'ordinary');
  }

  #delaysOf(urgency: ProblemClass['urgency']): Delays {
    const { afterMs, windowMs } = this.#timing;
    if (urgency === 'ordinary' || afterMs > AFTER_DEFAULT_MS) return this.#timing;
    return {
      afterMs: urgency === 'loss' ? 0 : Math.min(afterMs, URGENT.afterMs),
      windowMs: Math.min(windowMs, URGENT.windowMs),
    };
  }

  #compose(state: AlertState): Action | undefined {
    const nowMs = this.#observedMs;
    const resolved = state.open.flatMap((item) => this.#recoveryOf(item) ?? []);
    const room = OPEN_MAX - state.open.length + resolved.length;
    const open = new Set(state.open.map(({ key }) => key));
    const lasting = this.#lasting(open, resolved);
    const failures = this.#failures
      .unnamed(state.open)
      .filter((each) => each.lastMs - each.fromMs >= this.#timingOfFailure(each).afterMs);
    if (resolved.length + failures.length === 0 && (lasting.length === 0 || room <= 0)) {
      this.#windowEndMs = undefined;
      return undefined;
    }
    const delays = [
      ...lasting.map(({ problem }) => this.#timingFor(problem)),
      ...resolved.filter(isOutage).map((item) => this.#timingFor(item)),
      ...failures.map((each) => this.#timingOfFailure(each)),
    ];
    this.#windowEndMs ??= nowMs + this.#timing.windowMs;
    for (const { windowMs } of delays)
      this.#windowEndMs = Math.min(this.#windowEndMs, nowMs + windowMs);
    if (nowMs < this.#windowEndMs + this.#patienceMs()) return undefined;
    const fresh = failures.filter(({ lastMs }) => lastMs === nowMs);
    const due = this.#dueOf(lasting, fresh, open).filter(({ problem }) => !open.has(problem.key));
    if (due.length + resolved.length + fresh.length === 0) return undefined;
    this.#windowEndMs = undefined;
    for (const { key } of resolved) this.#seen.delete(key);
    const begun = this.#begun(state, due.toSorted(byImportance).slice(0, room));
    const { grown, ongoing } = this.#continued(state, fresh);
    const [firing, omitted] = [[...grown, ...begun], due.length - begun.length];
    const message = this.#message({ type: 'problems', firing, resolved, ongoing, omitted });
    const paragraphs = paragraphsOf(message, {
      outages: [
        ...this.#outages,
        ...due.flatMap(({ problem }) => ('site' in problem ? problem : [])),
      ],
      problems: this.#problems,
      failovers: this.#failovers,
      failures: this.#failures.all,
      fresh,
    });
    return { kind: 'queue', message: { ...message, paragraphs } };
  }

  /** The service of a crash loop is up at some moments, at which a message would lack that part of its outage. */
  #patienceMs(): number {
    const patienceMs = Math.min(this.#timing.windowMs, URGENT.windowMs);
    const isIncomplete = this.#failures.all.some(
      ({ key, lastMs }) =>
        lastMs < this.#observedMs &&
        this.#observedMs - lastMs < patienceMs &&
        this.#outages.some((outage) => outage.key === key),
    );
    return isIncomplete ? patienceMs : 0;
  }

  /** What has lasted for its delay, and no message represents yet. */
  #lasting(open: ReadonlySet<string>, resolved: readonly AlertItem[]): Seen[] {
    // After the all-clear, a failed deploy would read as a new incident (ALR92).
    const recovered = new Set(resolved.filter(isOutage).map(({ stack }) => stack));
    const isOverdue = ({ code, stack }: Problem): boolean =>
      recovered.has(stack) && classOf(code).isOfDeploy;
    // A service that has run since its cause was sent, and now crashes, is a new failure.
    const isNewCrash = ({ code, name }: Problem, lastMs: number): boolean =>
      isCrash(code) &&
      this.#observedMs - lastMs < this.#timing.gapMs &&
      !this.#failures.covers(name);
    return [...this.#seen.values()].filter(
      ({ problem, fromMs, lastMs, isSymptom }) =>
        !open.has(problem.key) &&
        !(isSymptom && open.has(problem.causedBy) && !isNewCrash(problem, lastMs)) &&
        (lastMs - fromMs >= this.#timingFor(problem).afterMs || isOverdue(problem)),
    );
  }

  #begun(state: AlertState, due: readonly Seen[]): AlertItem[] {
    const symptoms = Map.groupBy(this.#problems, ({ causedBy }) => causedBy);
    return due.map((seen, index) => {
      const { problem, sinceMs } = seen;
      return {
        ...itemOf(problem, sinceMs),
        flaps: flapsOf(state, seen, this.#observedMs),
        named: namedBy(problem, symptoms.get(problem.key)),
        ...(index < DETAILED_MAX && detailsOf(problem, symptoms.get(problem.key))),
      };
    });
  }

  /** The open outages that continue. Those with a new failure are sent again. */
  #continued(
    { open }: AlertState,
    fresh: readonly Timed[],
  ): Record<'grown' | 'ongoing', AlertItem[]> {
    const outages = new Map(this.#outages.map((outage) => [outage.key, outage]));
    const failuresByKey = Map.groupBy(fresh, ({ key }) => key);
    const [grown, ongoing]: [AlertItem[], AlertItem[]] = [[], []];
    for (const item of open) {
      const [outage, failures] = [outages.get(item.key), failuresByKey.get(item.key)];
      if (outage === undefined) continue;
      if (failures === undefined) ongoing.push({ ...item, ...addressesOf(outage), named: [] });
      else grown.push(grownItem(outage, failures, this.#problems, grown.length < DETAILED_MAX));
    }
    return { grown, ongoing: ongoing.slice(0, DETAILED_MAX) };
  }

  /** A cause is sent with its outage and in place of its symptoms, however new it is. */
  #dueOf(lasting: readonly Seen[], fresh: readonly Timed[], open: ReadonlySet<string>): Seen[] {
    const isListed = ({ listedMs }: Seen): boolean => listedMs === this.#observedMs;
    const listed = lasting.filter(isListed);
    const causes = [
      ...listed.map(({ problem }) => problem),
      ...fresh.map(({ service }) => service),
    ];
    const due = new Set([
      ...listed.filter(({ isSymptom, problem }) => !isSymptom || open.has(problem.causedBy)),
      ...causes.flatMap(({ causedBy }) => this.#seen.get(causedBy) ?? []).filter(isListed),
    ]);
    // The service of a crash loop is up at some moments, which must not split its message in two.
    const keys = new Set([...due].map(({ problem }) => problem.key));
    const outages = lasting.filter(
      ({ problem }) => isOutage(problem) && keys.has(problem.causedBy),
    );
    return [...due.union(new Set(outages))];
  }

  #recoveryOf(item: AlertItem): AlertItem | undefined {
    const endedMs = this.#absent.get(item.key);
    // "RESOLVED" would read as if the site were back.
    const isDown = this.#outages.some((outage) => isAbout(item, outage));
    if (endedMs === undefined || isDown) return undefined;
    const holdMs = Math.min(FLAP_HOLD_MAX_MS, this.#timing.holdMs * 4 ** item.flaps);
    if (this.#observedMs - endedMs < holdMs) return undefined;
    const wanted = this.#addresses?.map(storedAddress) ?? item.addresses;
    const gone = item.addresses.filter((each) => !wanted.includes(each));
    const reason =
      gone.length === 0 ? '' : `${gone.join(', ')} was stopped or removed, and is not back`;
    return { ...item, endedMs, reason, named: [] };
  }

  #message(fields: Partial<AlertMessage>): AlertMessage {
    return AlertMessage.create({ id: this.#newId(), createdMs: this.#observedMs, ...fields });
  }
}

/** The keys of the open problems that do not count as over, even if they are no longer listed (ALR5). */
function unconfirmedRecoveries(
  { state, problems }: Input,
  unsent: ReadonlySet<string>,
): Set<string> {
  // The other problems of a node that is down cannot be checked.
  const down = new Set(problems.filter(({ code }) => code === 'node-down').map(objectOf));
  // Another problem of the same service may have taken its place.
  const stillBroken = new Set([...unsent].map((key) => objectOf({ key })));
  const held = state.open.filter(
    (item) =>
      down.has(objectOf(item)) || (item.kind === 'service' && stillBroken.has(objectOf(item))),
  );
  return new Set(held.map(({ key }) => key));
}

const byImportance = (a: Seen, b: Seen): number =>
  outagesFirst(a.problem, b.problem) ||
  Number(isOutage(b.problem)) - Number(isOutage(a.problem)) ||
  a.sinceMs - b.sinceMs;

function flapsOf({ recent }: AlertState, { problem }: Seen, nowMs: number): number {
  const last = recent.find(({ key }) => key === problem.key);
  return last !== undefined && nowMs - last.endedMs < FLAP_MEMORY_MS ? last.flaps + 1 : 0;
}
