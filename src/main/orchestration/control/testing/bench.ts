/**
 * The control service on a real store over a log in memory, called as if over the wire, with the rest
 * of the manager made up by the test.
 */
import assert from 'node:assert/strict';
import type { Env } from '../../../../shared/kit/env.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import type { ManagerStatus } from '../../../../shared/wire/gen/types.ts';
import type { Codec, Init } from '../../../../shared/wire/runtime.ts';
import type { Authorities } from '../../../cluster/ca/external.ts';
import { NO_AUTHORITIES } from '../../../cluster/ca/testing/no-authorities.ts';
import type { Caller } from '../../../cluster/rpc/authorise.ts';
import { type Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { statusOf } from '../../../cluster/rpc/status.ts';
import type { CallContext } from '../../../cluster/rpc/live-calls.ts';
import { Encoded, type RequestOf, type ResponseOf } from '../../../../shared/rpc/service.ts';
import { implement } from '../../../cluster/rpc/service.ts';
import { type MemoryStore, openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { ControlContext } from '../context.ts';
import { controlHandlers } from '../control.ts';

type Methods = (typeof SERVICES)['Control'];
export type MethodName = keyof Methods;
type AnyMethod = { readonly request: Codec<unknown>; readonly response: Codec<unknown> };
type AnyHandler = (request: unknown, caller: Caller, call: CallContext) => unknown;

/** A call as a client sees it when it is turned down. */
export type Refused = { readonly code: Code; readonly text: string };

const CALLER: Caller = {
  nodeId: 'manager',
  organization: 'cluster',
  roles: ['swarm-manager'],
  remoteAddress: '127.0.0.1:1',
  local: true,
  forwardedBy: undefined,
};

export class Bench {
  readonly memory: MemoryStore;
  readonly context: ControlContext;
  /** Raft members by node id. */
  readonly members = new Map<string, ManagerStatus>();
  /** Whether raft could do without any one of them. */
  isQuorumSafe = true;
  /** Who is in the way of a removal. */
  missing = '';
  /** Those outside that may sign for the cluster. */
  authorities: Authorities = NO_AUTHORITIES;
  nowMs = 1_700_000_000_000;
  turns = 0;
  #ids = 0;
  #keys = 0;
  readonly #handlers: ReadonlyMap<string, AnyHandler>;

  constructor() {
    const env: Env = {
      nowMs: () => this.nowMs,
      randBelow: () => 0,
      newId: () => `id${String((this.#ids += 1)).padStart(23, '0')}`,
    };
    this.memory = openMemoryStore(env);
    this.context = {
      store: this.memory.store,
      env,
      members: {
        byNode: (nodeId) => this.members.get(nodeId),
        judgeRemoval: () => ({ allowed: this.isQuorumSafe, missing: this.missing }),
      },
      keys: {
        newJoinToken: (rootPem, fips) => `token-${rootPem}-${fips}-${(this.#keys += 1)}`,
        newUnlockKey: () => Uint8Array.of((this.#keys += 1)),
      },
      authorities: {
        sign: (request, at) => this.authorities.sign(request, at),
        isReached: (at) => this.authorities.isReached(at),
      },
      secretDriverProblem: async (name) => (name === 'vault' ? undefined : 'not found'),
      nextTurn: () => {
        this.turns += 1;
        return Promise.resolve();
      },
    };
    const { methods } = implement('Control', controlHandlers(this.context));
    this.#handlers = new Map(
      methods.map(({ method, handler }) => [method.path.replace(/.*\//, ''), handler]),
    );
  }

  /** Calls a method; request and response are encoded and decoded on the way. */
  call<K extends MethodName>(
    name: K,
    init: Init<RequestOf<Methods[K]>>,
  ): Promise<ResponseOf<Methods[K]>>;
  async call(name: MethodName, init: object): Promise<unknown> {
    const method: AnyMethod = SERVICES.Control[name];
    const request = method.request.decode(method.request.encode(method.request.create(init)));
    const handler: AnyHandler | undefined = this.#handlers.get(name);
    assert.ok(handler, `${name} has no handler`);
    const answer = await handler(request, CALLER, new AbortController());
    const bytes = answer instanceof Encoded ? answer.bytes : method.response.encode(answer);
    return method.response.decode(bytes);
  }

  /** How the call is turned down; `undefined` when it is not. */
  async refusal<K extends MethodName>(
    name: K,
    init: Init<RequestOf<Methods[K]>>,
  ): Promise<Refused | undefined> {
    try {
      await this.call(name, init);
      return undefined;
    } catch (error) {
      if (!(error instanceof RpcError) && !(error instanceof Error && 'code' in error)) throw error;
      const { code, text } = statusOf(error);
      return { code, text };
    }
  }

  /** Writes around the service, as other parts of the manager do. */
  write<T>(fn: (tx: Transaction) => T): Promise<T> {
    return this.memory.store.update(fn);
  }
}
