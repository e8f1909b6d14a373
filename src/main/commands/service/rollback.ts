/** `skein service rollback`: back to how a service was before its last update. */
import { UpdateServiceRequestRollback } from '../../../shared/wire/gen/control.ts';
import { argument } from '../../cli/arguments.ts';
import { ClientCommand } from '../../cli/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { protectionCheck, rollbackWarnings } from '../../../shared/client/deploy/protection.ts';
import { replacedVolumes } from '../../../shared/client/deploy/volumes.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { warningsOf } from '../../cli/present/plan.ts';
import { progressOn } from '../../cli/progress.ts';
import { waitFlags } from '../../cli/service/flags.ts';
import { timeoutMsOf, waitForServices } from '../../cli/wait.ts';

export class ServiceRollbackCommand extends ClientCommand {
  static override summary = 'Roll a service back to its previous spec';
  static override description =
    'Same as "service update --rollback". A second rollback undoes the first.';
  static override examples = ['<%= config.bin %> <%= command.id %> web'];
  static override args = { service: argument('Name or ID of the service') };
  static override flags = waitFlags;

  async run(): Promise<void> {
    const { args, flags } = await this.parse(ServiceRollbackCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    await withCluster(flags.socket, async (cluster) => {
      const { control } = cluster;
      const { id, spec, previousSpec, meta } = await findService(control, args.service);
      const rollback = UpdateServiceRequestRollback.PREVIOUS;
      const checkProtection = await protectionCheck(cluster, [previousSpec ?? spec]);
      await control.UpdateService({ serviceId: id, serviceVersion: meta.version, spec, rollback });
      this.print(id);
      this.terminal.err(warningsOf(rollbackWarnings([spec], [previousSpec ?? spec])));
      this.terminal.err(warningsOf(replacedVolumes(spec, previousSpec ?? spec)));
      if (flags.detach) return;
      const waited = { id, name: spec.annotations.name, acceptsRollback: true };
      const progress = progressOn(this.terminal, flags.quiet);
      await waitForServices(cluster, [waited], { timeoutMs, progress });
      await checkProtection();
    });
  }
}
