/**
 * A Skein worker's endpoint, which listens only while its engine pulls. The worker tells the engine where to
 * pull from, so any port will do: several nodes can share a machine.
 */
import { whyOf } from '../../../shared/kit/why.ts';
import type { Log } from '../../log.ts';
import { ImageEndpoint, type ListenAddress } from './endpoint.ts';
import type { Dial } from './sources.ts';

export class WorkerEndpoint {
  readonly #endpoint: ImageEndpoint;
  readonly #listen: ListenAddress;
  readonly #log: Log;
  #address: Promise<string> | undefined;

  constructor(listen: ListenAddress, managers: () => readonly Dial[], log: Log) {
    const onIdle = (): void => {
      this.#address = undefined;
      this.#endpoint.unlisten();
    };
    this.#endpoint = new ImageEndpoint({ managers, onIdle, log });
    this.#listen = listen;
    this.#log = log;
  }

  /** `host:port`, valid until the endpoint has been idle for a minute. */
  address(): Promise<string> {
    this.#endpoint.wake();
    return (this.#address ??= this.#open().catch((error: unknown) => {
      this.#address = undefined;
      throw error;
    }));
  }

  stop(): Promise<void> {
    return this.#endpoint.stop();
  }

  async #open(): Promise<string> {
    const { host } = this.#listen;
    const port = await this.#endpoint.listen(this.#listen).catch((error: unknown) => {
      const fields = { ...this.#listen, error: whyOf(error) };
      this.#log.warn(fields, 'cannot listen on the port for stored images; using a free port');
      return this.#endpoint.listen({ host, port: 0 });
    });
    return `${host}:${port}`;
  }
}
