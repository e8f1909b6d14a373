/**
 * The companion's stream to the leader, through any manager. A companion never calls `Dispatcher.Session`, which with
 * the engine's certificate would end the engine's own session.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { COMPANION } from '../../../../shared/model/nodes/companion.ts';
import { Code, hasCode, RpcError } from '../../../../shared/rpc/errors.ts';
import type {
  CompanionUpdate,
  ConnectCompanionRequest,
} from '../../../../shared/wire/gen/companions.ts';
import { retryDelayMs } from '../../../cluster/link/feed.ts';
import type { Log } from '../../../log.ts';
import { Channel } from '../../../cluster/rpc/client.ts';
import type { Credentials } from '../../../cluster/rpc/listener.ts';
import { StatusLog } from './status-log.ts';

const SILENCE_MS = 3 * COMPANION.heartbeatMs;

export type LeaderStreamOptions = {
  readonly request: () => ConnectCompanionRequest;
  readonly credentials: () => Credentials;
  readonly managers: () => readonly string[];
  readonly onUpdate: (update: CompanionUpdate) => void;
  /** Called with true when the leader has another companion for this node, and with false once it accepts this one. */
  readonly onDuplicate: (isDuplicate: boolean) => void;
  /** Runs while the leader accepts this companion, and never rejects. */
  readonly beside?: (channel: Channel, signal: AbortSignal) => Promise<void>;
  readonly randBelow: (limit: number) => number;
  readonly log: Log;
};

export class LeaderStream {
  readonly #options: LeaderStreamOptions;
  readonly #status: StatusLog;
  readonly #stopped = new AbortController();
  #channel: Channel | undefined;
  #running: Promise<void> | undefined;

  constructor(options: LeaderStreamOptions) {
    this.#options = options;
    this.#status = new StatusLog(options.log);
  }

  start(): void {
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#running;
  }

  /** Connects again with the current certificate. */
  reconnect(): void {
    this.#channel?.close();
  }

  async #run(): Promise<void> {
    const { managers, randBelow } = this.#options;
    const { signal } = this.#stopped;
    for (let retries = 0; !signal.aborted; retries += 1) {
      const addresses = managers();
      const first = randBelow(Math.max(1, addresses.length));
      const failures: RpcError[] = [];
      for (const address of [...addresses.slice(first), ...addresses.slice(0, first)]) {
        const failure = await this.#follow(address);
        if (failure === undefined) break;
        failures.push(failure);
      }
      if (signal.aborted) return;
      if (failures.length < addresses.length) retries = 0;
      else this.#explain(failures);
      await sleep(retryDelayMs(retries), undefined, { signal }).catch(() => undefined);
    }
  }

  /** Resolves when the stream has ended: with the error, if the leader never accepted it. */
  async #follow(address: string): Promise<RpcError | undefined> {
    const { credentials, request, onUpdate, onDuplicate } = this.#options;
    const identity = credentials();
    using channel = new Channel({ to: 'manager', address, rootPem: identity.rootPem, identity });
    this.#channel = channel;
    const silent = new RpcError(Code.UNAVAILABLE, `the manager at ${address} does not respond`);
    using silence = setTimeout(() => channel.close(silent), SILENCE_MS);
    let isAccepted = false;
    const ended = new AbortController();
    try {
      const { signal } = this.#stopped;
      for await (const update of channel.service('Companions').Connect(request(), { signal })) {
        silence.refresh();
        if (!isAccepted) {
          this.#status.report('info', 'connected to the leader', { manager: address });
          onDuplicate(false);
          void this.#options.beside?.(channel, ended.signal);
        }
        isAccepted = true;
        onUpdate(update);
      }
      return isAccepted ? undefined : silent;
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      if (hasCode(error, Code.ALREADY_EXISTS)) onDuplicate(true);
      return isAccepted ? undefined : error;
    } finally {
      ended.abort();
    }
  }

  #explain(failures: readonly RpcError[]): void {
    const refusal = failures.find(
      ({ code }) => code === Code.ALREADY_EXISTS || code === Code.PERMISSION_DENIED,
    );
    if (failures.length === 0) {
      this.#status.report('info', 'waiting for the engine to list its managers');
    } else if (refusal !== undefined) {
      this.#status.report('warn', `the leader refuses this companion: ${refusal.message}`);
    } else if (failures.some(({ code }) => code === Code.UNIMPLEMENTED)) {
      const cause = 'the leader is a Docker Engine';
      this.#status.report('info', `waiting for a leader that supports companions: ${cause}`);
    } else {
      this.#status.report('warn', 'cannot reach the leader; retrying', { error: failures[0] });
    }
  }
}
