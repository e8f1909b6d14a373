/** Which requests go to the machine's engine, and which of them a read-only socket allows. */
import { pathPattern } from '../router.ts';

const ENGINE_PATH =
  /^\/(?:(?:containers|distribution|exec|images|system|build)\/.|(?:volumes|plugins)(?:\/.|$)|(?:auth|build|commit|session|grpc)$|networks\/(?:prune|.+\/(?:dis)?connect)$)/;

export const isEnginePath = (path: string): boolean => ENGINE_PATH.test(path);

/**
 * Descriptions and logs. Left out on purpose: `archive`, `export` and `images/get` return files, mounted secrets
 * among them; `attach/ws` writes to a container's input; `top` runs `ps` on the host with the caller's arguments;
 * `distribution`, `images/search` and `plugins/privileges` make the engine call a host that the caller names.
 */
const READABLE = [
  '/containers/json',
  '/containers/{id}/json',
  '/containers/{id}/logs',
  '/containers/{id}/stats',
  '/images/json',
  '/images/{name...}/json',
  '/images/{name...}/history',
  '/volumes',
  '/volumes/{name}',
  '/plugins',
  '/plugins/{name...}/json',
  '/system/df',
].map(pathPattern);

export const isReadable = (method: string, path: string): boolean =>
  method === 'GET' && READABLE.some((pattern) => pattern.test(path));

const NOT_FOUND: readonly (readonly [RegExp, (name: string) => string])[] = [
  [pathPattern('/containers/{name...}/json'), (name) => `No such container: ${name}`],
  [pathPattern('/images/{name...}/json'), (name) => `No such image: ${name}`],
  [pathPattern('/volumes/{name...}'), (name) => `get ${name}: no such volume`],
  [pathPattern('/plugins/{name...}/json'), (name) => `plugin "${name}" not found`],
  [pathPattern('/networks/{name...}'), (name) => `network ${name} not found`],
];

/**
 * What an inspect request finds on a machine without an engine: nothing. `docker inspect NAME` tries these kinds
 * before services, and continues only after a 404.
 */
export function notFoundText(method: string, path: string): string | undefined {
  if (method !== 'GET') return undefined;
  for (const [pattern, text] of NOT_FOUND) {
    const name = pattern.exec(path)?.groups?.['name'];
    if (name !== undefined) return text(name);
  }
  return undefined;
}
