/** `POST /api/SERVICE/METHOD`: the manager's calls as JSON. */
import { atMost } from '../../../shared/kit/async-streams.ts';
import type { Method } from '../../../shared/rpc/service.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { ApiError } from '../docker/errors.ts';
import { parseJson } from '../docker/parse-json.ts';
import { json, jsonLine, type Response, stream } from '../docker/responses.ts';
import { encodeRequest } from '../../../shared/client/over-calls.ts';
import { badRequest, failureOf } from './errors.ts';
import type { ConsoleRequest, ConsoleRoute } from './handler.ts';
import { fromJson, toJson } from './proto-json.ts';
import { PREVIEW_HEADER, previewHeaders } from '../../../shared/rpc/preview-header.ts';

const STREAMED_REQUESTS_MAX = 1024;

/** A stream that is refused within this time gets an error status instead of 200 and an error line. */
const FIRST_MESSAGE_MS = 1000;

const METHODS: ReadonlyMap<string, Method> = new Map(
  Object.entries<Readonly<Record<string, Method>>>(SERVICES).flatMap(([service, methods]) =>
    Object.entries(methods).map(([name, method]) => [`${service}/${name}`, method] as const),
  ),
);

/** A call that takes a stream of requests takes them as a JSON array. */
function requestsOf(method: Method, body: Buffer): readonly Uint8Array[] {
  const value = body.length === 0 ? {} : parseJson(body.toString());
  const values: readonly unknown[] = method.requestStream && Array.isArray(value) ? value : [value];
  if (values.length === 0 || values.length > STREAMED_REQUESTS_MAX) {
    throw badRequest(`invalid request: expected 1 to ${STREAMED_REQUESTS_MAX} messages`);
  }
  return values.map((each) => encodeRequest(method.request, fromJson(method.request.name, each)));
}

async function* lines(
  first: Promise<IteratorResult<Uint8Array>>,
  rest: AsyncIterator<Uint8Array>,
  render: (bytes: Uint8Array) => unknown,
): AsyncGenerator<string> {
  try {
    for (let next = await first; next.done !== true; next = await rest.next()) {
      yield jsonLine({ result: render(next.value) });
    }
  } catch (error) {
    const failure = failureOf(error);
    if (failure === undefined) throw error;
    yield jsonLine({ error: { code: failure.code, message: failure.message } });
  }
}

async function handle({ params, headers, body, calls, signal }: ConsoleRequest): Promise<Response> {
  const name = `${params['service']}/${params['method']}`;
  const method = METHODS.get(name);
  if (method === undefined) throw new ApiError(404, `cannot call ${name}: no such call`);
  const metadata = previewHeaders(headers[PREVIEW_HEADER]?.toString());
  const responses = calls.call(method.path, requestsOf(method, body), { signal, metadata });
  const render = (bytes: Uint8Array): unknown =>
    toJson(method.response.name, method.response.decode(bytes));
  if (!method.responseStream) {
    const [response] = await Array.fromAsync(responses);
    return json(response === undefined ? {} : render(response));
  }
  const first = responses.next();
  await atMost(FIRST_MESSAGE_MS, first);
  return stream('application/x-ndjson', lines(first, responses, render));
}

export const API_ROUTE: ConsoleRoute = { method: 'POST', path: '/api/{service}/{method}', handle };
