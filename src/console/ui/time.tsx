/** Relative times, which one shared timer keeps current. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { serverNow } from '../api/client.ts';
import { ago, dateTime, duration, isKnown, UNKNOWN } from '../lib/format.ts';

const listeners = new Set<() => void>();

setInterval(() => {
  if (!document.hidden) for (const listener of listeners) listener();
}, 1000);

type Format = (ms: number, nowMs: number) => string;

/** Renders again only when the text changes. */
function Relative({ ms, format }: { readonly ms: number; readonly format: Format }): VNode {
  const [, setText] = useState(() => format(ms, serverNow()));
  useEffect(() => {
    const listener = (): void => setText(format(ms, serverNow()));
    listeners.add(listener);
    return () => void listeners.delete(listener);
  }, [ms, format]);
  return (
    <time dateTime={new Date(ms).toISOString()} title={dateTime(ms)}>
      {format(ms, serverNow())}
    </time>
  );
}

type Props = { readonly ms: number | null };

export const Ago = ({ ms }: Props): VNode =>
  isKnown(ms) ? <Relative ms={ms} format={ago} /> : <>{UNKNOWN}</>;

const coming: Format = (ms, nowMs) => `in ${duration(ms - nowMs)}`;

/** A time to come, such as `in 5 min`. */
export const Coming = ({ ms }: { readonly ms: number }): VNode => (
  <Relative ms={ms} format={coming} />
);

const lasting: Format = (ms, nowMs) => `for ${duration(nowMs - ms)}`;

/** How long a state has lasted, such as `for 5 min`. */
export const Lasting = ({ ms }: Props): VNode | null =>
  isKnown(ms) ? <Relative ms={ms} format={lasting} /> : null;
