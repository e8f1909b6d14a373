/**
 * Keeps a shell waiting that shares the DNS server's sockets, and becomes standby-server.ts when this thread's heartbeat
 * stops (SPEC.md, rule NAM10). The sockets never close, so queries wait in them until that server has started.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, existsSync, ftruncateSync, openSync, unlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { isSea } from 'node:sea';
import { whyOf } from '../../shared/kit/why.ts';
import type { NameTable } from './core/name-table.ts';
import type { GateSockets } from './names.ts';
import { SNAPSHOT_FDS, type StandbyOrder } from './standby-server.ts';

/** The first argument with which the single binary runs `serveAsStandby`; see tools/binary/boot.ts. */
const STANDBY_ARGUMENT = '--dns-standby';
const IMPORT = 'import(process.argv[1]).then((server) => server.serveAsStandby(process.argv[2]))';

const HEARTBEAT_MS = 1500;
/** Leaves the server time to start within the four seconds that Docker Engine waits. A POSIX shell has no `read -t`. */
const WAIT = 'while read -r -t 2.5; do :; done; exec "$@"';
/** After a change, the names are saved with this delay, or with a longer one that limits the share of the thread's time. */
const SAVE = { delayMs: 100, timeShare: 0.02 } as const;
const MEMORY_DIRECTORY = '/dev/shm';

export type DnsStandbyOptions = {
  readonly directory: string;
  readonly table: NameTable;
  readonly sockets: () => readonly GateSockets[];
  readonly onProblem: (problem: string) => void;
};

/** In memory, so that a full disk does not matter, and without a name, so that nothing is left behind. */
function openUnnamedFile(): number {
  const directory = existsSync(MEMORY_DIRECTORY) ? MEMORY_DIRECTORY : tmpdir();
  const path = join(directory, `skein-names-${randomUUID()}`);
  const fd = openSync(path, 'ax+', 0o600);
  unlinkSync(path);
  return fd;
}

function startShell(order: StandbyOrder, files: readonly number[]): ChildProcess {
  const inherited = [...files];
  const inherit = (fd: number): number => SNAPSHOT_FDS[0] + inherited.push(fd) - 1;
  const sockets = order.sockets.map(({ gate, fds }) => ({
    gate,
    fds: { udp: inherit(fds.udp), tcp: inherit(fds.tcp) },
  }));
  const program = isSea()
    ? [STANDBY_ARGUMENT]
    : ['-e', IMPORT, import.meta.url.replace(/standby(?=\.[jt]s$)/, 'standby-server')];
  const command = [process.execPath, ...program, JSON.stringify({ ...order, sockets })];
  return spawn('bash', ['--norc', '-c', WAIT, 'skein-dns-standby', ...command], {
    cwd: '/',
    env: { PATH: process.env['PATH'] },
    stdio: ['pipe', 'ignore', 'ignore', ...inherited],
    detached: true,
  });
}

export class DnsStandby {
  readonly #options: DnsStandbyOptions;
  #sockets: readonly GateSockets[] = [];
  #files: readonly [current: number, spare: number] | undefined;
  #shell: ChildProcess | undefined;
  #heartbeat: NodeJS.Timeout | undefined;
  #saving: NodeJS.Timeout | undefined;
  #saveMs = 0;
  #problem = '';
  #isClosed = false;

  constructor(options: DnsStandbyOptions) {
    this.#options = options;
  }

  /** Call when the names or the sockets may have changed. */
  changed(): void {
    if (this.#isClosed) return;
    const sockets = this.#options.sockets();
    if (new Set(sockets).symmetricDifference(new Set(this.#sockets)).size > 0) {
      this.#sockets = sockets;
      this.#replaceShell();
    } else if (sockets.length > 0) {
      const delayMs = Math.max(SAVE.delayMs, this.#saveMs / SAVE.timeShare);
      this.#saving ??= setTimeout(() => this.#save(), delayMs).unref();
    }
  }

  /** Call before the sockets are closed. With `takesOver`, the standby server starts now. */
  close(takesOver: boolean): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!takesOver) this.#sockets = [];
    // The present shell may have taken over during a pause, and be about to quit.
    this.#replaceShell();
    clearInterval(this.#heartbeat);
    clearTimeout(this.#saving);
    this.#shell?.stdin?.destroy();
    for (const fd of this.#files ?? []) closeSync(fd);
  }

  #replaceShell(): void {
    clearInterval(this.#heartbeat);
    this.#shell?.kill('SIGKILL');
    this.#shell = undefined;
    if (this.#sockets.length === 0) return;
    this.#heartbeat = setInterval(() => this.#beat(), HEARTBEAT_MS).unref();
    this.#save();
    if (this.#files === undefined) return;
    try {
      const directory = resolve(this.#options.directory);
      const shell = startShell({ directory, sockets: this.#sockets }, this.#files);
      this.#shell = shell;
      shell.unref();
      shell.on('error', (error: NodeJS.ErrnoException) => {
        const isMissing = error.code === 'ENOENT';
        if (isMissing) clearInterval(this.#heartbeat);
        this.#report(isMissing ? 'bash is not installed' : error);
      });
      // The shell has ended; the next heartbeat replaces it.
      shell.stdin?.on('error', () => undefined);
    } catch (error) {
      this.#report(error);
    }
  }

  #beat(): void {
    const shell = this.#shell;
    if (shell?.exitCode === null && shell.signalCode === null) shell.stdin?.write('\n');
    else this.#replaceShell();
  }

  #save(): void {
    clearTimeout(this.#saving);
    this.#saving = undefined;
    const startMs = performance.now();
    try {
      this.#files ??= [openUnnamedFile(), openUnnamedFile()];
      const [current, spare] = this.#files;
      ftruncateSync(spare);
      writeFileSync(spare, `${JSON.stringify(this.#options.table.snapshot())}\n`);
      ftruncateSync(current);
      this.#files = [spare, current];
    } catch (error) {
      this.#report(error);
    }
    this.#saveMs = performance.now() - startMs;
  }

  #report(error: unknown): void {
    const problem = whyOf(error);
    if (problem !== this.#problem && !this.#isClosed) this.#options.onProblem(problem);
    this.#problem = problem;
  }
}
