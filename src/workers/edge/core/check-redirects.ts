/** Which redirects the check of a route follows (EDG67). Pure. */
import type { EdgeRoute } from '../../../shared/wire/gen/edge.ts';
import { isUnder, normalPath, withoutPrefix } from './path.ts';

export type Hop = {
  /** As a visitor would request it. */
  readonly url: URL;
  /** The path and query that the task gets. */
  readonly target: string;
};

const REDIRECTS: ReadonlySet<number> = new Set([301, 302, 303, 307, 308]);

export const isRedirect = (status: number): boolean => REDIRECTS.has(status);

export const checkedHost = ({ host }: EdgeRoute): string => host.replace('*', 'www');

export function firstUrl(route: EdgeRoute): string {
  const slash = route.stripPath && route.path !== '/' ? '/' : '';
  return `${route.plainHttp ? 'http' : 'https'}://${checkedHost(route)}${route.path}${slash}`;
}

/**
 * Undefined unless the proxy would pass a visitor's request for `location` to the same route.
 *
 * @param routes all routes, since one with a longer path takes a part of this one's
 */
export function nextHop(
  route: EdgeRoute,
  routes: readonly EdgeRoute[],
  from: string,
  location: string,
): Hop | undefined {
  const url = URL.parse(location, from);
  if (url === null || !/^https?:$/.test(url.protocol) || url.host !== checkedHost(route))
    return undefined;
  const path = normalPath(url.pathname);
  if (path === undefined || !isUnder(path, route.path)) return undefined;
  const takesIt = (other: EdgeRoute): boolean =>
    other.host === route.host && other.path.length > route.path.length && isUnder(path, other.path);
  if (routes.some(takesIt)) return undefined;
  return { url, target: (route.stripPath ? withoutPrefix(path, route.path) : path) + url.search };
}
