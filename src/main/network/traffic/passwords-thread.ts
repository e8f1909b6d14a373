/** The main side of the passwords thread, which runs from a check until a minute after the last one. */
import {
  Caller,
  type CallMessage,
  type ReplyMessage,
  threadStopped,
} from '../../../shared/lanes/calls.ts';
import type { PasswordCalls, PasswordCheck } from '../../../shared/lanes/passwords.ts';
import type { Log } from '../../log.ts';
import { workerEntry } from '../../base/threads/entry.ts';
import { OnDemandThread } from '../../base/threads/on-demand-thread.ts';

export class PasswordsThread {
  readonly #thread: OnDemandThread<CallMessage, ReplyMessage>;
  readonly #calls = new Caller<PasswordCalls>(
    { send: (message) => this.#thread.send(message) },
    () => threadStopped('passwords'),
  );

  constructor(log: Log) {
    this.#thread = new OnDemandThread({
      name: 'passwords',
      entry: workerEntry('passwords'),
      resourceLimits: { maxYoungGenerationSizeMb: 3 },
      log,
      onStart: () => undefined,
      onMessages: (messages) => messages.forEach((message) => this.#calls.receive(message)),
      onEnd: () => this.#calls.failAll(),
      isBusy: () => this.#calls.size > 0,
      onFailure: (error) => log.error({ error }, 'cannot start the passwords thread'),
    });
  }

  verify(check: PasswordCheck): Promise<ReturnType<PasswordCalls['verify']>> {
    this.#thread.wake();
    return this.#calls.call('verify', check);
  }

  stop(): Promise<void> {
    return this.#thread.stop();
  }
}
