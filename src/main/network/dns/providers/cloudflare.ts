/** Cloudflare's API, version 4. */
import * as v from 'valibot';
import { type HttpRequest, httpRequest, isLoopback } from '../../../../shared/host/http.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { StoredDnsProvider } from '../../../../shared/wire/gen/dns.ts';
import {
  type Provider,
  type RecordChange,
  recordOf,
  REQUEST_TIMEOUT_MS,
  trialName,
  tryRecord,
} from './provider.ts';

const API = 'https://api.cloudflare.com/client/v4';
const PAGE_SIZE = 100;
/** The TTL 1 stands for this one. */
const AUTOMATIC_TTL_SECONDS = 300;
const PERMISSIONS = 'the token needs the permissions Zone:Read and DNS:Edit for the zone';

const ID = v.pipe(v.string(), v.regex(/^\w+$/));
const ENVELOPE = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({
    success: v.optional(v.boolean()),
    errors: v.nullish(v.array(v.object({ message: v.string() })), []),
    result: v.optional(v.unknown()),
  }),
);
const ZONES = v.array(v.object({ id: ID, status: v.optional(v.string()) }));
const RECORDS = v.array(
  v.object({
    id: ID,
    name: v.string(),
    type: v.string(),
    content: v.optional(v.string(), ''),
    ttl: v.number(),
    proxied: v.optional(v.boolean(), false),
  }),
);

type Zone = v.InferOutput<typeof ZONES>[number];

/** Each saves a request, of which Cloudflare allows a limited number. */
const knownZones = new WeakMap<StoredDnsProvider, Zone & { readonly untilMs: number }>();
const ZONE_LIFETIME_MS = 300_000;

/** Without the pause, the retries of many hosts would use up the next period's requests too. */
const pausedUntilMs = new WeakMap<StoredDnsProvider, number>();
const RATE_PERIOD_SECONDS = 300;
const RATE_LIMITED = "Cloudflare's rate limit is reached (status 429); it lasts up to five minutes";

export class Cloudflare implements Provider {
  readonly #stored: StoredDnsProvider;
  readonly #signal: AbortSignal;

  constructor(stored: StoredDnsProvider, signal: AbortSignal) {
    this.#stored = stored;
    this.#signal = signal;
  }

