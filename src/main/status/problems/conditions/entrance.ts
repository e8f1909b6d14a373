/** Whether any entry node accepts the requests for a route. Pure. */
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { entryNodeTest } from '../../../../shared/model/routes/https-settings.ts';
import type { Route } from '../../../../shared/model/routes/route-syntax.ts';
import type { EntryNode } from '../../../../shared/wire/gen/edge.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import { listenerText } from '../network/entry-nodes.ts';
import { ANSWERS, type Check, fails, unchecked } from './check.ts';

export type Entrance = (route: Pick<Route, 'tls'>) => Check;

const UNREPORTED = unchecked('no entry node has reported that it listens');

export function entranceOf(view: View, reported: readonly EntryNode[]): Entrance {
  const [cluster] = view.clusters.all();
  const isEntry = cluster === undefined ? () => true : entryNodeTest(cluster.spec);
  const reports = new Map(reported.map((report) => [report.nodeId, report]));
  const entryNodes = [...view.nodes.all()].filter((node) => !isEngineNode(node) && isEntry(node));
  const candidates = entryNodes
    .filter((node) => node.status.state !== NodeStatusState.DOWN)
    .map(({ id }) => reports.get(id));
  // A proxy that is starting reports its guards before its listeners.
  const isComplete = candidates.every(
    (report) =>
      report !== undefined && (report.listeners.length > 0 || report.guards === undefined),
  );
  const all = candidates.flatMap((report) => report?.listeners ?? []);
  const check = (scheme: string): Check => {
    // Without a listener for the scheme, a load balancer in front may use the other one.
    const own = all.filter((listener) => listener.scheme === scheme);
    const listeners = own.length > 0 ? own : all;
    if (listeners.some(({ error }) => error === '')) return ANSWERS;
    if (!isComplete) return UNREPORTED;
    const [closed] = listeners;
    const cause =
      closed === undefined ? 'none is up and has an HTTP or HTTPS listener' : listenerText(closed);
    const isOff = closed === undefined && candidates.length === entryNodes.length;
    return { ...fails(`no entry node accepts requests: ${cause}`), isOff };
  };
  const [http, https] = [check('http'), check('https')];
  return ({ tls }) => (tls === 'off' ? http : https);
}
