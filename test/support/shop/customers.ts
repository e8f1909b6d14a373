/** Customers who place orders without a break, one through the published port of each host. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Host } from '../hosts.ts';

const PORT = 8080;
const PAUSE_MS = 400;
const TIMEOUT_MS = 8000;

export type Order = { readonly id: number; readonly item: string };

/** An order that the shop confirmed, and the container that stored it. */
export type Receipt = Order & { readonly replica: string };

/** Sends a request to nginx on a new connection. @throws Error unless the status is 2xx. */
export async function request<Body>(host: Host, path: string, form?: string): Promise<Body> {
  const response = await fetch(`http://${host.namespace.address}:${PORT}${path}`, {
    headers: { connection: 'close' },
    signal: AbortSignal.timeout(TIMEOUT_MS),
    ...(form !== undefined && { method: 'POST', body: form }),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${response.status} ${text.replaceAll(/\s+/g, ' ')}`);
  const body: Body = JSON.parse(text);
  return body;
}

export class Customers {
  readonly acknowledged: Receipt[] = [];
  /** One line for each order that failed. Such an order may or may not be stored. */
  readonly failures: string[] = [];
  readonly #loops: Promise<void>[];
  #lastAcknowledgedMs = performance.now();
  #placed = 0;
  #isStopped = false;

  constructor(hosts: readonly Host[]) {
    this.#loops = hosts.map((host) => this.#keepOrdering(host));
  }

  /** When any host last acknowledged an order, by `performance.now()`. */
  get lastAcknowledgedMs(): number {
    return this.#lastAcknowledgedMs;
  }

  /** Places one order. Resolves with undefined if it fails. */
  async order(host: Host): Promise<Receipt | undefined> {
    const item = `${host.name}-${(this.#placed += 1)}`;
    try {
      const receipt = await request<Receipt>(host, '/orders', `item=${item}`);
      this.acknowledged.push({ ...receipt, item });
      this.#lastAcknowledgedMs = performance.now();
      return receipt;
    } catch (error) {
      const cause = error instanceof Error ? (error.cause ?? error) : error;
      this.failures.push(`${new Date().toISOString()} ${item}: ${String(cause)}`);
      return undefined;
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  async #keepOrdering(host: Host): Promise<void> {
    while (!this.#isStopped) {
      await this.order(host);
      await sleep(PAUSE_MS);
    }
  }
}
