/** `skein route ls`. */
import { Flags } from '@oclif/core';
import { listCertificates } from '../../../shared/client/routes/certificates.ts';
import { listRoutes, urlOf } from '../../../shared/client/routes/http-routes.ts';
import { hostsInMaintenance } from '../../../shared/client/routes/maintenance.ts';
import { coversHost, routeName } from '../../../shared/model/routes/http-routes.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { routeColumns, routeJson } from '../../cli/https/present.ts';
import { realEnv } from '../../env.ts';
import { listenersOf } from '../../cli/https/addresses.ts';

export class RouteLsCommand extends ClientCommand {
  static override summary = 'List routes, with their services, weights and certificates';
  static override flags = {
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only the host and path of each route' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(RouteLsCommand);
    const [routes, certificates, listeners, closed] = await withCluster(flags.socket, (cluster) =>
      Promise.all([
        listRoutes(cluster),
        listCertificates(cluster),
        listenersOf(cluster, 0),
        hostsInMaintenance(cluster),
      ]),
    );
    const byHost = new Map(
      certificates.flatMap((each) => each.hosts.map((host) => [host, each] as const)),
    );
    const rows = routes.map((each) => ({
      ...each,
      isInMaintenance: closed.some((host) => coversHost(host, each.route.host)),
      url: urlOf(each.route, listeners),
      certificate: each.route.tls === 'off' ? undefined : byHost.get(each.route.host),
    }));
    const nowMs = realEnv.nowMs();
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows,
        id: ({ route }) => routeName(route),
        columns: () => routeColumns(nowMs),
        json: (row) => routeJson(row, nowMs),
      },
    );
  }
}
