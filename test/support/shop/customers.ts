/** Customers who place orders without a break, one through the published port of each host. */
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { text as readText } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Host } from '../hosts.ts';

const PORT = 8080;
/** Each order starts a Postgres process, so they come quickly only while none may fail. */
const PAUSE_MS = { usual: 1200, strict: 400 } as const;
const TIMEOUT_MS = 8000;
const LONG_TIMEOUT_MS = 120_000;

export type Order = { readonly id: number; readonly item: string };

/** An order that the shop confirmed, and the container that stored it. */
export type Receipt = Order & { readonly replica: string };

/** Sends a request to nginx on a new connection. @throws Error unless the status is 2xx. */
export async function request<Body>(
  host: Host,
  path: string,
  { form, timeoutMs = TIMEOUT_MS }: { form?: string; timeoutMs?: number } = {},
): Promise<Body> {
  // Not `fetch`, which gives up connecting after ten seconds whatever the timeout.
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const method = form === undefined ? 'GET' : 'POST';
  const options = { method, agent: false, signal: AbortSignal.timeout(timeoutMs) };
  httpRequest(`http://${host.namespace.address}:${PORT}${path}`, options, resolve)
    .on('error', reject)
    .end(form);
  const response = await promise;
  const text = await readText(response);
  const { statusCode = 0 } = response;
  if (statusCode >= 300) throw new Error(`${statusCode} ${text.replaceAll(/\s+/g, ' ')}`);
  const body: Body = JSON.parse(text);
  return body;
}

export class Customers {
  readonly acknowledged: Receipt[] = [];
  /** One line for each order that failed. Such an order may or may not be stored. */
  readonly failures: string[] = [];
  readonly #loops: Promise<void>[];
  #lastAcknowledgedMs = performance.now();
  readonly #pending = new Set<Promise<unknown>>();
  #timeoutMs = TIMEOUT_MS;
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
    const options = { form: `item=${item}`, timeoutMs: this.#timeoutMs };
    const pending = request<Receipt>(host, '/orders', options);
    this.#pending.add(pending);
    try {
      const receipt = await pending;
      this.acknowledged.push({ ...receipt, item });
      this.#lastAcknowledgedMs = performance.now();
      return receipt;
    } catch (error) {
      const cause = error instanceof Error ? (error.cause ?? error) : error;
      this.failures.push(`${new Date().toISOString()} ${item}: ${String(cause)}`);
      return undefined;
    } finally {
      this.#pending.delete(pending);
    }
  }

  /** Returns the failures of the orders placed during `action`. These orders may be slow, but must succeed. */
  async failuresDuring(action: () => Promise<void>): Promise<string[]> {
    this.#timeoutMs = LONG_TIMEOUT_MS;
    try {
      await Promise.allSettled([...this.#pending, sleep(PAUSE_MS.usual)]);
      const before = this.failures.length;
      await action();
      await Promise.allSettled(this.#pending);
      return this.failures.slice(before);
    } finally {
      this.#timeoutMs = TIMEOUT_MS;
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  async #keepOrdering(host: Host): Promise<void> {
    while (!this.#isStopped) {
      await this.order(host);
      await sleep(this.#timeoutMs === TIMEOUT_MS ? PAUSE_MS.usual : PAUSE_MS.strict);
    }
  }
}
