/** A stand-in for the calls of Cloudflare's API that Skein uses, with one zone. */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { freePort } from './cluster.ts';

type Row = { name: string; type: string; content: string; ttl: number; proxied: boolean };
type Answer = readonly [status: number, result: unknown];

/** The zone has come from another account, which the token can also see. */
const ZONES = [
  { id: 'z0', status: 'moved' },
  { id: 'z1', status: 'active' },
];

export class CloudflareStandIn implements Disposable {
  token = 'token-of-the-test';
  zones = ZONES;
  isReadOnly = false;
  isRateLimited = false;
  /** The next write takes effect, but its response is an error. */
  losesResponse = false;
  readonly records = new Map<string, Row>();
  readonly writes: string[] = [];
  readonly #zone: string;
  readonly #server = createServer((request, response) => {
    void text(request).then((body) => {
      const [status, result] = this.#answer(request, body);
      const json =
        status === 200
          ? { success: true, errors: [], result }
          : { success: false, errors: [{ code: 1000, message: result }], result: null };
      if (status === 429) response.setHeader('retry-after', '120');
      return response.writeHead(status).end(JSON.stringify(json));
    });
  });

  constructor(zone: string) {
    this.#zone = zone;
  }

  /** Resolves with the API's URL. */
  async listen(address = '127.0.0.1'): Promise<string> {
    const port = await freePort();
    await once(this.#server.listen(port, address), 'listening');
    return `http://${address}:${port}/client/v4`;
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }

  #answer({ method, url = '', headers }: IncomingMessage, body: string): Answer {
    // Unlike Cloudflare, it repeats the token, which must not reach users.
    if (headers.authorization !== `Bearer ${this.token}`)
      return [403, `rejected\n${headers.authorization}`];
    if (this.isRateLimited) return [429, 'too many requests'];
    const { pathname, searchParams } = new URL(url, 'http://localhost');
    const name = searchParams.get('name');
    if (pathname === '/client/v4/zones') return [200, name === this.#zone ? this.zones : []];
    const [path, id = `r${this.writes.length}`] =
      /^\/client\/v4\/zones\/z1\/dns_records(?:\/(\w+))?$/.exec(pathname) ?? [];
    if (path === undefined) return [404, 'no such path'];
    if (method === 'GET')
      return [
        200,
        [...this.records].flatMap(([key, row]) => (row.name === name ? { id: key, ...row } : [])),
      ];
    if (this.isReadOnly) return [403, 'not allowed'];
    if (this.records.has(id) === (method === 'POST')) return [404, 'no such record'];
    const row: Row = { ...this.records.get(id), ...JSON.parse(body || '{}') };
    if (row.ttl !== 1 && row.ttl < 60) return [400, 'invalid TTL'];
    if (method === 'DELETE') this.records.delete(id);
    else this.records.set(id, row);
    this.writes.push(`${method} ${row.content}`);
    if (!this.losesResponse) return [200, { id }];
    this.losesResponse = false;
    return [504, 'timeout'];
  }
}
