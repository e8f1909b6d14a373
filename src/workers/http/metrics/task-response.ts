/**
 * Passes a task's own metrics on. The web console has the same origin, so nothing that a task sends may become a
 * header or be rendered as a page.
 */
import http, { type IncomingMessage } from 'node:http';
import { Duplex } from 'node:stream';
import { SCRAPE_LIMITS } from '../../../shared/model/monitoring/metrics.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { ScrapeTaskResponse } from '../../../shared/wire/gen/metrics.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import type { Response } from '../docker/responses.ts';

const TEXT = 'text/plain; version=0.0.4; charset=utf-8';
const OPEN_METRICS = 'application/openmetrics-text; version=1.0.0; charset=utf-8';

const NEVER_A_PAGE = {
  'Content-Security-Policy': "sandbox; default-src 'none'; frame-ancestors 'none'",
  'Content-Disposition': 'attachment; filename="metrics.txt"',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'X-Content-Type-Options': 'nosniff',
} as const;

/** Feeds a response to Node's HTTP client. The request is discarded, because the manager has sent its own. */
class Replay extends Duplex {
  /** Why the response broke off. The parser takes any end of the connection for the end of a body without a length. */
  failure: Error | undefined;
  readonly #parts: AsyncIterator<ScrapeTaskResponse>;

  constructor(parts: AsyncIterable<ScrapeTaskResponse>) {
    super();
    this.#parts = parts[Symbol.asyncIterator]();
  }

  override _write(_chunk: unknown, _encoding: unknown, done: () => void): void {
    done();
  }

  override _read(): void {
    this.#parts.next().then(
      (next) => this.push(next.done === true ? null : next.value.data),
      (error: Error) => this.destroy((this.failure = error)),
    );
  }
}

function headOf(replay: Replay): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const request = http.get({ createConnection: () => replay }, resolve).on('error', reject);
    // After a status of 101 there is no other event.
    request.once('close', () => reject(new Error('the connection closed')));
  });
}

/** Never quotes the task. */
function problemOf({ statusCode, headers }: IncomingMessage): string | undefined {
  if (statusCode !== 200)
    return `it answered with status ${statusCode}; check x-skein.metrics.path`;
  if ((headers['content-encoding'] ?? 'identity') !== 'identity') {
    return 'it compressed its response, although the request did not allow that';
  }
  const isTooLong = Number(headers['content-length']) > SCRAPE_LIMITS.bytes;
  return isTooLong ? `its response exceeds the limit of ${SCRAPE_LIMITS.bytes} bytes` : undefined;
}

async function* bodyOf(response: IncomingMessage, replay: Replay): AsyncGenerator<Uint8Array> {
  yield* response;
  if (replay.failure !== undefined) throw replay.failure;
}

/** An error in the body closes the client's connection before the last chunk, which fails the scrape. */
export async function taskResponse(
  taskId: string,
  parts: AsyncIterable<ScrapeTaskResponse>,
): Promise<Response> {
  const failure = (cause: string): RpcError =>
    new RpcError(Code.UNAVAILABLE, `cannot scrape task ${taskId}: ${cause}`);
  const replay = new Replay(parts);
  const response = await headOf(replay).catch(() => {
    throw replay.failure ?? failure('it sent no valid HTTP response; check x-skein.metrics.port');
  });
  const problem = problemOf(response);
  if (problem !== undefined) {
    response.destroy();
    throw failure(problem);
  }
  const isOpenMetrics = response.headers['content-type']?.startsWith(
    'application/openmetrics-text',
  );
  const headers = { ...NEVER_A_PAGE, 'Content-Type': isOpenMetrics === true ? OPEN_METRICS : TEXT };
  return { status: 200, headers, body: bodyOf(response, replay) };
}

/** The call is cancelled when the client's response ends, however it ends. */
export function serveTask({ cluster, params, signal }: ConsoleRequest): Promise<Response> {
  const taskId = params['id'] ?? '';
  return taskResponse(taskId, cluster.metrics.ScrapeTask({ taskId }, { signal }));
}
