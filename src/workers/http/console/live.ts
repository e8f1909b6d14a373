/** A page's live stream: the cluster's status, and one view or a log search. */
import { clusterOverLane } from '../lane-cluster.ts';
import { ApiError } from '../docker/errors.ts';
import type { Response } from '../docker/responses.ts';
import type { ClusterView } from '../../../shared/console/views.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import { eventStream, frame, type FrameSource } from './event-stream.ts';
import { clusterView, nodesView } from './list-views.ts';
import { LogFrames } from './logs.ts';
import { readingCluster } from './reading-cluster.ts';
import type { Parsed } from './requests.ts';
import { requestsView, requireValidFilter } from './requests-view.ts';
import { serviceView } from './service-view.ts';
import { servicesView } from './services-view.ts';
import { requireAccess, requireWholeCluster } from './session.ts';
import { SharedView, type ViewContext, type ViewSource } from './shared-view.ts';
import { volumesView } from './volumes-view.ts';

/** Of each kind. Each has its own reads. */
const VIEWS_MAX = 128;

type Query = Parsed<'live'>;

class Registry<View extends object> {
  readonly #views = new Map<string, SharedView<View>>();

  /** What a token sees of a view depends only on its role and stack. */
  get(
    { token, trusted }: ConsoleRequest,
    query: Query | undefined,
    open: (context: ViewContext) => ViewSource<View>,
  ): SharedView<View> {
    return this.#views.getOrInsertComputed(
      JSON.stringify([token.role, token.stack, query]),
      (key) => {
        if (this.#views.size >= VIEWS_MAX) {
          throw new ApiError(
            429,
            `this manager serves its limit of ${VIEWS_MAX} different live views; close some pages first`,
          );
        }
        const view = new SharedView(open, clusterOverLane(trusted));
        view.ended.addEventListener('abort', () => this.#views.delete(key));
        return view;
      },
    );
  }
}

const statuses = new Registry<ClusterView>();
const views = new Registry<object>();

function sourcesOf(request: ConsoleRequest, query: Query, wake: () => void): FrameSource[] {
  const { token, signal } = request;
  const isLimited = token.stack !== '';
  const viewer = { cluster: readingCluster(request), wake };
  const status = statuses
    .get(request, undefined, (context) => clusterView(context, isLimited))
    .joinWhole(viewer, signal, (cluster) => frame({ type: 'cluster', cluster }));
  if (query.view === 'none') return [status];
  if (query.view === 'logs') return [status, new LogFrames(request, query, wake)];
  const view = views.get(request, query, (context) => {
    if (query.view === 'services' || query.view === 'stack') return servicesView(context, query);
    if (query.view === 'nodes') return nodesView(context, query);
    if (query.view === 'volumes') return volumesView(context, query);
    if (query.view === 'requests') return requestsView(context, query);
    const trusted = clusterOverLane(request.trusted).control;
    return serviceView(context, { ...query, isLimited, trusted });
  });
  return [status, view.join(viewer, signal)];
}

export function liveStream(request: ConsoleRequest, query: Query): Response {
  const isLog = query.view === 'logs' || query.view === 'requests';
  if (isLog) requireAccess(request.token, 'logs', 'read logs');
  if (query.view === 'requests') requireValidFilter(query);
  if (query.view === 'nodes') requireWholeCluster(request.token, 'list nodes');
  if (query.view === 'volumes') requireWholeCluster(request.token, 'list volumes');
  return eventStream(request, (wake) => sourcesOf(request, query, wake), { compress: !isLog });
}
