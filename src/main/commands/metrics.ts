/** `skein metrics`. */
import { Flags } from '@oclif/core';
import { type MetricSeries, readMetrics } from '../../shared/client/monitoring/metrics.ts';
import { ClientCommand, listFlags } from '../cli/base-commands/client-command.ts';
import { withCluster } from '../cli/connection.ts';

const labelsText = ({ labels }: MetricSeries): string =>
  Object.entries(labels)
    .flatMap(([name, value]) => (value === '' ? [] : `${name}=${value}`))
    .join(' ');

export class MetricsCommand extends ClientCommand {
  static override summary = 'Show the series that Prometheus scrapes';
  static override description =
    "Shows the series of the cluster's services, nodes and problems by default. Prometheus reads the same series from a manager's HTTP listener.";
  static override examples = [
    'skein metrics --stack shop',
    'skein metrics --node worker-1 --format json',
  ];
  static override flags = {
    format: listFlags.format,
    node: Flags.string({ description: "Show the usage of this node's host and tasks" }),
    manager: Flags.boolean({
      description: 'Show the raft state, threads and process of this manager',
      exclusive: ['node', 'stack'],
    }),
    stack: Flags.string({ description: "Show only this stack's series" }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(MetricsCommand);
    const rows = await withCluster(flags.socket, (cluster) => readMetrics(cluster, flags));
    this.list(
      { ...flags, quiet: false, 'no-trunc': true },
      {
        rows,
        id: ({ name }) => name,
        columns: () => [
          { title: 'NAME', cell: ({ name }) => name },
          { title: 'LABELS', cell: labelsText },
          { title: 'VALUE', cell: ({ value }) => String(value) },
        ],
        json: (series) => series,
      },
    );
  }
}
