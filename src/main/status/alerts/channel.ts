/** Carries out one alert's planner: one action at a time, so messages arrive in order. */
import { hostMs } from '../../../shared/kit/env.ts';
import type { AlertMessage, AlertState } from '../../../shared/wire/gen/alerts.ts';
import type { AlertsContext, Send } from './context.ts';
import { type Action, type Input, Planner, type Timing } from './core/planner.ts';
import { delivered, dropped, failed, forgotten, queued, recorded } from './core/state.ts';
import type { AlertEntry, StateChange } from '../alert-records/stored.ts';

/** A message whose delivery cannot be recorded is repeated, but not more often than this. */
const PAUSE_AFTER_ERROR_MS = 60_000;

export type ChannelOptions = Pick<AlertsContext, 'env' | 'log'> & {
  readonly timing: Timing;
  readonly send: Send;
  readonly read: () => AlertState;
  readonly write: (change: StateChange) => Promise<void> | void;
  /** Ends the channel. */
  readonly signal: AbortSignal;
};

export class Channel {
  readonly #options: ChannelOptions;
  readonly #planner: Planner;
  #isBusy = false;
  #pausedUntilMs = 0;

  constructor(options: ChannelOptions) {
    this.#options = options;
    this.#planner = new Planner(options.timing, options.env.newId);
  }

  tick(entry: AlertEntry, found: Omit<Input, 'alert' | 'state'>): void {
    const { env, read } = this.#options;
    const nowMs = env.nowMs();
    const input = { alert: entry.alert, state: read(), ...found };
    this.#planner.observe(input, nowMs);
    if (this.#isBusy || nowMs < this.#pausedUntilMs) return;
    const action = this.#planner.next(input, hostMs(env));
    if (action !== undefined) void this.#run(entry, action);
  }

  async #run(entry: AlertEntry, action: Action): Promise<void> {
    const { env, log, write, signal } = this.#options;
    const alert = entry.alert.name;
    this.#isBusy = true;
    try {
      if (action.kind === 'queue') await write((state) => queued(state, action.message));
      else if (action.kind === 'send') await this.#deliver(entry, action.message);
      else if (action.kind === 'forget') await write((state) => forgotten(state, action.checksums));
      else {
        await write(dropped);
        log.error({ alert }, 'dropped an alert message that could not be delivered for a day');
      }
    } catch (error) {
      if (signal.aborted) return;
      this.#pausedUntilMs = env.nowMs() + PAUSE_AFTER_ERROR_MS;
      log.warn({ alert, error }, 'cannot store the state of an alert; retrying');
    } finally {
      this.#isBusy = false;
    }
  }

  async #deliver(entry: AlertEntry, message: AlertMessage): Promise<void> {
    const { env, log, send, read, write, signal } = this.#options;
    const isHeartbeat = message.type === 'heartbeat';
    // A monitor counts every request as a success, so a problem only stops its heartbeats.
    if (entry.alert.type === 'monitor' && !isHeartbeat) {
      await write((state) => recorded(state, message, env.nowMs()));
      return;
    }
    const reason = await send(entry, message, signal);
    const fields = { alert: entry.alert.name, id: message.id, type: message.type };
    if (reason === undefined) {
      if (!isHeartbeat) log.info(fields, 'delivered an alert message');
      await write((state) => delivered(state, message, env.nowMs()));
      return;
    }
    if (!isHeartbeat || read().error !== reason) {
      log.warn({ ...fields, reason }, 'cannot deliver an alert message; retrying');
    }
    await write((state) => failed(state, reason, env.nowMs()));
  }
}
