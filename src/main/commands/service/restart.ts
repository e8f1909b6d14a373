/** `skein service restart`. */
import { restartService } from '../../../shared/client/operator.ts';
import { specAfterRestart } from '../../../shared/rpc/operator-changes.ts';
import { ServiceActionCommand } from '../../cli/service/action-command.ts';

export class ServiceRestartCommand extends ServiceActionCommand {
  static override summary = 'Replace all tasks of services in a rolling update';
  static override description =
    'Uses the update settings of each service, like "service update --force", and waits until ' +
    'the new tasks run. Starts a stopped service, and runs a job again, which ends a run in progress.';

  static override usage = 'service restart [FLAGS] SERVICE...';
  static override examples = ['<%= config.bin %> <%= command.id %> web worker'];
  protected override readonly verb = 'restart';
  protected override readonly preview = specAfterRestart;
  protected override readonly act = restartService;
}
