/** The host's addresses that need a UDP socket of their own, so that replies come from them (MSH15). */
import { RoutingChanges } from '../../shared/host/netlink.ts';
import { separateAddresses } from '../../shared/host/stub-resolver.ts';

const PERIOD_MS = 1000;
/** The kernel chooses the right source for these by itself. */
export const LOOPBACKS: readonly string[] = ['127.0.0.1', '::1'];

type Listener = (addresses: readonly string[]) => void;

/** A container on one of Docker's networks is answered from its gateway, which is the address that it asks. */
const read = (): readonly string[] =>
  separateAddresses().filter((address) => !LOOPBACKS.includes(address));

/** Polls while it has listeners: Node has no event for address changes. */
export class LocalAddresses {
  readonly #listeners = new Set<Listener>();
  readonly #onError: (error: unknown) => void;
  readonly #changes = new RoutingChanges();
  #addresses: readonly string[] = [];
  #hasFailed = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(onError: (error: unknown) => void) {
    this.#onError = onError;
  }

  /** Up to date while there is a listener. */
  get current(): readonly string[] {
    return this.#addresses;
  }

  /** Calls the listener every second, until the returned function is called. */
  watch(listener: Listener): () => void {
    if (this.#timer === undefined) this.#read();
    this.#listeners.add(listener);
    this.#timer ??= setInterval(() => {
      this.#read();
      for (const each of this.#listeners) each(this.#addresses);
    }, PERIOD_MS);
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
      this.#changes.close();
    };
  }

  #read(): void {
    // Listing the interfaces blocks the thread, and each container adds one.
    if (!this.#changes.take() && !this.#hasFailed) return;
    try {
      this.#addresses = read();
      this.#hasFailed = false;
    } catch (error) {
      if (!this.#hasFailed) this.#onError(error);
      this.#hasFailed = true;
    }
  }
}
