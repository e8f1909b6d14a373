/** Runs the system's `ssh`, so that the user's configuration, agent, jump hosts and host keys apply. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { accessSync, constants, existsSync, lstatSync, mkdirSync, statSync } from 'node:fs';
import { Socket } from 'node:net';
import { destinationOf, type SshAddress } from './address.ts';
import { type Exit, SSH_FAILED, SSH_MISSING } from './failures.ts';
import { learnedOptions } from './learned.ts';
import { showMessages } from './messages.ts';

export const SSH_LIMITS = {
  connectSeconds: 10,
  /** For the first attempt, if another manager can be tried. */
  briefConnectSeconds: 2,
  /** For shell completion. */
  batchConnectSeconds: 2,
  /** What a login shell may print before the command's own output. */
  loginBytesMax: 64 << 10,
  /** Only the end is kept. */
  stderrCharsMax: 16 << 10,
} as const;

/** A shared connection that stays in the background may keep standard error open. */
const STDERR_GRACE_MS = 500;

/** Messages that are followed this soon by output or by the end of ssh are not prompts. */
const PROMPT_MS = 1000;

export type SessionOptions = {
  /** A line for the remote user's shell. */
  readonly command?: string;
  /** `HOST:PORT` that the remote host connects to, instead of a command. */
  readonly forward?: string;
  readonly connectSeconds?: number | undefined;
  /** Never prompt. */
  readonly isBatch?: boolean | undefined;
};

export type Session = {
  /** Standard input and output of the remote command. */
  readonly stream: Socket;
  readonly exited: Promise<Exit>;
  readonly close: () => void;
};

/** False if it cannot be created or written, or if another user could reach it. */
function makePrivate(directory: string): boolean {
  try {
    mkdirSync(directory, { mode: 0o700, recursive: true });
    accessSync(directory, constants.W_OK);
    const stat = lstatSync(directory);
    return stat.isDirectory() && stat.uid === process.getuid?.() && (stat.mode & 0o077) === 0;
  } catch {
    return false;
  }
}

/**
 * For the sockets that share one login among commands. Undefined if there is no private directory.
 * The path is short because macOS allows a socket 104 bytes, and its TMPDIR takes half of them.
 */
export const sharingDirectory = (): string | undefined =>
  [process.env['XDG_RUNTIME_DIR'] ?? '', '/tmp']
    .filter((parent) => /^\/[\w/.-]{1,23}$/.test(parent))
    .map((parent) => `${parent}/skein-ssh-${process.getuid?.()}`)
    .find(makePrivate);

const DEFAULT_KEYS = ['id_rsa', 'id_ecdsa', 'id_ecdsa_sk', 'id_ed25519', 'id_ed25519_sk'];

/** Changes with the agent and the default key files, so that a CI job does not inherit the previous job's login. */
function keysVersion(): string {
  const files = DEFAULT_KEYS.map((name) => `${process.env['HOME']}/.ssh/${name}`).map((path) => {
    const stat = existsSync(path) ? statSync(path, { throwIfNoEntry: false }) : undefined;
    return [stat?.ino, stat?.size, stat?.ctimeMs];
  });
  return JSON.stringify([process.env['SSH_AUTH_SOCK'], files]);
}

function sharing(address: SshAddress, learned: readonly string[]): readonly string[] {
  const directory = sharingDirectory();
  if (directory === undefined) return [];
  // %C alone is the same for two aliases that reach one private address through different jump hosts.
  const alias = createHash('sha256')
    .update(address.host + keysVersion() + learned.join())
    .digest('hex')
    .slice(0, 8);
  return ['ControlMaster=auto', 'ControlPersist=60', `ControlPath=${directory}/${alias}%C`];
}

export function sshArguments(address: SshAddress, options: SessionOptions): readonly string[] {
  const { command, forward, isBatch = false, connectSeconds = SSH_LIMITS.connectSeconds } = options;
  const learned = learnedOptions(address, sharingDirectory);
  const settings = [
    ...sharing(address, learned),
    ...learned,
    `ConnectTimeout=${isBatch ? SSH_LIMITS.batchConnectSeconds : connectSeconds}`,
    'ServerAliveInterval=5',
    // Settings for interactive logins to the same host.
    'RemoteCommand=none',
    'ClearAllForwardings=yes',
    ...(isBatch ? ['BatchMode=yes'] : []),
  ];
  const destination = destinationOf(address);
  return [
    '-T',
    ...settings.flatMap((setting) => ['-o', setting]),
    ...(forward === undefined ? [] : ['-W', forward]),
    ...destination.slice(0, -1),
    '--',
    ...destination.slice(-1),
    ...(command === undefined ? [] : [command]),
  ];
}

/** One socket serves as both input and output, so that TLS can run on it without JavaScript in between. */
const LAUNCH =
  `command -v ssh >/dev/null || { echo '${SSH_MISSING}' >&2; exit ${SSH_FAILED}; }; ` +
  'exec ssh "$@" <&3 >&3 3>&-';

/** Shows what ssh prints while the login waits, such as a banner with a sign-in URL (SSH6). */
function showPrompts(errors: Socket, isWaiting: () => boolean): void {
  errors.on('data', (text: string) => {
    if (!isWaiting() || errors.bytesRead > SSH_LIMITS.loginBytesMax) return;
    setTimeout(() => showMessages(isWaiting() ? text : ''), PROMPT_MS).unref();
  });
}

export function openSession(address: SshAddress, options: SessionOptions): Session {
  const child = spawn('/bin/sh', ['-c', LAUNCH, 'sh', ...sshArguments(address, options)], {
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
  });
  const [, , errors, stream] = child.stdio;
  assert(errors instanceof Socket && stream instanceof Socket);
  let stderr = '';
  errors.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(-SSH_LIMITS.stderrCharsMax);
  });
  if (options.isBatch !== true)
    showPrompts(
      errors,
      () => stream.bytesRead === 0 && !stream.destroyed && child.exitCode === null,
    );
  // A broken stream means that ssh has ended, and `exited` has the reason.
  stream.on('error', () => stream.destroy());
  const exited = new Promise<Exit>((resolve) => {
    child.once('error', ({ message }) => resolve({ code: SSH_FAILED, stderr: message }));
    child.once('exit', (code) => {
      const finish = (): void => resolve({ code: code ?? undefined, stderr });
      if (errors.closed) return finish();
      const timer = setTimeout(() => errors.destroy(), STDERR_GRACE_MS);
      errors.once('close', () => {
        clearTimeout(timer);
        finish();
      });
    });
  });
  const close = (): void => {
    stream.destroy();
    errors.destroy();
    child.kill();
  };
  return { stream, exited, close };
}
