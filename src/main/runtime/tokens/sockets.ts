/**
 * The sockets behind `skein dial-stdio --as`. Each SSH connection gets a listener of its own, which has no handlers
 * and accepts no links: all it can do is pass calls to the gate, with one token.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { dirname, resolve } from 'node:path';
import { isPattern } from '../../../shared/model/previews.ts';
import { grants } from '../../../shared/model/tokens.ts';
import { BRIEF } from '../../../shared/rpc/brief.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { previewHeaders, previewOfCall, STACK_HEADER } from '../../../shared/rpc/preview-header.ts';
import { Encoded, type Method } from '../../../shared/rpc/service.ts';
import { UNDO_HEADER } from '../../../shared/rpc/undo-header.ts';
import { WATCH_ONCE } from '../../../shared/rpc/watch-once.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type {
  ApiToken,
  OpenTokenSocketRequest,
  OpenTokenSocketResponse,
} from '../../../shared/wire/gen/tokens.ts';
import { listenSocket, type SocketOptions } from '../../cluster/rpc/listener.ts';
import { isServiceName } from '../../cluster/rpc/relay-routes.ts';
import { implement, type Implementation, type Sink } from '../../cluster/rpc/service.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import { addressesOfStack } from './deployer/addresses.ts';
import type { TokenGate } from './gate.ts';

export const CONNECTIONS_PER_TOKEN_MAX = 16;

/** They bound unfinished calls, which the gate has not seen yet. Only deploys and copies need large requests. */
const limitsOf = (token: ApiToken) => ({
  streamsMax: 64,
  ...(!grants(token, 'deployer') && !grants(token, 'exec') && { receiveBytesMax: 128 << 10 }),
});

type Options = Pick<SocketOptions, 'log' | 'self'> & {
  readonly gate: TokenGate;
  readonly store: Pick<Store, 'view'>;
  readonly controlSocket: string;
  readonly credentials: () => SocketOptions['credentials'];
  readonly stopping: AbortSignal;
};

const isStream = (value: unknown): value is AsyncIterable<unknown> =>
  Symbol.asyncIterator in Object(value);

async function* encoded(method: Method, requests: unknown): AsyncGenerator<Uint8Array, void> {
  for await (const request of isStream(requests) ? requests : [requests])
    yield method.request.encode(request);
}

function servicesFor(gate: TokenGate, token: ApiToken): readonly Implementation[] {
  // A brief task lacks the label of its stack.
  const headers = [
    UNDO_HEADER,
    ...Object.keys({ ...WATCH_ONCE, ...(token.stack === '' && BRIEF) }),
  ];
  const handlerOf =
    (method: Method) => async (requests: unknown, _: unknown, call: Sink<unknown>) => {
      const rest = encoded(method, requests);
      const first = await rest.next();
      if (first.done === true)
        throw new RpcError(Code.INVALID_ARGUMENT, 'received no request message');
      const [stack] = (isPattern(token.stack) && call.header?.(STACK_HEADER)) || [];
      const preview = previewOfCall(call) ?? stack;
      let response: Encoded | undefined;
      await gate.call(token, {
        path: method.path,
        request: first.value,
        moreRequests: rest,
        metadata: [
          ...Object.entries(previewHeaders(preview)),
          ...headers.flatMap((name) =>
            (call.header?.(name) ?? []).map((value) => [name, value] as const),
          ),
        ],
        signal: call.signal,
        write: async (bytes) => {
          if (method.responseStream) await call.write(new Encoded(bytes));
          else response = new Encoded(bytes);
        },
      });
      return response;
    };
  return Object.keys(SERVICES)
    .filter(isServiceName)
    .map((service) => {
      const methods: Readonly<Record<string, Method>> = SERVICES[service];
      const handlers: object = Object.fromEntries(
        Object.entries(methods).map(([name, method]) => [name, handlerOf(method)]),
      );
      return implement(service, handlers);
    });
}

export class TokenSockets {
  readonly #options: Options;
  /** The token's ID for each socket's path. */
  readonly #open = new Map<string, string>();

  constructor(options: Options) {
    this.#options = options;
  }

  async open(
    { name, sshKey }: OpenTokenSocketRequest,
    sink: Sink<OpenTokenSocketResponse>,
  ): Promise<void> {
    const { gate, store, controlSocket, credentials, stopping, log, self } = this.#options;
    const token = await gate.named(name, sshKey, sink.signal);
    if (
      [...this.#open.values()].filter((id) => id === token.id).length >= CONNECTIONS_PER_TOKEN_MAX
    ) {
      throw new RpcError(
        Code.RESOURCE_EXHAUSTED,
        `token ${name} has its limit of ${CONNECTIONS_PER_TOKEN_MAX} SSH connections to this manager; close some first`,
      );
    }
    // A deploy may take a route or port from one service before it gives it to another.
    const hosts = [...token.hosts, ...store.view((view) => addressesOfStack(view, token.stack))];
    const services = servicesFor(gate, { ...token, hosts });
    // No longer than "control.sock", because the length of a socket's path is limited.
    const path = resolve(dirname(controlSocket), `as-${randomBytes(6).toString('base64url')}`);
    this.#open.set(path, token.id);
    await using undo = new AsyncDisposableStack();
    undo.defer(() => void this.#open.delete(path));
    const listener = await listenSocket({
      path,
      services,
      credentials: credentials(),
      limits: limitsOf(token),
      log,
      self,
    });
    undo.defer(() => listener.stop(0));
    await sink.write({ path });
    const ended = AbortSignal.any([sink.signal, stopping]);
    if (!ended.aborted) await once(ended, 'abort');
  }
}
