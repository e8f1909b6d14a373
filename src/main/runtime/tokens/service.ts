/** The `Tokens` service: creates, lists and removes API tokens. */
import { isPattern, patternProblem, PREVIEWS_DEFAULT_MAX } from '../../../shared/model/previews.ts';
import { hostNameOf } from '../../../shared/model/routes/route-syntax.ts';
import { durationMs, timestampOf } from '../../../shared/model/time.ts';
import { TOKEN_PERMISSIONS, TOKEN_ROLES } from '../../../shared/model/tokens.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { failedPrecondition, invalidArgument } from '../../../shared/rpc/refusals.ts';
import { imageComponent } from '../../../shared/spec/image-names.ts';
import type { CreateTokenRequest, CreateTokenResponse } from '../../../shared/wire/gen/tokens.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import { keyIn, keyText } from '../../cluster/ssh/authorized-key.ts';
import type { Store, Transaction } from '../../cluster/store/transaction.ts';
import { isPreview } from '../../workloads/previews/stored.ts';
import { isTokenHeld } from '../../workloads/volumes/backups/hold.ts';
import { listSshManagers, storeSshHost } from './ssh-managers.ts';
import { allTokens, newBearer, secretFor, tokenNamed } from './stored.ts';

const TOKENS_MAX = 1000;
const LIST_MAX = 100;
const PREVIEWS_MAX = 100;
const KEY_CHARS_MAX = 4096;
const LIFETIME_DAYS_MAX = 3650;
const NAME = /^[a-z0-9][\w.-]{0,63}$/i;
const NAME_RULE = 'up to 64 letters, digits, "-", "_" and ".", starting with a letter or digit';

type Context = {
  readonly store: Store;
  readonly nowMs: () => number;
};

const isAmong = (names: readonly string[], name: string): boolean => names.includes(name);

/** An entry of `--hosts` in its normal form; undefined if it is neither a host name nor a port. */
export function addressOf(text: string): string | undefined {
  const [, port, protocol = 'tcp'] = /^:([1-9]\d*)(?:\/(tcp|udp|sctp))?$/.exec(text) ?? [];
  return Number(port) <= 65_535 ? `:${port}/${protocol}` : hostNameOf(text);
}

function deployerProblem({
  role,
  stack,
  hosts,
  imagesFrom,
}: CreateTokenRequest): string | undefined {
  const longest = Math.max(hosts.length, imagesFrom.length);
  if (role !== 'deployer')
    return longest > 0 ? '--hosts and --images-from need the role deployer' : undefined;
  if (stack === '') return 'a deployer needs a stack; use --stack';
  if (longest > LIST_MAX) return `--hosts and --images-from have at most ${LIST_MAX} entries`;
  if (!imagesFrom.every((name) => NAME.test(name))) return `invalid stack name; use ${NAME_RULE}`;
  const wrong = hosts.find((text) => addressOf(text) === undefined);
  if (wrong === undefined) return undefined;
  return `invalid host ${JSON.stringify(wrong.slice(0, 80))}; use a name such as *.example.com, or a port such as :8080 or :53/udp`;
}

function stackProblem({ role, stack, hosts, maxStacks }: CreateTokenRequest): string | undefined {
  if (!isPattern(stack)) {
    if (maxStacks > 0)
      return "--max-stacks needs a pattern of previews, such as --stack 'shop-pr-*'";
    return stack === '' || NAME.test(stack) ? undefined : `invalid stack name; use ${NAME_RULE}`;
  }
  if (role !== 'deployer') return 'a pattern of previews needs the role deployer';
  if (maxStacks > PREVIEWS_MAX) return `--max-stacks is at most ${PREVIEWS_MAX}`;
  if (hosts.some((host) => host.startsWith(':')))
    return 'previews cannot publish ports; remove those from --hosts';
  return patternProblem(stack);
}

