/** The view of the newest requests that match a search. It is rendered once a second, however fast they come. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import {
  filterOf,
  type FoundRequest,
  searchRequests,
} from '../../../shared/client/log-search/requests.ts';
import { PAGE_ROWS, type RequestRow, type RequestsView } from '../../../shared/console/views.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { filterProblem } from '../../../shared/model/monitoring/request-log.ts';
import { badRequest } from '../api/errors.ts';
import type { Parsed } from './requests.ts';
import { clipped } from './rows.ts';
import type { ViewContext, ViewSource } from './shared-view.ts';

const NOTES_MAX = 10;
const RETRY_MS = 3000;

type Query = Extract<Parsed<'live'>, { view: 'requests' }>;

export function requireValidFilter(query: Query): void {
  const problem = filterProblem(filterOf(query));
  if (problem !== undefined) throw badRequest(problem);
}

const rowOf = ({
  timeUs,
  nodeId,
  serviceId: _id,
  stack: _stack,
  ...request
}: FoundRequest): RequestRow => ({
  ...request,
  id: `${nodeId}.${timeUs}`,
  time: Math.floor(timeUs / 1000),
  service: clipped(request.service),
  node: clipped(request.node),
});

export function requestsView(
  { signal, rerender }: ViewContext,
  query: Query,
): ViewSource<RequestsView> {
  const { node, until } = query;
  const range = until === undefined ? { follow: true } : { untilMs: until + 0.999 };
  const search = { ...query, ...range, nodes: node ? [node] : [], tail: PAGE_ROWS };
  let newest: readonly FoundRequest[] = [];
  let notes: readonly string[] = [];
  let error: string | null = null;
  let [isLoaded, startAtMs] = [false, 0];
  const onNote = (text: string): void => {
    notes = [...new Set([...notes, clipped(text)])].slice(-NOTES_MAX);
  };
  const onCaughtUp = (): void => {
    [isLoaded, error] = [true, null];
    rerender();
  };
  const run = async (cluster: Cluster): Promise<void> => {
    [newest, notes, startAtMs] = [[], [], Infinity];
    try {
      for await (const batch of searchRequests(cluster, search, { signal, onNote, onCaughtUp })) {
        newest = [...newest, ...batch].toSorted((a, b) => b.timeUs - a.timeUs).slice(0, PAGE_ROWS);
      }
    } catch (cause) {
      [isLoaded, error, startAtMs] = [false, clipped(whyOf(cause)), performance.now() + RETRY_MS];
    }
  };
  return {
    read: async (cluster) => {
      if (performance.now() >= startAtMs) void run(cluster);
      return () => ({ requests: isLoaded ? newest.map(rowOf) : null, error, notes });
    },
  };
}
