/** `skein service stop`. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { stopService } from '../../../shared/client/operator.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { stopInOrder } from '../../../shared/client/ordered-stop.ts';
import { singleLine } from '../../cli/terminal/terminal-text.ts';
import { waitUntilStopped } from '../../../shared/client/stop-wait.ts';
import { scheduleOf } from '../../../shared/model/services/schedule.ts';
import { stoppedSpec } from '../../../shared/model/stopped.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { ServiceActionCommand } from '../../cli/service/action-command.ts';
import { untilInterrupted, type ChangeWait } from '../../cli/rollout/wait.ts';

export class ServiceStopCommand extends ServiceActionCommand {
  static override summary = 'Stop all tasks of services, and keep the services';
  static override description =
    'Stops each service before those in its depends_on, also with --detach, and waits until the tasks have ended. A service keeps its settings, volumes and rollback ' +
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

  protected override changeAll(
    cluster: Cluster,
    services: readonly Service[],
    change: (service: Service) => Promise<Service>,
    { timeoutMs, isDetached }: ChangeWait,
  ): Promise<void> {
    const stop = async (service: Service): Promise<void> => void (await change(service));
    const { clock } = cluster;
    const deadlineMs = timeoutMs > 0 ? clock.nowMs() + timeoutMs : Infinity;
    const onNote = (text: string): void => this.terminal.err(`${singleLine(text)}\n`);
    return untilInterrupted(async (signal) => {
      try {
        await stopInOrder(cluster, { services, stop, deadlineMs, signal, onNote });
      } catch (cause) {
        if (!signal.aborted) throw cause;
        const text =
          'the stop was interrupted; run the command again to stop the remaining services';
        throw new ClientError('interrupted', text, { cause });
      }
      if (isDetached === true) return;
      const leftMs = timeoutMs > 0 ? Math.max(1, deadlineMs - clock.nowMs()) : 0;
      const ids = services.map(({ id }) => id);
      await waitUntilStopped(cluster, ids, { timeoutMs: leftMs, signal });
    });
  }
}
