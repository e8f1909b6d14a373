/**
 * Opens a host's shared connection in a step of its own, where a session would lose the prompts (SSH6). ssh asks for
 * the touch of a security key only if its standard error is a terminal, and discards a ProxyCommand's messages.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isatty } from 'node:tty';
import { addressText, type SshAddress } from './address.ts';
import { askSsh, configOf, type SshConfig } from './config.ts';
import { hasFailedLogin, noteFailedLogin, recentFailure } from './failed-logins.ts';
import { type Exit, SSH_FAILED } from './failures.ts';
import { showMessages } from './messages.ts';
import { sharingDirectory, sshArguments } from './session.ts';

const POLL_MS = 200;

export type Login = {
  readonly connectSeconds?: number | undefined;
  readonly failure?: Exit | undefined;
};

/** Shows what is written to a new file. A proxy outlives this process, and would keep a pipe open or die of a closed one. */
function shownFile(path: string): Disposable & { readonly descriptor: number } {
  const [descriptor, reader] = [openSync(path, 'ax'), openSync(path, 'r')];
  rmSync(path);
  const show = (): void => showMessages(readFileSync(reader, 'utf8'));
  const timer = setInterval(show, POLL_MS);
  return {
    descriptor,
    [Symbol.dispose]: () => {
      clearInterval(timer);
      show();
      for (const each of [descriptor, reader]) closeSync(each);
    },
  };
}

async function openShared(
  address: SshAddress,
  { connectSeconds, hasProxyCommand }: SshConfig,
  directory: string,
  signal: AbortSignal | undefined,
): Promise<Exit | undefined> {
  const log = join(directory, `${randomUUID()}.log`);
  using messages = isatty(2) ? undefined : shownFile(`${log}.messages`);
  writeFileSync(log, '');
  try {
    // With -v, the proxy keeps its standard error. ssh's own errors and debug lines go to the log.
    const args = [
      ...(hasProxyCommand ? ['-v'] : []),
      `-E${log}`,
      ...sshArguments(address, { command: 'true', connectSeconds }),
    ];
    const child = spawn('ssh', args, {
      stdio: ['ignore', 'pipe', messages?.descriptor ?? 'inherit'],
      signal,
    });
    const code = await new Promise<number | null>((resolve) => {
      // The session explains why ssh cannot be started.
      child.once('exit', resolve).on('error', () => resolve(signal?.aborted === true ? null : 0));
      // A restricted key runs its own command, which may not end.
      child.stdout?.once('data', () => resolve(0));
    });
    child.stdout?.destroy();
    child.kill();
    if (code !== null && code !== SSH_FAILED) return undefined;
    return {
      code: code ?? undefined,
      stderr: readFileSync(log, 'utf8').replaceAll(/^debug\d: .*/gm, ''),
    };
  } finally {
    rmSync(log, { force: true });
  }
}

/** Logins run one at a time, because each may prompt. */
let lastLogin: Promise<unknown> = Promise.resolve();

async function ensureShared(
  address: SshAddress,
  config: SshConfig,
  signal: AbortSignal | undefined,
): Promise<Exit | undefined> {
  const directory = sharingDirectory();
  if (directory === undefined) return undefined;
  const isOpen = (await askSsh(['-O', 'check', ...sshArguments(address, {})])) !== undefined;
  if (isOpen) return undefined;
  const recent = recentFailure(address);
  if (recent !== undefined) return recent;
  const login = lastLogin.then(() => openShared(address, config, directory, signal));
  lastLogin = Promise.allSettled([login]);
  const failure = await login;
  if (failure !== undefined) noteFailedLogin(address, failure);
  return failure;
}

/** Sessions that start together prompt once. */
const opening = new Map<string, Promise<Exit | undefined>>();

/** Call it before `openSession`. */
export const logIn = async (address: SshAddress): Promise<Login> =>
  logInWith(address, await configOf(address));

async function logInWith(
  address: SshAddress,
  config: SshConfig,
  signal?: AbortSignal,
): Promise<Login> {
  const key = addressText(address);
  const opened =
    opening.get(key) ?? ensureShared(address, config, signal).finally(() => opening.delete(key));
  opening.set(key, opened);
  return { ...config, failure: await opened };
}

/** For a caller that opens one session at a time. It saves round trips where that session loses no prompt, and needs no pause. */
export async function logInIfNeeded(
  address: SshAddress,
  config: SshConfig,
  signal: AbortSignal,
): Promise<Login> {
  const isNeeded = isatty(2) || config.hasProxyCommand || hasFailedLogin(address);
  return isNeeded ? logInWith(address, config, signal) : config;
}
