/**
 * Allows only one node per state directory. The holder listens on a Unix socket in it. Unlike a PID file, this
 * detects a dead holder across PID namespaces, and a crash leaves no stale lock.
 */
import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { access, mkdir, open, readdir, rm } from 'node:fs/promises';
import net from 'node:net';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { codeOf, isDiskFull } from '../../../shared/kit/why.ts';
import { diskError } from '../../base/kit/disk-error.ts';
import type { Log } from '../../log.ts';

const LOCK_PREFIX = 'lock-';
/** A listener replies with its state and its PID. */
const WANTS = 'wants';
const HELD = 'held';
/** The timeout for that reply. The connection alone proves that the process is alive. */
const ANSWER_MS = 1000;
const POLL_MS = 10;

export class StateInUseError extends Error {
  override readonly name = 'StateInUseError';

  constructor(stateDir: string, pid: string) {
    const holder = pid === '' ? 'another process' : `process ${pid}`;
    super(
      `${stateDir} is in use by ${holder}; stop that process first, or use another --state-dir`,
    );
  }
}

/** Queries a listener; a silent one counts as holding the lock. Undefined if there is no listener. */
async function ask(path: string): Promise<{ isHeld: boolean; pid: string } | undefined> {
  const socket = net.createConnection({ path });
  try {
    await new Promise((resolve, reject) => {
      socket.once('connect', resolve);
      socket.once('error', reject);
    });
  } catch {
    return undefined;
  }
  socket.setTimeout(ANSWER_MS, () => socket.destroy());
  const reply = await text(socket).catch(() => '');
  const [state, pid = ''] = reply.split(' ');
  return { isHeld: state !== WANTS, pid };
}

/** Creates the directory and its parents with mode 0700. @throws DiskError with the cause */
export async function makeStateDir(path: string): Promise<void> {
  try {
    await mkdir(path, { recursive: true, mode: 0o700 });
  } catch (error) {
    throw diskError(path, (await refusalOf(path)) ?? error);
  }
}

/** Finds why the directory cannot be created. If its parents are missing too, Node's error hides the cause. */
async function refusalOf(path: string): Promise<unknown> {
  try {
    await access(path, constants.W_OK);
    return undefined;
  } catch (error) {
    return codeOf(error) === 'ENOENT' && path !== dirname(path) ? refusalOf(dirname(path)) : error;
  }
}

/** Locks an existing directory until the result is disposed of. @throws StateInUseError */
export async function lockStateDir(stateDir: string, log: Log): Promise<AsyncDisposable> {
  const directory = await open(stateDir, 'r');
  // A socket's path has 107 bytes at most, and the directory's may be longer.
  const within = (name: string): string => `/proc/self/fd/${directory.fd}/${name}`;
  const mine = `${LOCK_PREFIX}${randomBytes(6).toString('hex')}`;
  let state: string = WANTS;
  const server = net.createServer((socket) => {
    socket.on('error', () => undefined); // the client may hang up early
    socket.end(`${state} ${process.pid}`);
  });
  const release = async (): Promise<void> => {
    await new Promise((resolve) => server.close(resolve)); // unlinks the socket file
    await directory.close();
  };
  try {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen({ path: within(mine) }, resolve);
    }).catch((error: unknown) => {
      // A node must serve on a full disk too. It still gives way to a process that has the lock.
      if (!isDiskFull(error)) throw error;
      log.warn({}, `cannot lock ${stateDir}: the disk is full; do not start a second node on it`);
    });
    server.unref();
    const others = (await readdir(stateDir)).filter((name) => name.startsWith(LOCK_PREFIX));
    for (const other of others)
      if (other !== mine) await giveWay(stateDir, { mine, other, within });
    state = HELD;
  } catch (error) {
    await release();
    if (error instanceof StateInUseError) throw error;
    const isKnown = ['ENOSPC', 'EDQUOT', 'EROFS', 'EIO', 'EACCES', 'EMFILE'].includes(
      String(codeOf(error)),
    );
    if (isKnown) throw diskError(stateDir, error);
    log.warn(
      { error },
      `cannot lock ${stateDir}: the file system does not support Unix sockets; do not start a second node on it`,
    );
    return { [Symbol.asyncDispose]: () => Promise.resolve() };
  }
  return { [Symbol.asyncDispose]: release };
}

/**
 * Each process creates its socket before it lists the directory, so of two concurrent starts at least one sees the
 * other. The lower name wins, but waits until the other has gone, which may not have seen it.
 * @throws StateInUseError if the other process holds the lock or wins
 */
async function giveWay(
  stateDir: string,
  {
    mine,
    other,
    within,
  }: { readonly mine: string; readonly other: string; readonly within: (name: string) => string },
): Promise<void> {
  for (;;) {
    const found = await ask(within(other));
    if (found === undefined) {
      // Stale. Names are never reused, so removing it is safe.
      await rm(join(stateDir, other), { force: true });
      return;
    }
    if (found.isHeld || other < mine) throw new StateInUseError(stateDir, found.pid);
    await sleep(POLL_MS);
  }
}
