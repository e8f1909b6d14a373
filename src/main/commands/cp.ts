/** `skein cp`: files between this machine and a running task. */
import { fstatSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { isatty } from 'node:tty';
import { findRunningTask } from '../../shared/client/access.ts';
import { argument } from '../cli/flags/arguments.ts';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../cli/command-error.ts';
import { withCluster } from '../cli/connection.ts';
import { writeData } from '../cli/terminal/terminal.ts';
import { attempt, TARGET_HELP, textOrJson } from '../cli/exec/task-target.ts';
import {
  copyFromTask,
  copyToTask,
  readArchive,
  readFileInTask,
  writeArchive,
} from '../workloads/exec/client/copy.ts';

/** `TARGET:PATH`. A local path with a colon starts with `/` or `.`. */
function remote(word: string): { readonly target: string; readonly path: string } | undefined {
  const [, target, path] = /^([^/.:][^/:]*):(.*)$/s.exec(word) ?? [];
  return target === undefined || path === undefined ? undefined : { target, path };
}

/** Whether the path leads to this process's standard output, as `/dev/stdout` does. */
async function isStandardOutput(path: string): Promise<boolean> {
  const [named, own] = [await stat(path).catch(() => undefined), fstatSync(1)];
  return named?.dev === own.dev && named.ino === own.ino;
}

const ENDING_SIGNALS = ['SIGINT', 'SIGTERM'] as const;

/** A signal aborts the work, and ends the process only once that has deleted its partial file. */
async function delayingSignals<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const interrupted = new AbortController();
  let received: NodeJS.Signals | undefined;
  const onSignal = (name: NodeJS.Signals): void => {
    received = name;
    interrupted.abort();
  };
  for (const name of ENDING_SIGNALS) process.once(name, onSignal);
  try {
    return await work(interrupted.signal);
  } finally {
    for (const name of ENDING_SIGNALS) process.off(name, onSignal);
    if (received !== undefined) process.kill(process.pid, received);
  }
}

export class CpCommand extends ClientCommand {
  static override summary = 'Copy files between this host and a running task';
  static override description =
    `One side is TARGET:PATH, and the other a local path. ${TARGET_HELP}\n\nDirectories are copied ` +
    'with their content. If the destination is a directory, the copy is put into it; a source that ' +
    'ends in "/." copies only the content. Symbolic links are copied as links.\n\nThe local path "-" ' +
    'is a tar archive on standard input or output. A copy to /dev/stdout prints the content of a file.';
  static override examples = [
    '<%= config.bin %> cp shop_db:/tmp/dump.sql .',
    '<%= config.bin %> cp ./site/. web.2:/usr/share/nginx/html',
    '<%= config.bin %> cp web:/var/log - | gzip > logs.tar.gz',
  ];
  static override names = { source: 'task:path', destination: 'task:path' } as const;
  static override args = {
    source: argument('TARGET:PATH, or a local path'),
    destination: argument('A local path, or TARGET:PATH'),
  };
  static override flags = { format: textOrJson };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(CpCommand);
    const [from, to] = [remote(args.source), remote(args.destination)];
    const inTask = from ?? to;
    const localPath = from === undefined ? args.source : args.destination;
    if (inTask === undefined || (from && to) || inTask.path === '' || localPath === '') {
      const text =
        'one side must be TARGET:PATH and the other a local path, as in "skein cp web:/etc/hosts ."';
      throw new CommandError(text, ExitCode.USAGE);
    }
    const isArchive = localPath === '-';
    const isPrinted = from !== undefined && (isArchive || (await isStandardOutput(localPath)));
    if (from === undefined && /^\/(?:dev\/stdin|(?:dev|proc\/self)\/fd\/\d+)$/.test(localPath)) {
      const text = `cannot copy ${localPath}: only the link would be copied. Use "skein exec -i TARGET -- sh -c 'cat >FILE'"`;
      throw new CommandError(text, ExitCode.USAGE);
    }
    if (flags.format === 'json' && (isArchive || localPath === '/dev/stdout')) {
      throw new CommandError(`cannot use --format json with "${localPath}"`, ExitCode.USAGE);
    }
    if (isArchive && isatty(isPrinted ? 1 : 0)) {
      const text =
        'cannot use a terminal for a tar archive; redirect it, or write "./-" for a file';
      throw new CommandError(text, ExitCode.USAGE);
    }
    await withCluster(flags.socket, (cluster) =>
      attempt(`copy ${args.source} to ${args.destination}`, async () => {
        const { id: taskId } = await findRunningTask(cluster.control, inTask.target);
        const source = { taskId, path: inTask.path };
        if (isPrinted && isArchive) {
          for await (const chunk of readArchive(cluster, source)) await writeData(chunk);
          return;
        }
        if (isPrinted) return await readFileInTask(cluster, source, writeData);
        if (isArchive) return await writeArchive(cluster, source, process.stdin);
        const options = { ...source, localPath };
        const copied = await (from === undefined
          ? copyToTask(cluster, options)
          : delayingSignals((signal) => copyFromTask(cluster, { ...options, signal })));
        if (flags.format === 'json') this.print(JSON.stringify({ taskId, ...copied }));
        else if (copied.skipped > 0) {
          this.terminal.err(`Warning: skipped ${copied.skipped} devices, sockets or named pipes\n`);
        }
      }),
    );
  }
}
