/** Connects to a control socket on another host, through `ssh HOST skein dial-stdio`. */
import { hostname } from 'node:os';
import type { TLSSocket } from 'node:tls';
import { addAbortListener } from 'node:events';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { Code, RpcError, DialError } from '../../../shared/rpc/errors.ts';
import { authorHeaders } from '../rpc/author.ts';
import { type ChannelTarget, dial } from '../rpc/connection.ts';
import { subjectField } from '../../base/x509/chains.ts';
import type { SshAddress } from './address.ts';
import { configOf } from './config.ts';
import { noteFailedLogin } from './failed-logins.ts';
import { dialStdioFailure } from './failures.ts';
import { inheritsJumpHost } from './learned.ts';
import { type Login, logInIfNeeded } from './login.ts';
import { openSession, type Session, SSH_LIMITS } from './session.ts';
import { userName } from './user-name.ts';

/** `dial-stdio` prints this when it is connected. Anything before it came from the login shell (SSH2). */
export const STDIO_MARKER = '\0skein-stdio-1\n';

/** Precedes the SSH user's name, on a line before the marker. Only the host knows it: it may come from ssh's configuration. */
export const LOGIN_MARKER = '\0skein-login ';

/** The organization in the temporary certificate of a locked manager. */
const LOCKED = 'locked';

export type Remote = {
  /** Tried in order. */
  readonly addresses: readonly SshAddress[];
  /** If set, a node of another cluster is not used. */
  readonly clusterId?: string | undefined;
  /** Never prompt. */
  readonly isBatch?: boolean | undefined;
};

export type Reached = {
  readonly address: SshAddress;
  /** Undefined for a locked manager. */
  readonly clusterId: string | undefined;
  readonly nodeId: string;
  /** An unlocked manager. */
  readonly canServe: boolean;
  /** The SSH user; undefined if the host's version does not report it. */
  readonly login: string | undefined;
};

type Connected = Reached & { readonly socket: TLSSocket };

const unavailable = ({ text }: SshAddress, reason: string): DialError =>
  new DialError([{ place: text, reason }]);

/** Resolves with the SSH user. Has no time limit, because ssh may be waiting for a passphrase. */
function untilMarker(
  address: SshAddress,
  { stream, exited }: Session,
): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    let seen = '';
    const onData = (chunk: Buffer): void => {
      seen += chunk.toString('latin1');
      if (seen.includes(STDIO_MARKER)) {
        stream.off('data', onData);
        resolve(seen.split(LOGIN_MARKER)[1]?.split('\n')[0]);
      } else if (seen.length > SSH_LIMITS.loginBytesMax) {
        stream.off('data', onData);
        const limit = `${SSH_LIMITS.loginBytesMax >> 10} KiB`;
        reject(unavailable(address, `the login shell printed more than ${limit}`));
      }
    };
    stream.on('data', onData);
    void exited.then((exit) => {
      if (!seen.includes(STDIO_MARKER)) noteFailedLogin(address, exit);
      return reject(unavailable(address, dialStdioFailure(address, exit)));
    });
  });
}

type Attempt = { readonly address: SshAddress; readonly isBrief: boolean };

/** A jump host's login, with its prompts, counts toward the time limit. */
async function canBeBrief(address: SshAddress): Promise<boolean> {
  const { connectSeconds, hasJumpHost } = await configOf(address);
  return connectSeconds === undefined && !hasJumpHost && !inheritsJumpHost(address);
}

async function logInFor({ address, isBrief }: Attempt, signal: AbortSignal): Promise<Login> {
  const config = await configOf(address);
  const connectSeconds = isBrief ? SSH_LIMITS.briefConnectSeconds : config.connectSeconds;
  return logInIfNeeded(address, { ...config, connectSeconds }, signal);
}

async function connectTo(
  attempt: Attempt,
  { isBatch }: Remote,
  signal: AbortSignal,
): Promise<Connected> {
  const { address } = attempt;
  const path = address.socket === undefined ? '' : ` --socket ${shellQuote(address.socket)}`;
  const { connectSeconds, failure }: Login =
    isBatch === true ? {} : await logInFor(attempt, signal);
  if (failure !== undefined) throw unavailable(address, dialStdioFailure(address, failure));
  if (signal.aborted) throw unavailable(address, 'the client was closed');
  const session = openSession(address, {
    command: `skein dial-stdio${path}`,
    isBatch,
    connectSeconds,
  });
  using _ = addAbortListener(signal, session.close);
  try {
    const login = await untilMarker(address, session);
    const socket = await dial({ to: 'socket', path: address.text, over: session.stream }, signal);
    socket.once('close', session.close);
    const certificate = socket.getPeerX509Certificate();
    const [organization] = certificate === undefined ? [] : subjectField(certificate, 'O');
    const [role] = certificate === undefined ? [] : subjectField(certificate, 'OU');
    const [nodeId = ''] = certificate === undefined ? [] : subjectField(certificate, 'CN');
    const clusterId = organization === LOCKED ? undefined : organization;
    const canServe = clusterId !== undefined && role === 'swarm-manager';
    return { socket, address, clusterId, nodeId, canServe, login };
  } catch (error) {
    session.close();
    throw error;
  }
}

