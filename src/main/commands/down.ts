/** `skein down`: stops what `skein up --detach` left running. */
import { existsSync } from 'node:fs';
import { Command, Flags } from '@oclif/core';
import { CommandError } from '../cli/command-error.ts';
import { givenIn, localContextFlag, requireLocal } from '../cli/remote/selection.ts';
import { processTerminal, type Terminal } from '../cli/terminal/terminal.ts';
import { clusterFiles } from '../cli/up/cluster-files.ts';
import { stopAll } from '../cli/up/processes.ts';
import { isAlive, readRecord, removeState, withLock, writeRecord } from '../cli/up/state.ts';
import { fileArgument, stateDirFlag } from './up.ts';

export class DownCommand extends Command {
  static override summary = 'Stop the local cluster that "skein up" started';
  static override description =
    'Stops the tasks, then the workers, then the manager. The cluster state is kept for the ' +
    'next "skein up", unless you use --purge.';
  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --purge compose.yaml',
  ];

  static override args = fileArgument;
  static override flags = {
    purge: Flags.boolean({
      description:
        'Also delete the cluster state, including its raft log, certificates and secrets',
    }),
    'state-dir': stateDirFlag,
    ...localContextFlag,
  };

  terminal: Terminal = processTerminal();

  async run(): Promise<void> {
    const { args, flags, raw } = await this.parse(DownCommand);
    await requireLocal('down', givenIn(raw), 'To remove a stack there, use "skein stack rm"');
    const { path, stateDir } = await place(args.file, flags['state-dir']);
    const record = await readRecord(stateDir);
    if (record === undefined) {
      throw new CommandError(
        `no cluster was started from ${path}: there is no cluster state in ${stateDir}`,
      );
    }
    const hurry = new AbortController();
    const onSignal = (): void => hurry.abort();
    process.on('SIGINT', onSignal);
    try {
      const { manager, workers, ...rest } = record;
      const nodes = [...(manager === undefined ? [] : [manager]), ...workers];
      const dead = nodes.filter((node) => !isAlive(node)).map(({ name }) => name);
      this.terminal.err(
        dead.length === nodes.length
          ? 'nothing is running\n'
          : 'stopping: tasks first, then workers, then the manager\n',
      );
      await withLock(stateDir, async () => {
        await stopAll({ manager, workers }, hurry.signal);
        if (!flags.purge) await writeRecord(stateDir, { ...rest, workers: [] });
      });
      if (flags.purge) await removeState(stateDir, record.socket);
      this.terminal.err(flags.purge ? `stopped, and ${stateDir} removed\n` : 'stopped\n');
      if (dead.length > 0) this.terminal.err(leftBy(dead, flags.purge));
    } finally {
      process.off('SIGINT', onSignal);
    }
  }
}

/** Tasks outlive a node that is killed, and only that node ends them. */
function leftBy(dead: readonly string[], isForgotten: boolean): string {
  const remedy = isForgotten
    ? 'stop them manually'
    : 'run "skein up" and then "skein down" to stop them';
  return `Warning: ${dead.join(', ')} had already exited, so tasks may still be running; ${remedy}\n`;
}

/** Where the cluster keeps its state; the file is needed only to find that. */
async function place(
  file: string | undefined,
  stateDir: string | undefined,
): Promise<{ readonly path: string; readonly stateDir: string }> {
  if (stateDir !== undefined) return { path: file ?? 'a file', stateDir };
  if (file !== undefined && !existsSync(file)) {
    throw new CommandError(
      `cannot find the cluster file ${file}; check the path, or use --state-dir`,
    );
  }
  return clusterFiles(file, undefined);
}
