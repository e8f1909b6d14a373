/** Publishes the task logs that managers subscribe to, with one call per subscription (AGT12). */
import type { SubscriptionMessage } from '../../../shared/wire/gen/logbroker.ts';
import type { Log } from '../../log.ts';
import type { TaskLogs } from './task-logs.ts';
import type { TaskThreads } from './tasks.ts';
import { Encoded, type ServiceClient } from '../../../shared/rpc/service.ts';

type Publication = { readonly logs: TaskLogs; readonly controller: AbortController };

export class LogPublisher {
  readonly #controllers: Pick<TaskThreads, 'logs'>;
  readonly #log: Log;
  readonly #running = new Map<string, Publication>();

  constructor(controllers: Pick<TaskThreads, 'logs'>, log: Log) {
    this.#controllers = controllers;
    this.#log = log;
  }

  /** Starts or closes a subscription; a duplicate start is ignored. */
  handle(message: SubscriptionMessage, broker: ServiceClient<'LogBroker'>): void {
    if (message.close) {
      this.#running.get(message.id)?.logs.close();
      return;
    }
    if (this.#running.has(message.id)) return;
    const logs = this.#controllers.logs(message);
    const publication = { logs, controller: new AbortController() };
    this.#running.set(message.id, publication);
    this.#publish(message.id, broker, publication)
      .catch((error: unknown) => this.#log.debug({ error }, 'cannot publish task logs'))
      .finally(() => {
        if (this.#running.get(message.id) === publication) this.#running.delete(message.id);
      });
  }

  async #publish(
    subscriptionId: string,
    broker: ServiceClient<'LogBroker'>,
    { logs, controller }: Publication,
  ): Promise<void> {
    const upload = broker.PublishLogs({ signal: controller.signal });
    for await (const batch of logs) await upload.write(new Encoded(batch));
    for (const error of logs.errors) this.#log.warn({ error }, 'cannot read the logs of a task');
    await upload.write({ subscriptionId, close: true });
    await upload.finish();
  }

  /** Ends all subscriptions with the session. The next session may resend them. */
  stop(): void {
    for (const { logs, controller } of this.#running.values()) {
      controller.abort();
      logs.close();
    }
    this.#running.clear();
  }
}