/** The addresses whose last attempt has timed out. A command may connect several times, and waits for them only once. */
const silent = new Set<string>();

const silentLast = (a: SshAddress, b: SshAddress): number =>
  Number(silent.has(a.text)) - Number(silent.has(b.text));

/** A host that is off drops packets, so it gets its full time only after the others have failed (SSH9). */
async function* attemptsOf({ addresses, isBatch }: Remote): AsyncGenerator<Attempt, void> {
  const ordered = addresses.toSorted(silentLast);
  const postponed: Attempt[] = [];
  for (const address of ordered) {
    const isBrief = isBatch !== true && address !== ordered.at(-1) && (await canBeBrief(address));
    yield { address, isBrief };
    if (isBrief && silent.has(address.text)) postponed.push({ address, isBrief: false });
  }
  yield* postponed;
}

/** The first manager that can serve; without one, a worker or a locked manager, whose answers explain it (SSH3). */
async function connectToFirst(remote: Remote, signal: AbortSignal): Promise<Connected> {
  const failures = new Map<SshAddress, DialError['failures']>();
  let fallback: Connected | undefined;
  for await (const attempt of attemptsOf(remote)) {
    if (signal.aborted) break;
    const { address } = attempt;
    silent.delete(address.text);
    try {
      const connected = await connectTo(attempt, remote, signal);
      const { clusterId, socket } = connected;
      if (clusterId !== undefined && clusterId !== (remote.clusterId ?? clusterId)) {
        socket.destroy();
        const expected = `not to this context's cluster ${remote.clusterId}`;
        throw unavailable(address, `the host belongs to cluster ${clusterId}, ${expected}`);
      }
      if (connected.canServe) {
        fallback?.socket.destroy();
        return connected;
      }
      if (fallback === undefined) fallback = connected;
      else socket.destroy();
    } catch (error) {
      if (!(error instanceof DialError)) throw error;
      failures.set(address, error.failures);
      if (error.failures.some(({ reason }) => reason.includes('timed out')))
        silent.add(address.text);
    }
  }
  if (fallback !== undefined) return fallback;
  if (failures.size > 0)
    throw new DialError(remote.addresses.flatMap((address) => failures.get(address) ?? []));
  throw new RpcError(Code.UNAVAILABLE, 'the client was closed');
}

export class SshDialer implements Disposable {
  #remote: Remote;
  #unused: TLSSocket | undefined;
  #reached: Reached | undefined;

  constructor(remote: Remote) {
    this.#remote = remote;
  }

  get target(): ChannelTarget {
    const place = this.#remote.addresses.map(({ text }) => text).join(', ');
    const client = `${userName()}@${hostname()}`;
    const headers = () => {
      const login = this.#reached?.login;
      return authorHeaders(`${client} (SSH${login === undefined ? '' : ` as ${login}`})`);
    };
    return { to: 'dialer', place, dial: (signal) => this.#dial(signal), headers };
  }

  /** The host of the latest connection. */
  get reached(): Reached | undefined {
    return this.#reached;
  }

  /**
   * Makes the channel's first connection now, so that prompts and login errors come before any call.
   *
   * @throws RpcError Unavailable
   */
  async connect(): Promise<void> {
    this.#unused = await this.#dial(new AbortController().signal);
  }

  async #dial(signal: AbortSignal): Promise<TLSSocket> {
    const unused = this.#unused;
    this.#unused = undefined;
    if (unused?.destroyed === false) return unused;
    const { socket, ...reached } = await connectToFirst(this.#remote, signal);
    this.#reached = reached;
    // A command that reconnects stays with the cluster that it started on.
    this.#remote = { ...this.#remote, clusterId: this.#remote.clusterId ?? reached.clusterId };
    return socket;
  }

  [Symbol.dispose](): void {
    this.#unused?.destroy();
  }
}
