/** The companion's main loop: follows the engine into and out of swarms, and through renewals of its certificate. */
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { type NodeIdentity, readIdentity } from '../../../cluster/ca/security-context.ts';
import { engineInfo, type EngineInfo, readCredentials } from './engine.ts';
import { Membership, type MembershipOptions } from './membership.ts';
import { openState } from './state.ts';
import { StatusLog } from './status-log.ts';

const FILES_EVERY_MS = 1000;
/** The engine starts several processes to answer. */
const INFO_EVERY_MS = 10_000;

export type CompanionOptions = MembershipOptions & {
  readonly docker: Docker;
  readonly stateDir: string;
};

export class Companion {
  readonly #options: CompanionOptions;
  readonly #engineStatus: StatusLog;
  readonly #status: StatusLog;
  #info: EngineInfo | undefined;
  #infoDueMs = 0;
  #membership: Membership | undefined;

  constructor(options: CompanionOptions) {
    this.#options = options;
    this.#engineStatus = new StatusLog(options.log);
    this.#status = new StatusLog(options.log);
  }

  /** Resolves when the signal has aborted and everything has stopped. */
  async run(signal: AbortSignal): Promise<void> {
    try {
      for (;;) {
        await this.#askEngine(signal);
        if (this.#info !== undefined) await this.#followIdentity(this.#info, signal);
        await sleep(FILES_EVERY_MS, undefined, { signal });
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      await this.#membership?.stop();
    }
  }

  /** While the engine does not answer, the last answer stays in use. */
  async #askEngine(signal: AbortSignal): Promise<void> {
    const { docker, engineSocket: socket } = this.#options;
    if (performance.now() < this.#infoDueMs) return;
    try {
      this.#info = await engineInfo(docker, signal);
    } catch (error) {
      signal.throwIfAborted();
      const fields = { socket, error: whyOf(error) };
      return this.#engineStatus.report('warn', 'cannot reach Docker Engine; retrying', fields);
    }
    this.#engineStatus.report('info', 'connected to Docker Engine', { socket });
    const { managers } = this.#info;
    // An engine that is starting or joining lists none yet.
    const isSettled = managers.length > 0;
    this.#infoDueMs = performance.now() + (isSettled ? INFO_EVERY_MS : 2 * FILES_EVERY_MS);
    if (isSettled) this.#membership?.setManagers(managers);
  }

  async #followIdentity(info: EngineInfo, signal: AbortSignal): Promise<void> {
    const current = this.#membership?.identity;
    let identity: NodeIdentity | undefined;
    try {
      const credentials = await readCredentials(info.swarmDirectory);
      if (current !== undefined && deepEqual(credentials, current.credentials)) return;
      identity = credentials && readIdentity(credentials, Date.now());
    } catch (error) {
      return this.#status.report('warn', `cannot use the engine's certificate: ${whyOf(error)}`);
    }
    if (identity !== undefined && identity.nodeId === current?.nodeId) {
      this.#options.log.info({}, "using the engine's new certificate or root CA");
      return this.#membership?.renew(identity);
    }
    if (current !== undefined) {
      await this.#membership?.stop();
      [this.#membership, this.#info, this.#infoDueMs] = [undefined, undefined, 0];
    } else if (identity === undefined) {
      const text = `waiting for the engine to join a swarm: no certificate in ${info.swarmDirectory}`;
      this.#status.report('info', text);
    } else await this.#join(identity, info, signal);
  }

  async #join(identity: NodeIdentity, info: EngineInfo, signal: AbortSignal): Promise<void> {
    const { stateDir, log } = this.#options;
    const state = await openState(stateDir, identity.organization, log);
    const membership = new Membership(this.#options, state, identity);
    await membership.start(info.managers, signal);
    this.#membership = membership;
    this.#status.report('info', `serving node ${identity.nodeId}`);
  }
}
