/**
 * The one place where calls with an API token are authenticated and authorised. It is in front of the relay to the
 * leader, so it applies whichever version the leader runs.
 */
import {
  HIDDEN,
  HIDDEN_FROM_DEPLOYERS,
  redactorOf,
  withoutQuotes,
} from '../../../shared/client/redact.ts';
import { QUOTED_COMMAND, QUOTED_OUTPUT } from '../../../shared/model/tasks/task-cause.ts';
import { type Access, grants, isExpired } from '../../../shared/model/tokens.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { Method } from '../../../shared/rpc/service.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import { decode, toBuffer } from '../../cluster/rpc/calls.ts';
import type { LocalCall } from '../../cluster/rpc/local-calls.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import { isTokenHeld } from '../../workloads/volumes/backups/hold.ts';
import { PATTERN_RULES, patternRefusal, previewNamedBy, scopedTo } from './patterns.ts';
import { TokenPools } from './pools.ts';
import { CLI_RULES } from './cli-rules.ts';
import { DEPLOYER_RULES } from './deployer/rules.ts';
import {
  ALL_TOKEN_RULES,
  type ScopedToken,
  STACK_RULES,
  type StackRule,
  StackScope,
} from './stack-scope.ts';
import { isBearer, tokenNamed, tokenOf } from './stored.ts';

export const CALLS_PER_TOKEN_MAX = 256;

/** How often an open call checks that its token is still valid. It also checks before each response. */
const RECHECK_MS = 500;

/** How long an unknown token waits for this manager to catch up with the leader. */
const CATCH_UP_MS = 1000;

export type TokenGateOptions = {
  readonly store: Pick<Store, 'view'>;
  readonly nowMs: () => number;
  /** Resolves when the store includes every write that was acknowledged before the call. */
  readonly confirmRead: (signal: AbortSignal) => Promise<void>;
  /** Answers or relays a call that has been authorised. */
  readonly next: (call: LocalCall) => Promise<void>;
};

const METHODS: ReadonlyMap<string, Method> = new Map(
  Object.values(SERVICES).flatMap((methods: Readonly<Record<string, Method>>) =>
    Object.values(methods).map((method) => [method.path, method] as const),
  ),
);

const NEEDS: Readonly<Record<Access, string>> = {
  viewer: 'the role viewer',
  logs: 'the role operator, or --allow logs',
  operator: 'the role operator',
  deployer: 'the role deployer or admin',
  exec: 'the role admin, or --allow exec',
  admin: 'the role admin',
};

/** A bearer token, or the token that an SSH connection was opened for. */
type Credential = string | ApiToken;

function stackRuleOf(
  { stack, role, pattern }: ScopedToken,
  credential: Credential,
  path: string,
): StackRule | undefined {
  if (stack === '') return ALL_TOKEN_RULES.get(path);
  const isDeployer = role === 'deployer';
  return (
    (pattern === undefined ? undefined : PATTERN_RULES.get(path)) ??
    (isDeployer ? DEPLOYER_RULES.get(path) : undefined) ??
    STACK_RULES.get(path) ??
    (isDeployer || typeof credential !== 'string' ? CLI_RULES.get(path) : undefined)
  );
}

const denial = ({ name }: ApiToken, path: string, cause: string): RpcError =>
  new RpcError(
    Code.PERMISSION_DENIED,
    `cannot call ${path.slice(path.lastIndexOf('.') + 1)} with token ${name}: ${cause}`,
  );

function authorise(token: ScopedToken, path: string, rule: StackRule | undefined): Method {
  const denied = (cause: string): RpcError => denial(token, path, cause);
  const method = METHODS.get(path);
  if (method?.access === undefined) throw denied('the call is not available to tokens');
  if (token.pattern !== undefined && PATTERN_RULES.has(path)) return method;
  // The role admin would not help a token with a stack.
  if (token.stack !== '' && rule === undefined && DEPLOYER_RULES.has(path))
    throw denied('it needs the role deployer, or admin without --stack');
  if (!grants(token, method.access)) throw denied(`it needs ${NEEDS[method.access]}`);
  if (token.stack !== '' && rule === undefined) {
    throw denied(`the call cannot be limited to stack ${token.stack}; use a token without --stack`);
  }
  return method;
}

type Filter = (bytes: Uint8Array) => Uint8Array;

async function* filteredLater(requests: AsyncIterable<Uint8Array>, filter: Filter) {
  for await (const bytes of requests) yield filter(bytes);
}

/** Requests that are already there are checked before the call starts. */
const filteredAll = (requests: NonNullable<LocalCall['moreRequests']>, filter: Filter) =>
  Symbol.asyncIterator in requests ? filteredLater(requests, filter) : requests.map(filter);

export class TokenGate {
  readonly #options: TokenGateOptions;
  /** The number of open calls, by token ID. */
  readonly #open = new Map<string, number>();
  readonly #pools = new TokenPools();

  constructor(options: TokenGateOptions) {
    this.#options = options;
  }

