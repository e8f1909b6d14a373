/**
 * Records who asked for a change, on the manager that admitted the call. Which calls count follows from their
 * `skein.access` option, and what they are about from the names of their fields, so a new call needs no code here.
 */
import { isRecord } from '../../../../shared/kit/is-record.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import type { Method } from '../../../../shared/rpc/service.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { HistoryEvent, type Requester } from '../../../../shared/wire/gen/events.ts';
import { type Init, WireError } from '../../../../shared/wire/runtime.ts';
import { authorOf } from '../../../cluster/rpc/author.ts';
import type { Caller, Peer } from '../../../cluster/rpc/authorise.ts';
import { one, toBuffer } from '../../../cluster/rpc/calls.ts';
import { LOCAL_ADDRESS } from '../../../cluster/rpc/local-calls.ts';
import {
  type AnyHandler,
  type Implementation,
  type Received,
  type Relay,
  type Requests,
  requestsFrom,
} from '../../../cluster/rpc/service.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { aboutTask, type ChangeContext, clipped, taskName } from './changes.ts';

type Route = (method: Method) => Relay | undefined;
type Fields = Readonly<Record<string, unknown>>;
type Details = Init<HistoryEvent>;

export type RequestRecorderOptions = ChangeContext & {
  readonly store: Pick<Store, 'view'>;
  /** This manager's node. */
  readonly nodeId: string;
  readonly record: (event: HistoryEvent) => void;
};

const KINDS =
  'Service|Node|Network|Secret|Config|Task|Cluster|Token|Alert|Volume|Resource|Extension|Variables';
const KIND = new RegExp(KINDS);
const COMMAND_LENGTH_MAX = 4096;

const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');

const dig = (value: unknown, ...path: readonly string[]): unknown =>
  path.reduce((inner, key) => (isRecord(inner) ? inner[key] : undefined), value);

/** A request's fields, with those of the `start` message of a stream. */
function fieldsOf(request: unknown): Fields {
  if (!isRecord(request)) return {};
  const { start } = request;
  return isRecord(start) ? { ...request, ...start } : request;
}

const isChange = ({ access, path, requestStream }: Method): boolean =>
  (access === 'admin' || access === 'deployer' || access === 'operator') &&
  !requestStream &&
  // The update of the service names the image.
  !path.endsWith('.Images/Commit') &&
  // A release is its own record, and a deploy renews its lock every few seconds.
  !path.includes('.Releases/') &&
  !/\/(?:Get|List)[A-Z]\w*$/.test(path);

/** `Control/UpdateService` is the action `update` on a `service`. */
function callOf({ path }: Method, request: Fields): Pick<HistoryEvent, 'call' | 'kind' | 'action'> {
  const call = path.slice(path.lastIndexOf('.') + 1);
  const [service = '', name = ''] = call.split('/');
  const byField = ['task', 'service', 'node'].find((kind) => textOf(request[`${kind}Id`]) !== '');
  const kind = KIND.exec(name)?.[0] ?? byField ?? KIND.exec(service)?.[0] ?? 'cluster';
  const action = name.replace(KIND, '').replaceAll(/\B[A-Z]/g, '-$&');
  return { call, kind: kind.toLowerCase(), action: action.toLowerCase() };
}

function storedDetails(view: View, kind: string, id: string): Details {
  if (kind === 'node') return { name: clipped(view.nodes.get(id)?.description?.hostname ?? '') };
  const task = kind === 'task' ? view.tasks.get(id) : undefined;
  if (task !== undefined) return { name: taskName(task), ...aboutTask(task) };
  const tables = [view.services, view.networks, view.secrets, view.configs];
  const object = tables.map((table) => table.get(id)).find((each) => each !== undefined);
  if (object === undefined) return {};
  const { name } = object.spec.annotations;
  const service = kind === 'service' && { serviceId: id, service: name };
  return { name, stack: stackOf(object), ...service };
}

function commandOf(request: Fields): readonly string[] {
  const words: unknown = request['command'];
  let room = COMMAND_LENGTH_MAX;
  return (Array.isArray(words) ? words : []).flatMap((word) => {
    if (room <= 0) return [];
    const shown = clipped(textOf(word), room);
    room -= shown.length + 1;
    return [shown];
  });
}

/** Only fields that are known to hold no secret. */
function attributesOf(request: Fields): Readonly<Record<string, string>> {
  const shown = ['role', 'path', 'port', 'user'].flatMap((key) => {
    const value = request[key];
    const text = typeof value === 'number' && value !== 0 ? `${value}` : textOf(value);
    return text === '' ? [] : [[key, clipped(text)] as const];
  });
  return Object.fromEntries(shown);
}

/** The stack, and the names of the variables that a request sets or removes. */
function variableDetails({ stack, variables, names }: Fields): Details {
  const all = Array.isArray(variables) ? variables.map((each) => dig(each, 'name')) : names;
  const list = clipped([all].flat().map(textOf).join(','), COMMAND_LENGTH_MAX);
  return { name: clipped(textOf(stack), 256), attributes: { names: list } };
}

function decoded(codec: Method['request'], bytes: Uint8Array | undefined): unknown {
  try {
    return bytes && codec.decode(bytes);
  } catch (error) {
    // Whoever answers the call refuses it with the usual error.
    if (error instanceof WireError) return undefined;
    throw error;
  }
}

