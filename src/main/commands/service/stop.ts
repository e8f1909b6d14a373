/** `skein service stop`. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { stopService } from '../../../shared/client/operator.ts';
import { waitUntilStopped } from '../../../shared/client/stop-wait.ts';
import { scheduleOf } from '../../../shared/model/services/schedule.ts';
import { stoppedSpec } from '../../../shared/model/stopped.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { ServiceActionCommand } from '../../cli/service/action-command.ts';
import { untilInterrupted, type WaitOptions } from '../../cli/rollout/wait.ts';

export class ServiceStopCommand extends ServiceActionCommand {
  static override summary = 'Stop all tasks of services, and keep the services';
  static override description =
    'Waits until the tasks have ended. A service keeps its settings, volumes and rollback ' +
    'target. "service start" or a deploy starts it again. A stopped job is not retried, and skips its scheduled runs.';

  static override usage = 'service stop [FLAGS] SERVICE...';
  static override examples = ['<%= config.bin %> <%= command.id %> web worker'];
  protected override readonly verb = 'stop';
  protected override readonly preview = stoppedSpec;
  protected override readonly act = stopService;
  protected override readonly unchanged = 'is already stopped';

  protected override noteOf({ spec }: Service): string | undefined {
    const { name } = spec.annotations;
    return scheduleOf(spec) === undefined
      ? undefined
      : `Job ${name} skips its scheduled runs until "skein service start ${name}" or the next deploy`;
  }

  protected override wait(
    cluster: Cluster,
    services: readonly Service[],
    { timeoutMs }: WaitOptions,
  ): Promise<void> {
    const ids = services.map(({ id }) => id);
    return untilInterrupted((signal) => waitUntilStopped(cluster, ids, { timeoutMs, signal }));
  }
}
