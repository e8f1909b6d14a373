/** The tab's live stream. It reconnects when it is cut, and is closed while the tab is hidden. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { applyPatch } from '../../shared/console/patch.ts';
import type { LiveFrame, ViewQuery, Views } from '../../shared/console/protocol.ts';
import type { ClusterView } from '../../shared/console/views.ts';
import { backoffMs } from '../../shared/kit/backoff.ts';
import { messageOf } from '../lib/format.ts';
import { hasCode, serverNow, stream } from './client.ts';
import { Store } from './store.ts';

type Outage = { readonly since: number; readonly reason: string };

export const connection = new Store<{
  cluster: ClusterView | undefined;
  /** The page cannot reach its manager. */
  cut: Outage | undefined;
  /** The manager cannot read what the screen shows. */
  stale: Outage | undefined;
  /** The tab was hidden, and has not caught up yet. */
  paused: boolean;
}>({ cluster: undefined, cut: undefined, stale: undefined, paused: false });

const RETRY = { firstMs: 500, maxMs: 4000 };

/** Asking again would give the same answer. */
const FINAL = [
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'PERMISSION_DENIED',
  'FAILED_PRECONDITION',
  'UNIMPLEMENTED',
];

export type Follower<View> = {
  readonly onFrame?: (frame: LiveFrame<View>) => void;
  readonly onConnect?: () => void;
  /** The manager refuses the query. From then on the stream carries only the cluster's status. */
  readonly onRefused?: (message: string) => void;
};

let lastFrameAt: number | undefined;

function trackConnection(frame: LiveFrame<unknown>, { view }: ViewQuery): void {
  lastFrameAt = serverNow();
  const current = { cut: undefined, stale: undefined, paused: false };
  if (frame.type === 'cluster') {
    connection.update({ cluster: frame.cluster, ...(view === 'none' && current) });
  } else if (frame.type === 'stale') connection.update({ ...current, stale: frame });
  else if (frame.type === 'fresh' || frame.type === 'view' || frame.type === 'caught-up') {
    connection.update(current);
  }
}

/** Returns the function that stops it. */
export function follow<View>(wanted: ViewQuery, follower: Follower<View>): () => void {
  let query = wanted;
  let attempt = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let failures = 0;
  const close = (): void => {
    attempt.abort();
    clearTimeout(timer);
  };
  const read = async (signal: AbortSignal): Promise<void> => {
    let reason = 'The manager closed the connection.';
    try {
      follower.onConnect?.();
      for await (const frame of stream<LiveFrame<View>>('live', query, signal)) {
        if (frame.type === 'view' || frame.type === 'caught-up') failures = 0;
        trackConnection(frame, query);
        follower.onFrame?.(frame);
      }
    } catch (error) {
      if (signal.aborted || hasCode(error, 'UNAUTHENTICATED')) return;
      reason = messageOf(error);
      if (hasCode(error, ...FINAL) && query.view !== 'none') {
        follower.onRefused?.(reason);
        query = { view: 'none' };
        return open();
      }
    }
    if (signal.aborted) return;
    const since = connection.state.cut?.since ?? lastFrameAt ?? serverNow();
    connection.update({ cut: { since, reason } });
    timer = setTimeout(open, backoffMs(RETRY, failures++));
  };
  function open(): void {
    close();
    if (document.hidden) return connection.update({ paused: true });
    attempt = new AbortController();
    void read(attempt.signal);
  }
  document.addEventListener('visibilitychange', open);
  open();
  return () => {
    document.removeEventListener('visibilitychange', open);
    close();
  };
}

/** For screens that have no live content of their own. */
export function useClusterStatus(): void {
  useEffect(() => follow({ view: 'none' }, {}), []);
}

export type Live<View> = {
  /** While the query changes, this is still the answer to the previous one. */
  readonly view: View | undefined;
  readonly error: string | undefined;
};

type QueryOf<Name extends keyof Views> = ViewQuery & { readonly view: Name };

export function useView<Name extends keyof Views>(query: QueryOf<Name>): Live<Views[Name]> {
  const [live, setLive] = useState<Live<Views[Name]>>({ view: undefined, error: undefined });
  const latest = useRef<Views[Name]>(undefined);
  useEffect(
    () =>
      follow<Views[Name]>(query, {
        onFrame(frame) {
          if (frame.type === 'view') latest.current = frame.view;
          else if (frame.type === 'patch' && latest.current !== undefined) {
            latest.current = applyPatch(latest.current, frame.patch);
          } else return;
          setLive({ view: latest.current, error: undefined });
        },
        onRefused: (error) => setLive((before) => ({ ...before, error })),
      }),
    [JSON.stringify(query)],
  );
  return live;
}

/** The current value of a view, without following it. */
export async function readView<Name extends keyof Views>(
  query: QueryOf<Name>,
  signal: AbortSignal,
): Promise<Views[Name]> {
  for await (const frame of stream<LiveFrame<Views[Name]>>('live', query, signal)) {
    if (frame.type === 'view') return frame.view;
  }
  throw new Error('The manager closed the connection.');
}
