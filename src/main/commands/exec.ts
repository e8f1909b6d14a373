/** `skein exec`: a command in a running task. */
import { execInTask, findRunningTask } from '../../shared/client/access.ts';
import type { Control } from '../../shared/client/cluster.ts';
import { FACTS, hasFact } from '../../shared/model/nodes/facts.ts';
import { CommandError } from '../cli/command-error.ts';
import { projectFlags } from '../cli/project.ts';
import { ProjectCommand } from '../cli/base-commands/project-command.ts';
import { attempt, TARGET_HELP } from '../cli/exec/task-target.ts';
import {
  attached,
  commandFlags,
  exitWith,
  modeOf,
  settingsOf,
  splitCommand,
} from '../cli/exec/attach.ts';

async function offersTerminal(control: Control, nodeId: string): Promise<boolean> {
  const { node } = await control.GetNode({ nodeId });
  return !hasFact(node, FACTS.runtime, 'process');
}

export class ExecCommand extends ProjectCommand {
  static override summary = 'Run a command in a running task';
  static override description =
    `${TARGET_HELP}\n\nIn a terminal the command is interactive, as with -it. The exit code is ` +
    "the command's, or 125 if Skein itself fails. If the connection is lost, the command is ended.";
  static override usage = 'exec [FLAGS] TARGET -- COMMAND [ARGUMENT...]';
  static override examples = [
    '<%= config.bin %> exec shop_db -- psql',
    '<%= config.bin %> exec -i shop_db -- psql < dump.sql',
    '<%= config.bin %> exec -u root web.2 -- cat /etc/hosts',
  ];
  static override strict = false;
  static override flags = {
    ...commandFlags,
    ...projectFlags,
  };

  run(): Promise<void> {
    return exitWith(this.#exec());
  }

  async #exec(): Promise<number> {
    const { own, target, command } = splitCommand(this.argv, {
      ...ExecCommand.baseFlags,
      ...ExecCommand.flags,
    });
    const { flags } = await this.parse(ExecCommand, own);
    if (target === undefined || command.length === 0) {
      throw new CommandError('a target and a command are required, as in "skein exec web -- sh"');
    }
    const mode = modeOf(flags, this.terminal);
    return await this.withTargets(flags, [target], (cluster, [name = target]) =>
      attempt(`exec in ${name}`, async () => {
        const { id: taskId, nodeId } = await findRunningTask(cluster.control, name);
        const tty = flags.tty || (mode.tty && (await offersTerminal(cluster.control, nodeId)));
        return await attached(this.terminal, { ...mode, tty }, async (streams) => {
          const exitCode = await execInTask(cluster, taskId, {
            command,
            ...settingsOf(flags),
            ...streams,
          });
          if (mode.json) this.print(JSON.stringify({ taskId, exitCode }));
          return exitCode;
        });
      }),
    );
  }
}
