/** The shop's customers, and the receiver of the probes' reports. */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import type { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import type { RequestOptions } from 'node:https';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { createSecureContext, type SecureContext } from 'node:tls';
import { ByteLoad } from '../../support/bytes/load.ts';
import type { Host } from './lab/host.ts';
import type { Audit, Cut, Observations, Order, Path, Sample } from './observations.ts';
import { openRequest, requestJson, takeSample } from './requests.ts';

const SITE = 'shop.localhost';
export const ZONE = 'example.test';
export const PUBLIC_SITE = `shop.${ZONE}`;
const ORDER_PERIOD_MS = 3000;
const CHECK_TIMEOUT_MS = 20_000;
const DOWNLOAD_TIMEOUT_MS = 600_000;
/** Small enough to leave room on a slow link. */
const BYTE_LOAD = { clientsPerPath: 1, pauseMs: 1500, maxBytes: 64 << 10, timeoutMs: 10_000 };

type Entry = 'port' | 'route' | 'name';
export type Page = { readonly release: string; readonly replica: string };

type Download = {
  readonly what: string;
  readonly replica: string;
  /** Returns when it was cut, if it was. */
  readonly close: () => number | undefined;
};

export class Clients {
  /** Set once `PUBLIC_SITE` has address records. */
  resolver: Resolver | undefined;
  /** Set by `start`. */
  bytes: ByteLoad | undefined;
  readonly #seen: Observations;
  readonly #hosts: readonly Host[];
  #secureContext: SecureContext | undefined;
  #placed = 0;

  constructor(hosts: readonly Host[], seen: Observations, probeSocket: string) {
    this.#hosts = hosts;
    this.#seen = seen;
    createServer((input) => {
      createInterface({ input }).on('line', (line) => {
        const report: Cut | Order | Sample = JSON.parse(line);
        if ('item' in report) seen.orders.push(report);
        else if ('what' in report) seen.cuts.push(report);
        else seen.samples.push(report);
      });
    }).listen(probeSocket);
  }

  /** Sends requests at a fixed rate, also while earlier ones hang, until the process exits. */
  start(ca: string, periodMs: number, seed: string): void {
    const site = { host: SITE, port: 443, publishedPort: 8080, ca };
    const entries = this.#hosts.map(({ name, address }) => ({ ...site, name, address }));
    this.bytes = new ByteLoad({ ...BYTE_LOAD, seed, entries });
    this.#seen.corruptions = this.bytes.corruptions;
    this.#secureContext = createSecureContext({ ca });
    for (const entry of ['port', 'route'] as const)
      this.#repeat(entry, periodMs, (host) => this.request(host, entry, 'GET /'));
    // The number of hosts is odd, so each alternates between the two.
    this.#repeat('order', ORDER_PERIOD_MS, (host) =>
      this.order(host, this.#placed % 2 === 0 ? 'port' : 'route'),
    );
  }

  #repeat(path: Path, periodMs: number, send: (host: Host) => Promise<unknown>): void {
    setInterval(() => {
      for (const host of this.#hosts)
        void takeSample(host.name, path, () => send(host)).then((sample) =>
          this.#seen.samples.push(sample),
        );
    }, periodMs);
  }

  request<Body>(host: Host, entry: Entry, line: string, timeoutMs?: number): Promise<Body> {
    return requestJson(this.#optionsOf(host, entry, line), timeoutMs);
  }

  /** Responses that never end, several through each host's port and route. */
  openDownloads(): Promise<Download[]> {
    const entries = Array.from({ length: 3 }, () => ['port', 'route'] as const).flat();
    return Promise.all(
      this.#hosts.flatMap((host) => entries.map((entry) => this.#download(host, entry))),
    );
  }

  async #download(host: Host, entry: Entry): Promise<Download> {
    const response = await openRequest(
      this.#optionsOf(host, entry, 'GET /download'),
      DOWNLOAD_TIMEOUT_MS,
    );
    assert.equal(response.statusCode, 200);
    const replica = String(await once(response, 'data')).slice(0, 12);
    let cutMs: number | undefined;
    response.on('close', () => (cutMs = Date.now()));
    const close = (): number | undefined => {
      response.destroy();
      return cutMs;
    };
    return {
      what: `a download from ${replica} through the ${entry} of ${host.name}`,
      replica,
      close,
    };
  }

  #optionsOf({ address }: Host, entry: Entry, line: string): RequestOptions {
    const [method, path] = line.split(' ');
    const site = entry === 'name' ? PUBLIC_SITE : SITE;
    const route = {
      port: 443,
      servername: site,
      headers: { host: site },
      secureContext: this.#secureContext,
    };
    return { host: address, method, path, ...(entry === 'port' ? { port: 8080 } : route) };
  }

  /** Returns the item of the acknowledged order. */
  async order(host: Host, entry: Entry): Promise<string> {
    const item = `${host.name}-${entry}-${(this.#placed += 1)}`;
    const startMs = Date.now();
    const database = await this.request<number>(host, entry, `POST /order/${item}`);
    this.#seen.orders.push({ item, database, startMs, endMs: Date.now() });
    return item;
  }

  /** Tries only one of the name's addresses. */
  async orderByName(): Promise<string> {
    const addresses = (await this.resolver?.resolve4(PUBLIC_SITE)) ?? [];
    const chosen = addresses[randomInt(addresses.length)];
    return this.order(
      this.#hosts.find(({ address }) => address === chosen) ??
        assert.fail(`${chosen} is not a host`),
      'name',
    );
  }

  /** Several responses from each host's port and route. */
  pages(): Promise<Page[]> {
    const entries = Array.from({ length: 5 }, () => ['port', 'route'] as const).flat();
    return Promise.all(
      this.#hosts.flatMap((host) =>
        entries.map((entry) => this.request<Page>(host, entry, 'GET /', CHECK_TIMEOUT_MS)),
      ),
    );
  }

  async audit(): Promise<Audit> {
    const atMs = Date.now();
    const reads = this.#hosts.map((host) =>
      this.request<Omit<Audit, 'atMs'>>(host, 'port', 'GET /audit', CHECK_TIMEOUT_MS),
    );
    const audit = { ...(await Promise.any(reads)), atMs };
    this.#seen.audits.push(audit);
    return audit;
  }
}