  /** Only a write shows that the token may write. */
  async check(): Promise<undefined> {
    await tryRecord(this, trialName(this.#stored.provider.zone));
  }

  async read(name: string) {
    const query = `name=${encodeURIComponent(name)}&per_page=${PAGE_SIZE}`;
    const listed = v.parse(
      RECORDS,
      await this.#call('GET', `${await this.#recordsPath()}?${query}`),
    );
    if (listed.length >= PAGE_SIZE) throw new Error(`${name} has ${PAGE_SIZE} or more records`);
    return listed
      .filter((each) => each.name.toLowerCase() === name)
      .flatMap(({ id, type, content, ttl, proxied }) => {
        const seconds = ttl === 1 ? AUTOMATIC_TTL_SECONDS : ttl;
        const record = recordOf(type, content, proxied ? undefined : seconds);
        return record === undefined ? [] : { ...record, id, proxied };
      });
  }

  async change({ name, type, put, remove }: RecordChange): Promise<void> {
    const [path, all] = [await this.#recordsPath(), await this.read(name)];
    const records = all.filter((each) => each.type === type);
    const proxied = type !== 'TXT' && put.length > 0 && (await this.#isProxied(name, all));
    const ttl = this.#stored.provider.ttlSeconds;
    for (const value of put) {
      const old = records.find((each) => each.value === value);
      const content = type === 'TXT' ? `"${value}"` : value;
      const record = { name, type, content, ttl: proxied ? 1 : ttl, proxied };
      if (old === undefined)
        await this.#call('POST', path, { ...record, comment: 'Managed by Skein' });
      else await this.#call('PATCH', `${path}/${old.id}`, record);
    }
    for (const { id, value } of records)
      if (remove.includes(value)) await this.#call('DELETE', `${path}/${id}`);
  }

  async checkServed(): Promise<void> {
    const { status = 'active' } = knownZones.get(this.#stored) ?? (await this.#zone());
    if (status === 'active') return;
    knownZones.delete(this.#stored);
    throw new Error(
      `Cloudflare has the records, but the zone's status is "${status}"; set Cloudflare's name servers at the domain's registrar`,
    );
  }

  /** A name behind Cloudflare's proxy stays there, with its access rules, also if only a wildcard has covered it. */
  async #isProxied(name: string, own: readonly { readonly proxied: boolean }[]): Promise<boolean> {
    let records = own;
    for (
      let parent = name;
      records.length === 0 && parent.length > this.#stored.provider.zone.length;
    ) {
      parent = parent.slice(parent.indexOf('.') + 1);
      records = await this.read(`*.${parent}`);
    }
    const isProxied = records.some((each) => each.proxied);
    const isDeep = name.slice(0, -this.#stored.provider.zone.length - 1).includes('.');
    if (!isProxied || !isDeep || own.length > 0) return isProxied;
    throw new Error(
      `a proxied wildcard covers ${name}, but Cloudflare's default certificate does not; add an A record for it, proxied or not, and run "skein dns adopt ${name}"`,
    );
  }

  /** Several accounts can have a zone of this name, and only the active one is served. */
  async #zone(): Promise<Zone> {
    const known = knownZones.get(this.#stored);
    if (known !== undefined && performance.now() < known.untilMs) return known;
    const path = `/zones?name=${this.#stored.provider.zone}`;
    const zones = v.parse(ZONES, await this.#call('GET', path));
    const zone = zones.find(({ status }) => status === 'active') ?? zones[0];
    if (zone === undefined) throw new Error(`Cloudflare does not list this zone; ${PERMISSIONS}`);
    knownZones.set(this.#stored, { ...zone, untilMs: performance.now() + ZONE_LIFETIME_MS });
    return zone;
  }

  async #recordsPath(): Promise<string> {
    return `/zones/${(await this.#zone()).id}/dns_records`;
  }

  async #call(method: HttpRequest['method'], path: string, json?: object): Promise<unknown> {
    if (performance.now() < (pausedUntilMs.get(this.#stored) ?? 0)) throw new Error(RATE_LIMITED);
    const { provider, credential } = this.#stored;
    const url = new URL((provider.server || API).replace(/\/$/, '') + path);
    const headers = {
      authorization: `Bearer ${credential}`,
      'content-type': 'application/json',
      'user-agent': 'skein',
    };
    const {
      status,
      body,
      headers: received,
    } = await httpRequest(
      url,
      { method, headers, body: json && JSON.stringify(json) },
      {
        signal: this.#signal,
        timeoutMs: REQUEST_TIMEOUT_MS,
        bodyBytesMax: 1 << 20,
        proxyEnv: isLoopback(url) ? {} : process.env,
      },
    ).catch((cause: unknown) => {
      throw new Error(`cannot reach ${url.host}: ${whyOf(cause)}`, { cause });
    });
    if (status === 429) {
      const seconds = Math.min(Number(received['retry-after']) || 10, RATE_PERIOD_SECONDS);
      pausedUntilMs.set(this.#stored, performance.now() + seconds * 1000);
      throw new Error(RATE_LIMITED);
    }
    const parsed = v.safeParse(ENVELOPE, body.toString());
    if (parsed.success && status < 300 && parsed.output.success !== false)
      return parsed.output.result;
    const causes = parsed.success
      ? parsed.output.errors.map(({ message }) => message)
      : ['the body is not what the API returns'];
    if (status === 401 || status === 403) causes.push(PERMISSIONS);
    throw new Error(`Cloudflare responds with status ${status}: ${causes.join('; ')}`);
  }
}
