/** Visitors who upload files to the ordinary application through each node, and the checks of those uploads. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { Agent, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { WAIT_MS } from '../hosts.ts';
import { until } from '../until.ts';

const PAUSE_MS = 1000;
const BROWSE_PAUSE_MS = 100;
const MAX_UPLOADS = 2000;

type Page = { readonly release: string; readonly replica: string };
type Processed = { readonly sha256: string | null; readonly release: string | null };

const contentOf = (name: string): string => `${name}\n`.repeat(100);

export class Visitors implements AsyncDisposable {
  readonly acknowledged: string[] = [];
  /** One line for each request of a stream that failed. Such an upload may or may not be stored. */
  readonly failures: string[] = [];
  readonly #addresses: readonly string[];
  readonly #agent = new Agent({ keepAlive: true, timeout: 2000 });
  readonly #stream: Promise<void>;
  #isStopped = false;
  #count = 0;

  /** Starts the stream of uploads to port 80 of these addresses. */
  constructor(addresses: readonly string[], { pauseMs = PAUSE_MS, maxUploads = MAX_UPLOADS } = {}) {
    this.#addresses = addresses;
    this.#stream = this.#keepUploading(pauseMs, maxUploads);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#stream;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    this.#agent.destroy();
  }

  /** With a body it is a PUT. @throws Error unless the status is 200 */
  async request<Body>(path: string, host = this.#addresses[0], body?: string): Promise<Body> {
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
    const method = body === undefined ? 'GET' : 'PUT';
    const signal = AbortSignal.timeout(WAIT_MS);
    const headers = { host: 'app.test' };
    request({ host, path, method, headers, signal, agent: this.#agent }, resolve)
      .on('error', reject)
      .end(body);
    const response = await promise;
    const answer = await text(response);
    if (response.statusCode !== 200)
      throw new Error(`${method} ${host}${path}: ${response.statusCode} ${answer.trim()}`);
    const parsed: Body = JSON.parse(answer);
    return parsed;
  }

  async upload(name = `file-${(this.#count += 1)}`, address?: string): Promise<void> {
    await this.request(`/api/uploads/${name}`, address, contentOf(name));
    this.acknowledged.push(name);
  }

  /** The API's status, often enough through each node to reach every replica. */
  pages(): Promise<Page[]> {
    const addresses = this.#addresses.flatMap((each) => Array.from({ length: 12 }, () => each));
    return Promise.all(addresses.map((address) => this.request<Page>('/api/status', address)));
  }

  /** Reads a static file and calls the API ten times a second while `action` runs, without waiting for responses. */
  async browseDuring<T>(action: () => Promise<T>): Promise<T> {
    const visits: Promise<unknown>[] = [];
    const timer = setInterval(() => {
      const address = this.#addresses[visits.length % this.#addresses.length];
      const requests = ['/release.json', '/api/status'].map((path) =>
        this.request(path, address).catch((error: unknown) => this.failures.push(String(error))),
      );
      visits.push(Promise.all(requests));
    }, BROWSE_PAUSE_MS);
    try {
      return await action();
    } finally {
      clearInterval(timer);
      await Promise.all(visits);
    }
  }

  /** What the worker has recorded, by the upload's name. */
  async processed(): Promise<Map<string, Processed>> {
    const rows = await this.request<[string, string | null, string | null][]>('/api/uploads');
    return new Map(rows.map(([name, sha256, release]) => [name, { sha256, release }]));
  }

  /** Each node takes an upload, and serves every acknowledged one. Nothing is retried. */
  async assertServed(): Promise<void> {
    await Promise.all(this.#addresses.map((address) => this.upload(undefined, address)));
    const names = [...this.acknowledged];
    await Promise.all(
      this.#addresses.map(async (address) => {
        for (const name of names)
          assert.equal(await this.request(`/api/uploads/${name}`, address), contentOf(name));
      }),
    );
  }

  /** Waits until the worker has recorded the right checksum of every upload acknowledged so far. */
  async assertProcessed(): Promise<void> {
    const names = [...this.acknowledged];
    await until('the worker has processed every upload', WAIT_MS, async () => {
      const rows = await this.processed();
      const wrong = names.filter(
        (name) => rows.get(name)?.sha256 !== hash('sha256', contentOf(name)),
      );
      assert.deepEqual(wrong, []);
      return true;
    });
  }

  async #keepUploading(pauseMs: number, maxUploads: number): Promise<void> {
    for (let sent = 0; sent < maxUploads && !this.#isStopped; sent += 1) {
      await this.upload(undefined, this.#addresses[sent % this.#addresses.length]).catch(
        (error: unknown) => this.failures.push(String(error)),
      );
      await sleep(pauseMs);
    }
  }
}
