/** `skein service inspect`. */
import { Flags } from '@oclif/core';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { prettyFlags } from '../../cli/base-commands/client-command.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { InspectCommand, type InspectFlags } from '../../cli/base-commands/inspect-command.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { serviceConditions } from '../../../shared/client/service-conditions.ts';
import { prettyService } from '../../cli/present/pretty-service.ts';
import { realEnv } from '../../env.ts';

export class ServiceInspectCommand extends InspectCommand {
  static override summary = 'Show details of services';
  static override usage = 'service inspect [FLAGS] SERVICE...';
  static override examples = ['<%= config.bin %> <%= command.id %> --pretty web'];
  static override names = { '...': 'service' } as const;
  static override flags = {
    ...prettyFlags,
    defaults: Flags.boolean({
      description: 'Include the default values of settings that are not set',
    }),
  };
  protected override readonly kind = 'service';

  protected override async inspect(
    cluster: Cluster,
    reference: string,
    flags: InspectFlags,
  ): Promise<void> {
    const { control } = cluster;
    const { id: serviceId } = await findService(control, reference);
    // The summary fills them in itself, because a spec with defaults no longer shows which order is decided per task.
    const insertDefaults = flags.defaults && !flags.pretty;
    const { service } = await control.GetService({ serviceId, insertDefaults });
    const found = service ?? Service.create();
    if (flags.pretty) {
      const { networks } = await control.ListNetworks({});
      const conditions = await serviceConditions(cluster, { serviceIds: [serviceId] });
      const condition = conditions?.get(serviceId);
      this.terminal.out(
        prettyService(found, {
          networks,
          nowMs: realEnv.nowMs(),
          condition,
          showsDefaults: flags.defaults,
        }),
      );
    } else await this.show(flags, Service, found);
  }
}
