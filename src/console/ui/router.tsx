/** The address bar is the only store of what a screen shows, so every view can be shared. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { screenRefusal } from '../api/session.ts';
import { addressOf, type Parameters, routeOf } from '../lib/address.ts';

const listeners = new Set<() => void>();
const current = (): string => location.pathname + location.search;

export function navigate(address: string, { replace = false } = {}): void {
  if (address === current()) return;
  const path = location.pathname;
  if (replace) history.replaceState(null, '', address);
  else history.pushState(null, '', address);
  if (location.pathname !== path) scrollTo(0, 0);
  for (const listener of listeners) listener();
}

/** The current address with some parameters changed. An empty value removes a parameter. */
export const withParameters = (changes: Parameters): string =>
  addressOf(location.pathname, {
    ...Object.fromEntries(new URLSearchParams(location.search)),
    ...changes,
  });

export const setParameters = (changes: Parameters, options = { replace: true }): void =>
  navigate(withParameters(changes), options);

export function useAddress(): URL {
  const [, setAddress] = useState(current);
  useEffect(() => {
    const listener = (): void => setAddress(current());
    listeners.add(listener);
    addEventListener('popstate', listener);
    return () => {
      listeners.delete(listener);
      removeEventListener('popstate', listener);
    };
  }, []);
  return new URL(location.href);
}

type LinkProps = {
  readonly to: string;
  readonly children: ComponentChildren;
  readonly class?: string;
  readonly label?: string;
  readonly title?: string;
  readonly current?: boolean;
  /** Its text is a name, which stays without the link. */
  readonly isName?: boolean;
};

/** A link to a screen that the session may not open is left out. */
export function Link(props: LinkProps): VNode | null {
  if (screenRefusal(routeOf(new URL(props.to, location.href).pathname)) !== undefined)
    return props.isName === true ? <span class={props.class}>{props.children}</span> : null;
  const onClick = (event: MouseEvent): void => {
    if (event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    navigate(props.to);
  };
  return (
    <a
      href={props.to}
      class={props.class}
      title={props.title}
      aria-label={props.label}
      aria-current={props.current === true ? 'page' : undefined}
      onClick={onClick}
    >
      {props.children}
    </a>
  );
}

export function useTitle(title: string): void {
  useEffect(() => {
    document.title = `${title} · Skein`;
  }, [title]);
}
