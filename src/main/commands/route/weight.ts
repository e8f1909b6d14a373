/** `skein route weight`. */
import { setRouteWeights } from '../../../shared/client/routes/http-routes.ts';
import { routeName } from '../../../shared/model/routes/http-routes.ts';
import { parseRoute, ROUTE_LIMITS } from '../../../shared/model/routes/route-syntax.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { weightText } from '../../cli/https/present.ts';

const usageError = (text: string): CommandError => new CommandError(text, ExitCode.USAGE);

function weightsOf(words: readonly string[]): Map<string, number> {
  const weights = new Map<string, number>();
  for (const word of words) {
    const [, service, digits] = /^([^=]+)=(\d+)$/.exec(word) ?? [];
    if (service === undefined || Number(digits) > ROUTE_LIMITS.weight) {
      throw usageError(
        `"${word}" is not SERVICE=WEIGHT with a weight from 0 to ${ROUTE_LIMITS.weight}; for example: web=90`,
      );
    }
    if (weights.has(service)) throw usageError(`service ${service} is given twice`);
    weights.set(service, Number(digits));
  }
  return weights;
}

export class RouteWeightCommand extends ClientCommand {
  static override summary = "Split a route's requests between its services";
  static override description =
    'Each service receives requests in proportion to its weight. Services that you do not name ' +
    'keep their weights. No task restarts.';

  static override usage = 'route weight [FLAGS] HOST[/PATH] SERVICE=WEIGHT...';
  static override examples = [
    '<%= config.bin %> <%= command.id %> shop.example.com web=90 web-next=10',
  ];
  static override names = { '...': 'service=value' } as const;
  static override strict = false;

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(RouteWeightCommand);
    const [name, ...words] = argv.map(String);
    if (name === undefined || words.length === 0) {
      throw usageError(
        'expected a route and weights; for example: shop.example.com web=90 web-next=10',
      );
    }
    const route = parseRoute(name.replace(/^https?:\/\//, ''));
    if (typeof route === 'string') throw usageError(route);
    const weights = weightsOf(words);
    const rows = await withCluster(flags.socket, (cluster) =>
      setRouteWeights(cluster, routeName(route), weights),
    );
    for (const row of rows) this.print(`${row.service.spec.annotations.name}: ${weightText(row)}`);
  }
}
