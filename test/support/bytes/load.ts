/** Seeded, concurrent requests to `serveBytes` through nodes' routes and published ports. Every byte is checked. */
import { addAbortListener } from 'node:events';
import { request } from 'node:http';
import type { Readable, Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Asked, HttpsClient, type Response, type Site, VERSIONS } from '../https-client.ts';
import {
  CORRUPT_UPLOAD,
  Corruption,
  type Exchange,
  exchangeOf,
  firstHalf,
  verify,
  writeInPieces,
} from './exchange.ts';

/** A node at which requests enter the cluster. */
export type Entry = Required<Site> & { readonly name: string; readonly publishedPort: number };

export type LoadOptions = {
  readonly seed: string;
  readonly entries: readonly Entry[];
  /** Over HTTP/2, they share a connection. */
  readonly clientsPerPath: number;
  /** Between the requests of one client. */
  readonly pauseMs: number;
  readonly maxBytes: number;
  readonly timeoutMs: number;
};

export type Incident = { readonly atMs: number; readonly text: string };

type Client = Pick<HttpsClient, 'open'> & Partial<Disposable>;

/** Uses a new connection for each request, because a port's connection stays with its task. */
const portClient = ({ address: host, publishedPort: port }: Entry): Client => ({
  open(path: string, asked?: Asked) {
    const { promise: response, resolve, reject } = Promise.withResolvers<Response>();
    const upload = request({ host, port, path, agent: false, ...asked }, (body) =>
      resolve({ status: body.statusCode ?? 0, headers: body.headers, body }),
    );
    return { upload: upload.on('error', reject), response };
  },
});

/** The interruption that an exchange's event calls for. */
class Planned extends Error {}

async function send(stream: Writable, { upload, event, random }: Exchange): Promise<void> {
  const bytes = upload?.bytes ?? Buffer.alloc(0);
  if (event === 'aborted upload') {
    stream.write(firstHalf(bytes));
    await sleep(random.below(100));
    stream.destroy(new Planned());
  } else {
    await writeInPieces(stream, bytes, random);
    stream.end();
  }
}

async function* receive(body: Readable, { event, random }: Exchange): AsyncGenerator<Buffer> {
  const slowUntilMs = event === 'slow reader' ? Date.now() + 500 : 0;
  for await (const chunk of body) {
    yield chunk;
    if (event === 'aborted download') throw new Planned();
    if (Date.now() < slowUntilMs) await sleep(random.below(200));
  }
  // Node.js ends a cancelled HTTP/2 stream without an error, as when its connection is lost.
  if ('rstCode' in body && body.rstCode) throw new Error('the stream was reset');
}

async function perform(client: Client, exchange: Exchange, signal: AbortSignal): Promise<void> {
  const asked = exchange.upload && { method: 'POST', headers: exchange.upload.headers };
  const { upload, response } = client.open(exchange.url, asked);
  using _ = addAbortListener(signal, () => upload.destroy(new Error('timed out')));
  const check = async ({ status, headers, body }: Response): Promise<void> => {
    if (status === 200) return verify(receive(body, exchange), exchange.download.bytes);
    body.destroy();
    if (status === CORRUPT_UPLOAD) throw new Corruption(String(headers['corruption']));
    throw new Error(`status ${status}`);
  };
  await Promise.all([send(upload, exchange), response.then(check)]);
}

export class ByteLoad implements AsyncDisposable {
  /** Wrong bytes, and short bodies that were presented as complete. */
  readonly corruptions: Incident[] = [];
  /** Requests that failed visibly, although neither side interrupted them. */
  readonly failures: Incident[] = [];
  /** When each completed exchange began, by path. */
  readonly #completed = new Map<string, number[]>();
  readonly #options: LoadOptions;
  readonly #running: Promise<unknown>;
  #isStopped = false;

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#running = Promise.all(
      options.entries.flatMap((entry) => [
        this.#runPath(`${entry.name}:port`, portClient(entry)),
        ...VERSIONS.map((version) =>
          this.#runPath(`${entry.name}:${version}`, new HttpsClient(entry, version)),
        ),
      ]),
    );
  }

  /** Describes each path on which fewer than `count` exchanges have begun and completed since `sinceMs`. */
  lacking(count: number, sinceMs: number): string[] {
    return [...this.#completed].flatMap(([path, starts]) => {
      const { length } = starts.filter((startMs) => startMs >= sinceMs);
      return length < count ? [`${path} has completed ${length} of ${count} exchanges`] : [];
    });
  }

  get summary(): string {
    const counts = Array.from(this.#completed, ([path, { length }]) => `${length} at ${path}`);
    return `Intact exchanges: ${counts.join(', ')}. Failed visibly: ${this.failures.length}`;
  }

  /** Waits for the exchanges in progress. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #runPath(path: string, client: Client): Promise<void> {
    const { seed, clientsPerPath, pauseMs, maxBytes } = this.#options;
    const starts = this.#completed.getOrInsert(path, []);
    let sent = 0;
    const repeat = async (): Promise<void> => {
      while (!this.#isStopped) {
        const startMs = Date.now();
        const exchange = exchangeOf(`${seed}:${path}:${(sent += 1)}`, maxBytes);
        if (await this.#completes(client, exchange)) starts.push(startMs);
        await sleep(pauseMs);
      }
    };
    await Promise.all(Array.from({ length: clientsPerPath }, repeat));
    client[Symbol.dispose]?.();
  }

  async #completes(client: Client, exchange: Exchange): Promise<boolean> {
    const { url, event } = exchange;
    const timeout = AbortSignal.timeout(this.#options.timeoutMs);
    try {
      await perform(client, exchange, timeout).catch((error: unknown) => {
        // A request that crosses a GOAWAY frame is refused unprocessed, and clients repeat it (RFC 9113, 8.7).
        if (!String(error).includes('NGHTTP2_REFUSED_STREAM')) throw error;
        return perform(client, exchange, timeout);
      });
      return true;
    } catch (error) {
      const incident = { atMs: Date.now(), text: `${url} (${event ?? 'plain'}): ${String(error)}` };
      const isPlanned = error instanceof Planned || (event === 'cut response' && !timeout.aborted);
      if (error instanceof Corruption) this.corruptions.push(incident);
      else if (!isPlanned) this.failures.push(incident);
      // After a partition, TCP's backoff would keep the old connection silent for a long time.
      if (timeout.aborted) client[Symbol.dispose]?.();
      return false;
    }
  }
}
