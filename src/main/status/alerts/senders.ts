/** The two senders of alerts: the leader sends all problems, and every manager reports that it has no leader. */
import { hostMs } from '../../../shared/kit/env.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { AlertState } from '../../../shared/wire/gen/alerts.ts';
import { Problem, type ProblemList } from '../../../shared/wire/gen/problems.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { JobTerm } from '../../cluster/store/controller.ts';
import { areHeartbeatsHeld } from '../../workloads/volumes/backups/hold.ts';
import { Channel } from './channel.ts';
import { type AlertsContext, type Send, TICK_MS } from './context.ts';
import { type Timing, timingOf } from './core/planner.ts';
import { Impact } from './impact.ts';
import { type AlertEntry, allAlerts, changeState, stateOf } from '../alert-records/stored.ts';
import { post } from './webhook.ts';

/**
 * A new leader sends no recovery for `min`, because it needs some seconds to find unreachable managers and unserved
 * ports, and for up to `max` while nodes have not reported.
 */
const SETTLE_MS = { min: 15_000, max: 120_000 } as const;

const QUORUM_TIMING: Timing = { afterMs: 60_000, windowMs: 0, holdMs: 10_000, gapMs: 10_000 };

export const webhookOf =
  ({ clusterId, hostname, env, store }: AlertsContext): Send =>
  (target, message, signal) =>
    post(target, message, {
      clusterId,
      manager: hostname(),
      isRestored: store.view(areHeartbeatsHeld),
      nowMs: hostMs(env),
      signal,
    });

const withoutHeartbeats = (entries: readonly AlertEntry[]): readonly AlertEntry[] =>
  entries.map((entry) => ({ ...entry, alert: { ...entry.alert, heartbeat: undefined } }));

/** One channel for each alert that exists. */
class Channels {
  readonly #open = new Map<string, { channel: Channel; ended: AbortController }>();
  readonly #create: (entry: AlertEntry, signal: AbortSignal) => Channel;

  constructor(create: (entry: AlertEntry, signal: AbortSignal) => Channel) {
    this.#create = create;
  }

  tick(entries: readonly AlertEntry[], found: Parameters<Channel['tick']>[1]): void {
    this.keep(entries);
    for (const entry of entries) {
      const { channel } = this.#open.getOrInsertComputed(entry.id, () => {
        const ended = new AbortController();
        return { channel: this.#create(entry, ended.signal), ended };
      });
      channel.tick(entry, found);
    }
  }

  keep(entries: readonly AlertEntry[]): void {
    for (const [id, { ended }] of this.#open) {
      if (entries.some((entry) => entry.id === id)) continue;
      ended.abort();
      this.#open.delete(id);
    }
  }
}

/** Lives for at most one term. */
export class LeaderSender implements Disposable {
  readonly #term: JobTerm;
  readonly #channels: Channels;
  readonly #subscription: Disposable;
  readonly #impact: Impact;
  readonly #startedMs: number;
  #list: ProblemList | undefined;
  #isSettled = false;

  constructor(term: JobTerm, problems: AlertsContext['problems'], send: Send) {
    const { store, env, log } = term;
    this.#term = term;
    this.#startedMs = env.nowMs();
    this.#impact = new Impact(term);
    this.#channels = new Channels(
      ({ id, alert }, removed) =>
        new Channel({
          env,
          log,
          send,
          signal: AbortSignal.any([removed, term.signal]),
          timing: timingOf(alert),
          read: () => store.view((view) => stateOf(view, id)),
          write: (change) => store.update((tx) => changeState(tx, id, change)),
        }),
    );
    this.#subscription = problems.subscribe((list) => {
      this.#list = list;
    });
  }

  tick(entries: readonly AlertEntry[]): void {
    const list = this.#list;
    if (list === undefined || list.stale) return;
    this.#isSettled ||= this.#knowsEnough(list);
    const { problems } = list;
    const impact = this.#impact.of(list);
    const allowed = this.#term.store.view(areHeartbeatsHeld) ? withoutHeartbeats(entries) : entries;
    this.#channels.tick(allowed, { problems, ...impact, isComplete: this.#isSettled });
  }

  #knowsEnough({ warnings }: ProblemList): boolean {
    const { env, store } = this.#term;
    const ageMs = env.nowMs() - this.#startedMs;
    if (ageMs >= SETTLE_MS.max) return true;
    if (ageMs < SETTLE_MS.min || warnings.length > 0) return false;
    return store.view((view) =>
      [...view.nodes.all()].every(({ status }) => status.state !== NodeStatusState.UNKNOWN),
    );
  }

  [Symbol.dispose](): void {
    this.#subscription[Symbol.dispose]();
    this.#channels.keep([]);
  }
}

/** Runs without a leader, so it has its own timer and keeps what was sent in memory. */
export class QuorumSender implements Disposable {
  readonly #context: AlertsContext;
  readonly #channels: Channels;
  #timer: NodeJS.Timeout | undefined;

  constructor(context: AlertsContext) {
    const { env, log } = context;
    const send = webhookOf(context);
    this.#context = context;
    this.#channels = new Channels((_, signal) => {
      let state = AlertState.create();
      return new Channel({
        env,
        log,
        send,
        signal,
        timing: QUORUM_TIMING,
        read: () => state,
        write: (change) => {
          state = change(state);
        },
      });
    });
  }

  /** Runs until the cluster has no alerts, or until it is disposed. */
  start(): void {
    this.#timer ??= setInterval(() => this.#tick(), TICK_MS);
  }

  #tick(): void {
    const entries = this.#context.store.view(allAlerts);
    if (entries.length === 0) return this[Symbol.dispose]();
    const problems = this.#context.hasLeader() ? [] : [this.#problem()];
    // Only the leader sends heartbeats.
    const silent = withoutHeartbeats(entries);
    this.#channels.tick(silent, { problems, outages: [], reported: new Set(), isComplete: true });
  }

  #problem(): Problem {
    const { nodeId, hostname, env } = this.#context;
    return Problem.create({
      // Not the key of the leader's problem about this manager, which has its own recovery.
      key: `quorum/manager/${nodeId}`,
      code: 'quorum',
      kind: 'node',
      name: hostname(),
      since: timestampOf(env.nowMs()),
      reason:
        'this manager has no leader: it is cut off, or the cluster has lost its quorum and cannot replace failed tasks',
      command: 'skein cluster status',
    });
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#channels.keep([]);
  }
}
