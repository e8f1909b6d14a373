/** Runs a command in a container, and ends it if the caller hangs up: the engine would leave it running. */
import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { addAbortSignal, Duplex, Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import {
  ACCESS_LIMITS,
  type AccessCall,
  type AccessOutput,
} from '../../model/tasks/task-access.ts';
import { CAUSE_WORDS } from '../../model/tasks/task-cause.ts';
import { AccessStart, type TerminalSize } from '../../wire/gen/access.ts';
import { feed } from '../tasks/access-streams.ts';
import { call, callOptional, EngineError, ignoring } from './calls.ts';
import { FrameParts } from './logs.ts';
import { withTail } from './output-tail.ts';
import { enter, leaveWhenStarted } from './pause-gate.ts';

const POLL_MS = 50;
const OUTPUT_CHARS_MAX = 300;
const PAUSED_RETRIES = 20;

/** Signals the processes whose environment contains $2. */
const KILL_MARKED =
  'for p in /proc/[0-9]*; do grep -qs "$2" "$p/environ" && kill -s "$1" "${p#/proc/}"; done';

type Running = {
  readonly container: Docker.Container;
  readonly exec: Docker.Exec;
  readonly user: string;
  /** An entry of the command's environment that no other process has. */
  readonly mark: string;
};

/**
 * After a short pause, Docker may process containerd's event for it only when `unpause` has returned. It then calls the
 * container paused until the next event. A refused call has started nothing, so it is safe to repeat.
 */
async function callUnpaused<T>(make: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (let retries = 0; ; retries += 1) {
    try {
      return await call(make);
    } catch (error) {
      const isPaused = error instanceof EngineError && error.message.includes('is paused, unpause');
      if (!isPaused || retries === PAUSED_RETRIES) throw error;
    }
    await sleep(POLL_MS, undefined, { signal });
  }
}

/**
 * Waits for a capture's pause, so `container` must be named by its full ID.
 *
 * @param onStarted may be called after the command has ended
 */
export async function* execIn(
  container: Docker.Container,
  access: AccessCall,
  onStarted?: () => void,
): AccessOutput {
  const { command, env, user, workingDir, stdin, terminal } = access.start;
  const mark = `SKEIN_EXEC_ID=${randomUUID()}`;
  const Tty = terminal !== undefined;
  using starting = new DisposableStack();
  starting.use(await enter(container.id, access.signal));
  const options: Docker.ExecCreateOptions = {
    Cmd: [...command],
    Env: [...env, mark],
    User: user,
    WorkingDir: workingDir,
    AttachStdin: stdin,
    AttachStdout: true,
    AttachStderr: true,
    Tty,
    ...(terminal && { ConsoleSize: [terminal.rows, terminal.columns] }),
  };
  const exec = await callUnpaused(() => container.exec(options), access.signal);
  access.signal.throwIfAborted();
  const start = () => exec.start({ hijack: true, stdin: true, Tty });
  const socket = await callUnpaused(start, access.signal);
  void leaveWhenStarted(starting.move(), () => exec.inspect()).then(onStarted);
  let exitCode: number | undefined;
  try {
    yield* converse(exec, tolerant(socket), access);
    exitCode = await exitCodeOf(exec, access.signal);
    yield { exited: true, exitCode };
  } finally {
    socket.destroy();
    if (exitCode === undefined) await hangUp({ container, exec, user, mark });
  }
}

/** Runs a command without input. Unless it exits with 0, returns its exit code and last line as text. */
export async function failureOfCommand(
  container: Docker.Container,
  command: readonly string[],
  signal: AbortSignal,
  onStarted?: () => void,
): Promise<string | undefined> {
  const start = AccessStart.create({ command: [...command] });
  const access: AccessCall = { kind: 'Exec', start, signal, input: Readable.from([]) };
  let output = '';
  for await (const frame of execIn(container, access, onStarted)) {
    const text = Buffer.from(frame.errorData ?? frame.data ?? []).toString();
    output = (output + text).slice(-OUTPUT_CHARS_MAX);
    if (frame.exited !== true || frame.exitCode === 0) continue;
    const last = output.trim().split('\n').at(-1);
    return `it${CAUSE_WORDS.commandExit}${frame.exitCode}${last ? `: ${last}` : ''}`;
  }
  return undefined;
}

/** Connects to a container's own input and output, which works before its start. */
export const attachTo = (docker: Docker, id: string, stdin: boolean): Promise<Duplex> =>
  call(
    () =>
      new Promise<Duplex>((resolve, reject) => {
        // `Container.attach` repeats its options in the body, which the engine passes on as input.
        const request = {
          path: `/containers/${id}/attach?`,
          method: 'POST',
          options: { stream: true, stdout: true, stderr: true, stdin },
          file: Buffer.alloc(0),
          hijack: true,
          isStream: true,
          statusCodes: { 200: true, 404: 'no such container' },
        };
        docker.modem.dial(request, (error, socket) => {
          if (socket instanceof Duplex) resolve(tolerant(socket));
          else reject(error ?? new Error('Docker did not attach to the container'));
        });
      }),
  );

/** Passes input, terminal sizes and output between a call and a command. */
export async function* converse(
  exec: Docker.Exec | Docker.Container,
  socket: Duplex,
  access: AccessCall,
): AccessOutput {
  addAbortSignal(access.signal, socket);
  const { terminal, stdin } = access.start;
  // The engine refuses once the command has exited.
  const resize = async ({ rows: h, columns: w }: TerminalSize): Promise<void> =>
    void (await ignoring(
      [400, 404, 409, 500],
      call(() => exec.resize({ h, w })),
    ));
  const chunks = withTail(chunksOf(socket), async () => {
    const found = await exec.inspect();
    return ('State' in found ? found.State : found).Running;
  });
  if (terminal === undefined) {
    if (stdin) void feed(access, socket).then(() => socket.end());
    const parts = new FrameParts();
    for await (const chunk of chunks) {
      for (const { stream, data } of parts.of(chunk))
        yield stream === 'stdout' ? { data } : { errorData: data };
    }
    return;
  }
  // Engines before 23.0 ignore ConsoleSize.
  await resize(terminal);
  // A terminal has no half-close: the engine would stop sending output.
  void feed(access, socket, resize);
  for await (const data of chunks) yield { data };
}

/** A command may exit without reading its input. The failed write must not destroy the unread output. */
function tolerant(socket: Duplex): Duplex {
  const write: Duplex['_write'] = Reflect.get(socket, '_write').bind(socket);
  const lenient: Duplex['_write'] = (chunk, encoding, done) => write(chunk, encoding, () => done());
  // Errors are thrown by the reads.
  return Object.assign(socket, { _write: lenient }).on('error', () => undefined);
}

/** A connection that is closed with unread input is reset, after all of its output. */
async function* chunksOf(socket: Duplex): AsyncGenerator<Buffer> {
  try {
    yield* socket;
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'ECONNRESET')) throw error;
    for (let rest = socket.read(); rest !== null; rest = socket.read()) yield rest;
  }
}

