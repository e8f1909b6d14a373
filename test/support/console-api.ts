/** A client of the web console's requests, without a browser. */
import assert from 'node:assert/strict';
import { applyPatch } from '../../src/shared/console/patch.ts';
import {
  callPath,
  type Calls,
  type DeployFrame,
  type LiveFrame,
  type Streams,
  type ViewQuery,
  type Views,
} from '../../src/shared/console/protocol.ts';
import type { ClusterView } from '../../src/shared/console/views.ts';

export class ConsoleApi {
  readonly origin: string;
  readonly bearer: string;

  constructor(origin: string, bearer = '') {
    this.origin = origin;
    this.bearer = bearer;
  }

  /** @param address as `skein console --print` prints it */
  static async logIn(address: string, origin = new URL(address).origin): Promise<ConsoleApi> {
    const code = new URLSearchParams(new URL(address).hash.slice(1)).get('code') ?? '';
    return new ConsoleApi(origin, (await new ConsoleApi(origin).call('login', { code })).token);
  }

  /** @throws Error with the status and the message, unless the status is 200 */
  async post(name: keyof Calls | keyof Streams, body: unknown): Promise<Response> {
    const headers = { authorization: `Bearer ${this.bearer}` };
    const init = { method: 'POST', headers, body: JSON.stringify(body) };
    const response = await fetch(this.origin + callPath(name), init);
    if (response.ok) return response;
    throw new Error(`${response.status} ${JSON.parse(await response.text()).message}`);
  }

  async call<Name extends keyof Calls>(
    name: Name,
    request: Calls[Name]['request'],
  ): Promise<Calls[Name]['response']> {
    return JSON.parse(await (await this.post(name, request)).text());
  }

  async apply(plan: string | null): Promise<DeployFrame[]> {
    const response = await this.post('apply', { plan });
    const frames: DeployFrame[] = [];
    try {
      for await (const frame of framesOf<DeployFrame>(response, AbortSignal.timeout(90_000)))
        frames.push(frame);
    } catch (error) {
      throw new Error(`no result after ${JSON.stringify(frames.slice(-5))}`, { cause: error });
    }
    return frames;
  }

  async follow(request: Streams['follow']['request']): Promise<AsyncIterable<DeployFrame>> {
    return framesOf(await this.post('follow', request), AbortSignal.timeout(90_000));
  }

  async live<Query extends ViewQuery>(query: Query): Promise<Live<ViewOf<Query>>> {
    return new Live(await this.post('live', query));
  }
}

type ViewOf<Query extends ViewQuery> = Query['view'] extends keyof Views
  ? Views[Query['view']]
  : object;

async function* framesOf<Frame>({ body }: Response, signal?: AbortSignal): AsyncGenerator<Frame> {
  let rest = '';
  const texts = body?.pipeThrough(new TextDecoderStream(), signal && { signal }) ?? assert.fail();
  for await (const text of texts) {
    const parts = (rest + text).split('\n\n');
    rest = parts.pop() ?? '';
    for (const part of parts) yield JSON.parse(part.slice('data: '.length));
  }
}

/** What a page would show of one live stream. */
export class Live<View extends object> implements Disposable {
  readonly frames: LiveFrame<View>[] = [];
  view: View | undefined;
  cluster: ClusterView | undefined;
  isStale = false;
  readonly #closed = new AbortController();
  #end: string | undefined;
  #wake: (() => void) | undefined;

  constructor(response: Response) {
    void this.#read(response)
      .then(() => 'the stream has ended', String)
      .then((end) => {
        this.#end = end;
        return this.#wake?.();
      });
  }

  /** The first truthy result of `check`, which runs after every frame. */
  async until<T>(check: (live: this) => T | false | null | undefined, ms = 60_000): Promise<T> {
    const deadline = performance.now() + ms;
    for (;;) {
      const result = check(this);
      if (result) return result;
      if (this.#end !== undefined || performance.now() > deadline) {
        const { cluster, view, frames } = this;
        const state = JSON.stringify({ last: frames.at(-1), cluster, view }).slice(0, 4000);
        assert.fail(`${this.#end ?? 'timeout'} before ${String(check)}: ${state}`);
      }
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  [Symbol.dispose](): void {
    this.#closed.abort();
  }

  async #read(response: Response): Promise<void> {
    for await (const frame of framesOf<LiveFrame<View>>(response, this.#closed.signal)) {
      this.frames.push(frame);
      if (frame.type === 'view') this.view = frame.view;
      if (frame.type === 'patch') this.view = applyPatch(this.view ?? assert.fail(), frame.patch);
      if (frame.type === 'cluster') this.cluster = frame.cluster;
      if (frame.type === 'stale' || frame.type === 'fresh') this.isStale = frame.type === 'stale';
      this.#wake?.();
    }
  }
}
