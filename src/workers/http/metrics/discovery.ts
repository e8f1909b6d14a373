/** `/sd`, for Prometheus' `http_sd_configs`. Every target is this manager, with a path of its own. */
import type { ConsoleRequest } from '../api/handler.ts';
import { json, type Response } from '../docker/responses.ts';

export async function serveTargets({ cluster, url, signal }: ConsoleRequest): Promise<Response> {
  const { targets } = await cluster.metrics.ListScrapeTargets({}, { signal });
  return json(
    targets.map(({ kind, id, labels }) => ({
      targets: [url.host],
      labels: {
        ...labels,
        skein_target: kind,
        __scheme__: url.protocol.slice(0, -1),
        __metrics_path__: kind === 'cluster' ? '/cluster/metrics' : `/${kind}s/${id}/metrics`,
      },
    })),
  );
}
