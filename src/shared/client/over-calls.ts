/** The client library's `Cluster` over calls within a manager's process. */
import type { Clock, Cluster } from './cluster.ts';
import { Code, RpcError } from '../rpc/errors.ts';
import {
  type CallOptions,
  Encoded,
  type Method,
  type ServiceClient,
  type ServiceName,
} from '../rpc/service.ts';
import { SERVICES } from '../wire/gen/services.ts';

type Calls = {
  /** @throws RpcError */
  call(path: string, request: Uint8Array, options: CallOptions): AsyncIterable<Uint8Array>;
};

/** The codec of a method whose types only its caller knows. */
type AnyCodec = { create(init: unknown): unknown; encode(message: unknown): Uint8Array };

/** The limit of the control socket, and of the leader that the call may be relayed to. */
const REQUEST_BYTES_MAX = 4 << 20;

export function encodeRequest(codec: AnyCodec, message: unknown): Uint8Array {
  const bytes = message instanceof Encoded ? message.bytes : codec.encode(codec.create(message));
  if (bytes.length <= REQUEST_BYTES_MAX) return bytes;
  throw new RpcError(
    Code.RESOURCE_EXHAUSTED,
    `the request is ${bytes.length} bytes, which exceeds the manager's limit of ${REQUEST_BYTES_MAX} bytes`,
  );
}

function callable(calls: Calls, method: Method): unknown {
  async function* responses(request: unknown, options: CallOptions = {}): AsyncGenerator {
    for await (const bytes of calls.call(
      method.path,
      encodeRequest(method.request, request),
      options,
    )) {
      yield method.response.decode(bytes);
    }
  }
  if (method.responseStream) return responses;
  return async (request: unknown, options?: CallOptions): Promise<unknown> => {
    const [response] = await Array.fromAsync(responses(request, options));
    if (response === undefined) throw new RpcError(Code.INTERNAL, 'received no response');
    return response;
  };
}

function client<S extends ServiceName>(calls: Calls, service: S): ServiceClient<S>;
function client(calls: Calls, service: ServiceName): unknown {
  const methods: Readonly<Record<string, Method>> = SERVICES[service];
  return Object.fromEntries(
    Object.entries(methods).map(([name, method]) => [name, callable(calls, method)]),
  );
}

/** None of these services has a client stream. */
export const clusterOverCalls = (calls: Calls, clock: Clock): Cluster => ({
  alerts: client(calls, 'Alerts'),
  authority: client(calls, 'CA'),
  backups: client(calls, 'Backups'),
  certificates: client(calls, 'Certificates'),
  dns: client(calls, 'Dns'),
  companions: client(calls, 'Companions'),
  logins: client(calls, 'Console'),
  pages: client(calls, 'Pages'),
  control: client(calls, 'Control'),
  edge: client(calls, 'Edge'),
  events: client(calls, 'Events'),
  images: client(calls, 'Images'),
  logs: client(calls, 'Logs'),
  metrics: client(calls, 'Metrics'),
  operations: client(calls, 'Operations'),
  operator: client(calls, 'Operator'),
  previews: client(calls, 'Previews'),
  problems: client(calls, 'Problems'),
  releases: client(calls, 'Releases'),
  registries: client(calls, 'Registries'),
  variables: client(calls, 'Variables'),
  routes: client(calls, 'Routes'),
  runs: client(calls, 'Runs'),
  storedLogs: client(calls, 'StoredLogs'),
  tokens: client(calls, 'Tokens'),
  usage: client(calls, 'Usage'),
  disks: client(calls, 'Disks'),
  consequences: client(calls, 'Consequences'),
  mounts: client(calls, 'Mounts'),
  volumes: client(calls, 'Volumes'),
  watch: client(calls, 'Watch'),
  clock,
});