function problemOf(request: CreateTokenRequest): string | undefined {
  const { name, role, allow, lifetime } = request;
  if (!NAME.test(name)) return `invalid name; use ${NAME_RULE}`;
  if (!isAmong(TOKEN_ROLES, role)) return `invalid role; use ${TOKEN_ROLES.join(', ')}`;
  if (!allow.every((each) => isAmong(TOKEN_PERMISSIONS, each))) {
    return `invalid permission; use ${TOKEN_PERMISSIONS.join(', ')}`;
  }
  if (!/^(?:SHA256:[\w+/]{43})?$/.test(request.sshKey)) return 'invalid fingerprint of an SSH key';
  const { publicKey, sshKey } = request;
  if (publicKey.length > KEY_CHARS_MAX || (publicKey && keyIn(publicKey)?.fingerprint !== sshKey))
    return 'the public key is invalid, or does not have the given fingerprint';
  const ms = durationMs(lifetime, 1);
  if (ms > 0 && ms <= LIFETIME_DAYS_MAX * 86_400_000) return undefined;
  return `its lifetime must be more than 0 and at most ${LIFETIME_DAYS_MAX} days`;
}

export const tokenProblem = (request: CreateTokenRequest): string | undefined =>
  problemOf(request) ?? stackProblem(request) ?? deployerProblem(request);

function remove(tx: Transaction, name: string): void {
  const token = tokenNamed(tx, name);
  if (token === undefined)
    throw new RpcError(
      Code.NOT_FOUND,
      `token ${name} not found; list tokens with "skein token ls"`,
    );
  tx.secrets.remove(token.id);
}

async function create(
  { store, nowMs }: Context,
  request: CreateTokenRequest,
  { replaces = false } = {},
): Promise<CreateTokenResponse> {
  const problem = tokenProblem(request);
  if (problem !== undefined) throw invalidArgument(`cannot create token: ${problem}`);
  const { name, role, allow, stack, lifetime, sshKey, hosts, imagesFrom } = request;
  const bearer = newBearer();
  const now = nowMs();
  const settings = {
    name,
    role,
    allow: TOKEN_PERMISSIONS.filter((each) => allow.includes(each)),
    stack,
    sshKey,
    hosts: hosts.flatMap((text) => addressOf(text) ?? []),
    imagesFrom,
    maxStacks: isPattern(stack) ? request.maxStacks || PREVIEWS_DEFAULT_MAX : 0,
    createdAt: timestampOf(now),
    expiresAt: lifetime && timestampOf(now + durationMs(lifetime)),
  };
  const key = keyIn(request.publicKey);
  const { secret, token } = secretFor(bearer, settings, 'token', key && keyText(key));
  await store.update((tx) => {
    if (replaces) remove(tx, name);
    if (tokenNamed(tx, name) !== undefined) {
      throw new RpcError(
        Code.ALREADY_EXISTS,
        `cannot create token ${name}: it already exists; choose another name, or run "skein token rm ${name}"`,
      );
    }
    if (!isPattern(stack) && isPreview(tx, imageComponent(stack))) {
      throw failedPrecondition(
        `cannot create token ${name}: stack ${stack} is a preview, which has no tokens of its own; use its pattern`,
      );
    }
    // sshd uses only the first line of a key.
    const bound = sshKey && allTokens(tx).find((each) => each.sshKey === sshKey);
    if (bound) {
      throw new RpcError(
        Code.ALREADY_EXISTS,
        `cannot create token ${name}: token ${bound.name} has this SSH key; use another key, or remove that token`,
      );
    }
    if (allTokens(tx).length >= TOKENS_MAX) {
      throw new RpcError(
        Code.RESOURCE_EXHAUSTED,
        `cannot create token ${name}: the cluster has its limit of ${TOKENS_MAX} tokens; remove unused ones`,
      );
    }
    tx.secrets.create(secret);
  });
  return { token, bearer };
}

export function tokensService(context: Context): Implementation {
  const { store } = context;
  return implement('Tokens', {
    CreateToken: (request) => create(context, request),
    ReplaceToken: (request) => create(context, request, { replaces: true }),
    // The gate does the checking.
    GetSpecApproval: () => ({ isRestricted: false, supersededIds: [] }),
    ListTokens: () => ({
      tokens: store
        .view((view) =>
          allTokens(view).map((token) => ({ ...token, isHeld: isTokenHeld(view, token.id) })),
        )
        .toSorted((a, b) => (a.name < b.name ? -1 : 1)),
    }),
    ListSshManagers: (request) =>
      store.view((view) => listSshManagers(view, request, context.nowMs())),
    ReportSshHost: (request) =>
      store.update((tx) => {
        storeSshHost(tx, request);
        return {};
      }),
    RemoveToken: ({ name }) =>
      store.update((tx) => {
        remove(tx, name);
        return {};
      }),
  });
}
