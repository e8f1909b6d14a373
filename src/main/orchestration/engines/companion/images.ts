/**
 * The companion's endpoint for stored images. The engine pulls from the address in the image's name as soon as
 * it has a task, so the port is always open, and no other port will do.
 */
import { whyOf } from '../../../../shared/kit/why.ts';
import { ImageEndpoint, type ListenAddress } from '../../../workloads/images/endpoint.ts';
import type { Dial } from '../../../workloads/images/sources.ts';
import type { Log } from '../../../log.ts';
import { StatusLog } from './status-log.ts';

const RETRY_MS = 5000;

export type CompanionImagesOptions = {
  readonly listen: ListenAddress;
  readonly managers: () => readonly Dial[];
  /** Called when the port has opened after a failure. */
  readonly onOpened: () => void;
  readonly log: Log;
};

export class CompanionImages {
  readonly name = 'images';
  isListening = false;
  readonly #options: CompanionImagesOptions;
  readonly #endpoint: ImageEndpoint;
  readonly #status: StatusLog;
  #retry: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(options: CompanionImagesOptions) {
    this.#options = options;
    this.#endpoint = new ImageEndpoint(options);
    this.#status = new StatusLog(options.log);
  }

  async start(): Promise<void> {
    const { listen, onOpened } = this.#options;
    try {
      await this.#endpoint.listen(listen);
    } catch (error) {
      const text = 'cannot listen on the port for stored images; their tasks will not run here';
      this.#status.report('warn', text, { ...listen, error: whyOf(error) });
      if (!this.#isStopped) this.#retry = setTimeout(() => void this.start(), RETRY_MS);
      return;
    }
    this.isListening = true;
    if (this.#retry !== undefined) onOpened();
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#retry);
    return this.#endpoint.stop();
  }
}