async function exitCodeOf(exec: Docker.Exec, signal: AbortSignal): Promise<number> {
  for (;;) {
    const state = await callOptional(() => exec.inspect());
    if (state === undefined) throw new Error('the container was removed');
    if (!state.Running && state.ExitCode !== null) return state.ExitCode;
    await sleep(POLL_MS, undefined, { signal });
  }
}

async function hangUp(running: Running): Promise<void> {
  const killAtMs = performance.now() + ACCESS_LIMITS.killAfterMs;
  let isHungUp = false;
  for (;;) {
    const state = await callOptional(() => running.exec.inspect());
    if (state === undefined || (!state.Running && state.ExitCode !== null)) return;
    if (performance.now() >= killAtMs) return await signalExec(running, state.Pid, 'KILL');
    // The PID is 0 until the engine has started the command.
    if (!isHungUp && state.Pid > 0) {
      isHungUp = true;
      await signalExec(running, state.Pid, 'HUP');
    }
    await sleep(POLL_MS);
  }
}

async function signalExec(running: Running, pid: number, name: 'HUP' | 'KILL'): Promise<void> {
  const { container, user, mark } = running;
  if (await signalOnHost(container.id, pid, `SIG${name}`)) return;
  const Cmd = ['sh', '-c', KILL_MARKED, 'sh', name, mark];
  using entry = await enter(container.id);
  const killer = await call(() => container.exec({ Cmd, User: user }));
  (await call(() => killer.start({ Detach: true }))).resume();
  await leaveWhenStarted(entry, () => killer.inspect());
}

/** False if this process may not, or if the engine's PIDs are those of another namespace or machine. */
async function signalOnHost(
  containerId: string,
  pid: number,
  name: NodeJS.Signals,
): Promise<boolean> {
  try {
    const groups = await readFile(`/proc/${pid}/cgroup`, 'utf8');
    // The command leads its own process group.
    return pid > 1 && groups.includes(containerId) && process.kill(-pid, name);
  } catch {
    return false;
  }
}
