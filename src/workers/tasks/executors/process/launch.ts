/** Starts a task's process: without a shell, with its own environment, in a session of its own. */
import { spawn, type ChildProcess, type SpawnOptions } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, chownSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { taskName } from '../../../../shared/model/names.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { FatalError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { taskOomScore, withOomScore } from '../../../../shared/host/oom-score.ts';
import { resourceEnv } from '../resource-env.ts';
import type { Output } from './output.ts';
import { portVariables, type TaskPort } from './ports.ts';
import type { ProcessUser } from './users.ts';
import { entrypointOf } from '../entrypoint.ts';

/** The environment entry that identifies a task's processes. */
export const taskMark = (taskId: string): string => `SKEIN_TASK_ID=${taskId}`;

export type Launch = {
  readonly task: Task;
  readonly spec: ContainerSpec;
  readonly user: ProcessUser | undefined;
  readonly hostname: string;
  readonly directory: string;
  /** Where the task's secrets and configs are. */
  readonly filesDirectory: string;
  readonly output: Output;
  readonly ports: readonly TaskPort[];
};

/** @throws FatalError with Docker Engine's wording, or TemporaryError if the host is out of resources */
export async function launch(parts: Launch): Promise<ChildProcess> {
  const { spec, output } = parts;
  const command = [...entrypointOf(spec), ...spec.args];
  const [program, args, options] = spawnArguments(parts, command);
  const [stdout, stderr] = output.open();
  try {
    const child = spawn(program, args, { ...options, stdio: ['ignore', stdout, stderr] });
    if (child.pid === undefined) throw await failure(child, command[0] ?? '');
    return child;
  } finally {
    closeSync(stdout);
    closeSync(stderr);
  }
}

/** Runs a command in a session of its own, with the task's working directory, environment, user and OOM score. */
export function spawnArguments(
  parts: Omit<Launch, 'output'>,
  command: readonly string[],
): [program: string, args: string[], options: Omit<SpawnOptions, 'stdio'>] {
  const options = {
    cwd: workingDirectory(parts),
    env: environment(parts),
    detached: true,
    ...(parts.user && { uid: parts.user.uid, gid: parts.user.gid }),
  };
  return [...withOomScore(command, options, taskOomScore(parts.spec.oomScoreAdj)), options];
}

export function workingDirectory({ spec, user, directory }: Omit<Launch, 'output'>): string {
  if (spec.dir !== '') {
    if (!existsSync(spec.dir)) throw new FatalError(`working directory ${spec.dir} does not exist`);
    return spec.dir;
  }
  const own = join(directory, 'work');
  mkdirSync(own, { recursive: true, mode: 0o700 });
  if (user !== undefined) chownSync(own, user.uid, user.gid);
  return own;
}

/** The worker's own environment is not inherited, because it may contain secrets. */
function environment(parts: Omit<Launch, 'output'>): Record<string, string> {
  const { task, spec, user, hostname, filesDirectory, ports } = parts;
  // A `PORT` in the spec that names a target port is replaced by the assigned port.
  const meansOurs = new Set(ports.map(({ target }) => `PORT=${target}`));
  const entries = [
    // The host's programs take precedence over Skein's bundled Node.
    `PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:${dirname(process.execPath)}`,
    `HOME=${user?.home ?? process.env['HOME'] ?? '/'}`,
    `HOSTNAME=${spec.hostname === '' ? hostname : spec.hostname}`,
    `SKEIN_SECRETS_DIR=${join(filesDirectory, 'secrets')}`,
    `SKEIN_CONFIGS_DIR=${join(filesDirectory, 'configs')}`,
    ...portVariables(ports),
    // A name alone unsets an image's variable, and a process has no image.
    ...spec.env.filter((entry) => entry.includes('=') && !meansOurs.has(entry)),
    ...resourceEnv(task),
    `SKEIN_TASK_NAME=${taskName(task)}`,
    taskMark(task.id),
  ];
  const pairs = entries.map((entry): [string, string] => {
    const end = entry.indexOf('=');
    return [entry.slice(0, end), entry.slice(end + 1)];
  });
  return Object.fromEntries(pairs);
}

async function failure(child: ChildProcess, command: string): Promise<Error> {
  const error = await new Promise<NodeJS.ErrnoException>((resolve) => child.once('error', resolve));
  const quoted = JSON.stringify(command);
  if (error.code === 'ENOENT') {
    const isPath = command.includes('/');
    const text = isPath ? 'no such file or directory' : 'executable file not found in $PATH';
    return new FatalError(`exec: ${quoted}: ${text}`, { cause: error, exitCode: 127 });
  }
  if (error.code === 'EACCES') {
    return new FatalError(`exec: ${quoted}: permission denied`, { cause: error, exitCode: 126 });
  }
  const full = error.code === 'EAGAIN' || error.code === 'ENOMEM';
  const text = `exec: ${quoted}: ${error.message}`;
  return full ? new TemporaryError(text, { cause: error }) : new FatalError(text, { cause: error });
}
