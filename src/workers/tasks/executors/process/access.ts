/**
 * Exec, copy and port forwarding for a process. There is no container, so nothing runs with more rights
 * than the task: commands keep its user, and files are copied by the host's `tar` as that user.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { lstat, readlink, stat } from 'node:fs/promises';
import { constants } from 'node:os';
import { basename, dirname, resolve } from 'node:path';
import { addAbortSignal, PassThrough } from 'node:stream';
import { after } from '../../../../shared/kit/after.ts';
import {
  ACCESS_LIMITS,
  type AccessCall,
  type AccessOutput,
  linkRefusal,
} from '../../../../shared/model/tasks/task-access.ts';
import { feed, forward } from '../../../../shared/host/tasks/access-streams.ts';
import { type Launch, spawnArguments, workingDirectory } from './launch.ts';
import { signal } from './signals.ts';

/** How much of tar's error output is reported. */
const ERROR_LENGTH_MAX = 1000;

export type ProcessTask = Omit<Launch, 'output'> & {
  /** Puts a process under the task's resource limits. */
  readonly limit: (pid: number) => void;
};

export function processAccess(task: ProcessTask, access: AccessCall): AccessOutput {
  const { kind, start } = access;
  if (kind === 'CopyFrom' || kind === 'CopyTo') return copy(task, access);
  if (kind === 'Forward') {
    const own = task.ports.find(({ target, isTcp }) => isTcp && target === start.port);
    if (own === undefined) {
      throw new Error(
        `the process executor forwards only to a service's target ports, and ${start.port} is none`,
      );
    }
    return forward(access, own.host === '0.0.0.0' ? '127.0.0.1' : own.host, own.port);
  }
  if (start.terminal !== undefined) {
    throw new Error('the process executor has no terminal; run the command without -t');
  }
  if (start.user !== '' && start.user !== task.spec.user) {
    throw new Error("the process executor runs commands only as the task's user; omit --user");
  }
  return run(task, access);
}

async function* copy(task: ProcessTask, access: AccessCall): AccessOutput {
  const path = resolve(workingDirectory(task), access.start.path);
  let command = ['tar', '-c', '-f', '-', '-C', dirname(path), `./${basename(path)}`];
  if (access.kind === 'CopyTo') {
    const isDirectory = (await stat(path).catch(() => undefined))?.isDirectory() === true;
    if (!isDirectory && (await lstat(path).catch(() => undefined))?.isSymbolicLink() === true) {
      throw new Error(linkRefusal(path, await readlink(path)));
    }
    yield { isDirectory };
    command = ['tar', '-x', '-o', '-f', '-', '-C', isDirectory ? path : dirname(path)];
  }
  const start = {
    ...access.start,
    command,
    env: [],
    workingDir: '',
    stdin: access.kind === 'CopyTo',
  };
  let errors = '';
  for await (const { data, errorData, exitCode = 0 } of run(task, { ...access, start })) {
    if (data !== undefined) yield { data };
    errors = (errors + Buffer.from(errorData ?? []).toString()).slice(0, ERROR_LENGTH_MAX);
    if (exitCode !== 0)
      throw new Error(errors.split('\n')[0] || `tar exited with code ${exitCode}`);
  }
}

async function* run(task: ProcessTask, access: AccessCall): AccessOutput {
  const { command, env, workingDir, stdin } = access.start;
  const spec = { ...task.spec, env: [...task.spec.env, ...env], dir: workingDir || task.spec.dir };
  access.signal.throwIfAborted();
  const child = spawn(...spawnArguments({ ...task, spec }, command));
  const { pid } = child;
  if (pid === undefined) {
    const [error]: NodeJS.ErrnoException[] = await once(child, 'error');
    const isMissing = error?.code === 'ENOENT';
    const reason = isMissing ? 'executable file not found' : error?.message;
    yield { errorData: Buffer.from(`exec: ${JSON.stringify(command[0])}: ${reason}\n`) };
    yield { exited: true, exitCode: isMissing ? 127 : 126 };
    return;
  }
  const closed = new Promise<number>((done) => {
    child.once('close', (code, name) => done(code ?? 128 + (name ? constants.signals[name] : 0)));
  });
  let exitCode: number | undefined;
  try {
    task.limit(pid);
    // A command may exit without reading its input.
    child.stdin.on('error', () => undefined);
    if (stdin) void feed(access, child.stdin).then(() => child.stdin.end());
    else child.stdin.end();
    yield* addAbortSignal(access.signal, outputOf(child));
    exitCode = await closed;
    yield { exited: true, exitCode };
  } finally {
    if (exitCode === undefined) await hangUp(child, pid, closed);
  }
}

/** Both streams in the order in which they arrive. It ends when the command has exited and closed them. */
function outputOf(child: ChildProcessWithoutNullStreams): PassThrough {
  const output = new PassThrough({ objectMode: true, highWaterMark: 2 });
  for (const [stream, field] of [
    [child.stdout, 'data'],
    [child.stderr, 'errorData'],
  ] as const) {
    stream.on('data', (chunk: Buffer) => output.write({ [field]: chunk }) || stream.pause());
    output.on('drain', () => stream.resume());
  }
  child.once('close', () => output.end());
  return output;
}

async function hangUp(
  child: ChildProcessWithoutNullStreams,
  pid: number,
  closed: Promise<number>,
): Promise<void> {
  signal(-pid, 'SIGHUP');
  for (const stream of [child.stdin, child.stdout, child.stderr]) stream.destroy();
  const cancel = after(ACCESS_LIMITS.killAfterMs, () => signal(-pid, 'SIGKILL'));
  await closed;
  cancel();
}
