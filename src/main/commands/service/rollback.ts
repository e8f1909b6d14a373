/** `skein service rollback`: back to how a service was before its last update. */
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import {
  protectionCheck,
  rollbackWarnings,
} from '../../../shared/client/deploy/apply/protection.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { warningsOf } from '../../cli/present/plan.ts';
import { progressOn } from '../../cli/rollout/progress.ts';
import { reviewOn } from '../../cli/service/consent.ts';
import { waitFlags } from '../../cli/service/flags.ts';
import { changeAndWait, timeoutMsOf } from '../../cli/rollout/wait.ts';
import { updateService, withLatestService } from '../../../shared/client/service-writes.ts';

export class ServiceRollbackCommand extends ClientCommand {
  static override summary = 'Roll a service back to its previous spec';
  static override description =
    'Same as "service update --rollback". A second rollback undoes the first.';
  static override examples = ['<%= config.bin %> <%= command.id %> web'];
  static override names = { service: 'service' } as const;
  static override args = { service: argument('Name or ID of the service') };
  static override flags = { ...waitFlags, ...yesFlag };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(ServiceRollbackCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    await withCluster(flags.socket, async (cluster) => {
      const stored = await findService(cluster.control, args.service);
      const { id, spec, previousSpec } = stored;
      const checkProtection = await protectionCheck(cluster, [previousSpec ?? spec]);
      const update = { spec, rollback: true };
      const review = reviewOn(this.terminal, flags, `roll back service ${spec.annotations.name}`);
      const store = async () => {
        const service = await withLatestService(cluster, stored, update, (latest) =>
          updateService(cluster, latest, update, review),
        );
        this.print(id);
        this.terminal.err(warningsOf(rollbackWarnings([spec], [previousSpec ?? spec])));
        return [service];
      };
      const change = { verb: 'rollback', serviceIds: [id], store } as const;
      const progress = progressOn(this.terminal, flags.quiet);
      await changeAndWait(cluster, change, { timeoutMs, progress, isDetached: flags.detach });
      if (!flags.detach) await checkProtection();
    });
  }
}