  /** @throws RpcError Unauthenticated, PermissionDenied, or the call's own status */
  async call(credential: Credential, call: LocalCall): Promise<void> {
    const own = await this.#authenticate(credential, call.signal);
    const named = previewNamedBy(call);
    const token = scopedTo(own, named);
    const rule = stackRuleOf(token, credential, call.path);
    const method = authorise(token, call.path, rule);
    if (method.path === SERVICES.Tokens.Identify.path) {
      return await call.write(method.response.encode({ token: own }));
    }
    using held = new DisposableStack();
    held.use(this.#count(token));
    held.use(this.#pools.take(token, method.path));
    // A manager that is cut off may not know that the token was removed. Viewers' calls skip this, because
    // the managers' status matters most when there is no quorum.
    if (method.access !== 'viewer') await this.#options.confirmRead(call.signal);
    // A preview may become an ordinary stack while a stream is open.
    const check = (): void => this.#checkPreview(this.#valid(credential), call.path, named);
    check();
    await this.#whileValid(check, { ...call, ...this.#filtered(token, method, call, rule) });
  }

  /** The token of a line in `authorized_keys`. @throws RpcError Unauthenticated */
  async named(name: string, sshKey: string, signal: AbortSignal): Promise<ApiToken> {
    await this.#catchUp(signal);
    const token = this.#options.store.view((view) => tokenNamed(view, name));
    // The line may be left over from an earlier token of this name.
    if (token !== undefined && (sshKey === '' || sshKey === token.sshKey))
      return this.#valid(token);
    throw new RpcError(
      Code.UNAUTHENTICATED,
      `this SSH key's token ${name} has been removed; create one with "skein token create --ssh-key"`,
    );
  }

  /** A token may have been created a moment ago. Without a leader, this manager's own state decides. */
  async #catchUp(signal: AbortSignal): Promise<void> {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(CATCH_UP_MS)]);
    await Promise.allSettled([this.#options.confirmRead(limited)]);
  }

  #find(credential: Credential): ApiToken | undefined {
    return this.#options.store.view((view) => {
      if (typeof credential === 'string') return tokenOf(view, credential);
      const token = tokenNamed(view, credential.name);
      // A socket's credential also has the addresses that its stack had when it was opened.
      return token?.id === credential.id
        ? { ...credential, hasExpired: token.hasExpired }
        : undefined;
    });
  }

  #valid(credential: Credential): ApiToken {
    const token = this.#find(credential);
    if (token === undefined) {
      throw new RpcError(
        Code.UNAUTHENTICATED,
        'the token is invalid or has been removed; create one with "skein token create"',
      );
    }
    if (isExpired(token, this.#options.nowMs())) {
      throw new RpcError(
        Code.UNAUTHENTICATED,
        `token ${token.name} has expired; create another with "skein token create"`,
      );
    }
    if (this.#options.store.view((view) => isTokenHeld(view, token.id))) {
      throw new RpcError(
        Code.UNAUTHENTICATED,
        `token ${token.name} was restored from a backup, and works only after "skein backup resume" on a manager`,
      );
    }
    return token;
  }

  #checkPreview(token: ApiToken, path: string, named: string | undefined): void {
    const { store, nowMs } = this.#options;
    const cause = store.view((view) => patternRefusal(view, token, { path, named }, nowMs()));
    if (cause !== undefined) throw denial(token, path, cause);
  }

  async #authenticate(credential: Credential, signal: AbortSignal): Promise<ApiToken> {
    if (
      typeof credential === 'string' &&
      isBearer(credential) &&
      this.#find(credential) === undefined
    ) {
      await this.#catchUp(signal);
    }
    return this.#valid(credential);
  }

  #count({ id, name }: ApiToken): Disposable {
    const open = this.#open.get(id) ?? 0;
    if (open >= CALLS_PER_TOKEN_MAX) {
      throw new RpcError(
        Code.RESOURCE_EXHAUSTED,
        `token ${name} has its limit of ${CALLS_PER_TOKEN_MAX} open calls on this manager; close some first`,
      );
    }
    this.#open.set(id, open + 1);
    return {
      [Symbol.dispose]: () => {
        const left = (this.#open.get(id) ?? 1) - 1;
        if (left === 0) this.#open.delete(id);
        else this.#open.set(id, left);
      },
    };
  }

  /** The parts of a call that the token's stack and role change. */
  #filtered(
    token: ScopedToken,
    method: Method,
    call: LocalCall,
    rule: StackRule | undefined,
  ): Partial<LocalCall> {
    const scope = new StackScope(token, this.#options.store);
    const hidden = token.role === 'deployer' ? HIDDEN_FROM_DEPLOYERS : HIDDEN;
    const redact = token.role === 'admin' ? undefined : redactorOf(method.response.name, hidden);
    const hasStatus = method.access === 'viewer' || method.access === 'operator';
    const hidesQuotes = hasStatus && !grants(token, 'deployer');
    const quote = grants(token, 'logs') ? QUOTED_COMMAND : QUOTED_OUTPUT;
    const request: Filter = (bytes) => {
      if (rule?.request === undefined) return bytes;
      const message = decode(method, toBuffer(bytes));
      return method.request.encode(rule.request(message, scope) ?? message);
    };
    const response: Filter = (bytes) => {
      const hasQuote = hidesQuotes && quote.test(toBuffer(bytes).toString('latin1'));
      if (rule?.response === undefined && redact === undefined && !hasQuote) return bytes;
      const message = method.response.decode(bytes);
      const scoped = rule?.response?.(message, scope) ?? message;
      const shown = redact === undefined ? scoped : redact(scoped);
      return method.response.encode(hasQuote ? withoutQuotes(shown, quote) : shown);
    };
    return {
      token: token.name,
      request: request(call.request),
      moreRequests: filteredAll(call.moreRequests ?? [], request),
      write: (bytes) => call.write(response(bytes)),
    };
  }

  async #whileValid(check: () => void, call: LocalCall): Promise<void> {
    const revoked = new AbortController();
    const recheck = (): void => {
      try {
        check();
      } catch (error) {
        revoked.abort(error);
      }
    };
    const timer = setInterval(recheck, RECHECK_MS);
    try {
      await this.#options.next({
        ...call,
        signal: AbortSignal.any([call.signal, revoked.signal]),
        write: async (bytes) => {
          recheck();
          revoked.signal.throwIfAborted();
          await call.write(bytes);
        },
      });
    } catch (error) {
      revoked.signal.throwIfAborted();
      throw error;
    } finally {
      clearInterval(timer);
    }
  }
}
