/** `skein task inspect`. */
import { Task } from '../../../shared/wire/gen/objects.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { InspectCommand, type InspectFlags } from '../../cli/base-commands/inspect-command.ts';
import { findTask } from '../../../shared/client/lookup.ts';

export class TaskInspectCommand extends InspectCommand {
  static override summary = 'Show details of tasks';
  static override usage = 'task inspect [FLAGS] TASK...';
  static override names = { '...': 'service' } as const;
  protected override readonly kind = 'task';

  protected override async inspect(
    { control }: Cluster,
    reference: string,
    flags: InspectFlags,
  ): Promise<void> {
    await this.show(flags, Task, await findTask(control, reference));
  }
}
