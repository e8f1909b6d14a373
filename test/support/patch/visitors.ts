/** Visitors of a name with managed DNS. They keep its records for their TTL, and never repeat a request. */
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import type { CloudflareStandIn } from '../cloudflare.ts';

const EVERY_MS = 333;
const TIMEOUT_MS = 10_000;

type Site = {
  readonly host: string;
  readonly ca: string;
  readonly dns: CloudflareStandIn;
  /** The path of a request with this number, and the body that acknowledges it. */
  readonly page: (id: number) => readonly [path: string, body: string];
};

export type Visits = {
  readonly acknowledged: readonly number[];
  /** One line for each failed request. */
  readonly failures: readonly string[];
};

export class Visitors {
  readonly #site: Site;
  /** The addresses that a resolver may still have, each with the time until which. */
  readonly #cached = new Map<string, number>();
  #lastId = 0;

  constructor(site: Site) {
    this.#site = site;
  }

  /** Sends requests at a constant rate while `work` runs, to each known address in turn. */
  async during(work: Promise<unknown>): Promise<Visits> {
    const visits = { acknowledged: [] as number[], failures: [] as string[] };
    const requests: Promise<unknown>[] = [];
    const visit = (): void => {
      const id = (this.#lastId += 1);
      const addresses = this.#resolve();
      const address = addresses[id % addresses.length];
      const what = `${new Date().toISOString()} ${address}`;
      requests.push(
        this.#request(id, address).then(
          () => visits.acknowledged.push(id),
          (error: unknown) => visits.failures.push(`${what} ${String(error)}`),
        ),
      );
    };
    {
      using _ = setInterval(visit, EVERY_MS);
      await work;
    }
    await Promise.all(requests);
    return visits;
  }

  #resolve(): readonly string[] {
    const nowMs = performance.now();
    for (const { name, type, content, ttl } of this.#site.dns.records.values())
      if (name === this.#site.host && type === 'A') this.#cached.set(content, nowMs + ttl * 1000);
    return [...this.#cached].flatMap(([address, untilMs]) => (untilMs > nowMs ? address : []));
  }

  async #request(id: number, address: string | undefined): Promise<void> {
    const { host, ca, page } = this.#site;
    if (address === undefined) throw new Error(`${host} has no record`);
    const [path, expected] = page(id);
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const options = {
      host: address,
      servername: host,
      headers: { host },
      agent: false,
      path,
      ca,
      signal,
    };
    const body = await new Promise<string>((resolve, reject) => {
      get(options, (response) => resolve(text(response))).on('error', reject);
    });
    if (body.trim() !== expected) throw new Error(body.trim().split('\n')[0]);
  }
}