function noticingFirst(
  requests: Requests<unknown>,
  onFirst: (request: unknown) => void,
): Requests<unknown> {
  async function* withBytes(): AsyncGenerator<Received<unknown>> {
    let isFirst = true;
    for await (const received of requests.withBytes()) {
      if (isFirst) onFirst(received.message);
      isFirst = false;
      yield received;
    }
  }
  return requestsFrom(withBytes);
}

export class RequestRecorder {
  readonly #options: RequestRecorderOptions;

  constructor(options: RequestRecorderOptions) {
    this.#options = options;
  }

  /** A listener's route that also records each change that succeeds, wherever it is answered. */
  route(route: Route): Route {
    return (method) => (isChange(method) ? this.#recording(route(method)) : route(method));
  }

  /** The service, recording each exec, copy and forward when it starts. These are never relayed. */
  watch({ service, methods }: Implementation): Implementation {
    const watched = methods.map(({ method, handler }) => ({
      method,
      handler: method.access === 'exec' ? this.#watching(method, handler) : handler,
    }));
    return { service, methods: watched };
  }

  #recording(inner: Relay | undefined): Relay {
    return {
      relay: async (method, requests, context) => {
        const [bytes = new Uint8Array()] = await Array.fromAsync(requests);
        const { peer, header } = context;
        const isRelayed =
          peer.identity !== undefined &&
          (header('redirect').length > 0 || header('forwarded_cert').length > 0);
        const request = fieldsOf(isRelayed ? undefined : decoded(method.request, bytes));
        // Before the call, which may remove the object.
        const details = this.#describe(method, request);
        const response = await (inner?.relay(method, one(toBuffer(bytes)), context) ??
          context.here());
        if (isRelayed || request['dryRun'] === true) return response;
        const result = this.#resultOf(details.kind ?? '', decoded(method.response, response));
        this.#record({
          ...details,
          ...result,
          by: this.#peerAsRequester(peer, authorOf(peer, context)),
        });
        return response;
      },
    };
  }

  #watching(method: Method, handler: AnyHandler): AnyHandler {
    const record = (request: unknown, caller: Caller, call: unknown): void => {
      const author = authorOf(caller, isRecord(call) ? call : {});
      const by = this.#requester(caller.token, caller.local ? undefined : caller.nodeId, author);
      const fields = fieldsOf(request);
      if (fields['checkOnly'] !== true) this.#record({ ...this.#describe(method, fields), by });
    };
    return (request, caller, third) => {
      if (isStream(request)) {
        const requests = noticingFirst(request, (first) => record(first, caller, third));
        return handler(requests, caller, third);
      }
      record(request, caller, third);
      return handler(request, caller, third);
    };
  }

  #describe(method: Method, request: Fields): Details {
    const call = callOf(method, request);
    const objectId = clipped(textOf(request[`${call.kind}Id`] ?? request['id']), 128);
    return {
      ...call,
      objectId,
      name: clipped(textOf(request['name']), 256),
      stack: clipped(textOf(request['stack']), 256),
      ...this.#options.store.view((view) => storedDetails(view, call.kind, objectId)),
      attributes: attributesOf(request),
      command: commandOf(request),
      ...(call.kind === 'variables' && variableDetails(request)),
    };
  }

  /** From the response, because a follower's store may not have the change yet. */
  #resultOf(kind: string, response: unknown): Details {
    const object = dig(response, kind);
    const version = dig(object, 'meta', 'version', 'index');
    if (typeof version !== 'number') return {};
    const objectId = textOf(dig(object, 'id'));
    if (kind === 'node') return { objectId, version };
    const annotations = dig(object, 'spec', 'annotations');
    const name = textOf(dig(annotations, 'name'));
    const labels = Object.entries(Object(dig(annotations, 'labels')));
    const texts = Object.fromEntries(labels.map(([key, value]) => [key, textOf(value)]));
    const stack = stackOf({ spec: { annotations: { labels: texts } } });
    const service = kind === 'service' && { serviceId: objectId, service: name };
    return { objectId, version, name, stack, ...service };
  }

  #peerAsRequester({ token, identity, address }: Peer, author: string | undefined): Requester {
    const by = this.#requester(token, identity?.nodeId, author);
    return token === undefined && address === LOCAL_ADDRESS ? { ...by, kind: 'docker-api' } : by;
  }

  #requester(
    token: string | undefined,
    nodeId: string | undefined,
    author: string | undefined,
  ): Requester {
    const nameOf = (id: string): string => clipped(this.#options.nameOf(id), 256);
    const manager = nameOf(this.#options.nodeId);
    if (token !== undefined) return { kind: 'token', name: token, manager };
    if (nodeId !== undefined) return { kind: 'node', name: nameOf(nodeId), manager };
    return { kind: 'control-socket', name: author ?? '', manager };
  }

  #record(details: Details): void {
    const { record, nowMs } = this.#options;
    record(HistoryEvent.create({ ...details, time: timestampOf(nowMs()) }));
  }
}

const isStream = (value: unknown): value is Requests<unknown> =>
  isRecord(value) && Symbol.asyncIterator in value;
