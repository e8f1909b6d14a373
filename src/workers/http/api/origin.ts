/** The checks of `Host` and `Origin`, which keep web pages of other sites away from the listener. */
import type { X509Certificate } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { ApiError } from '../docker/errors.ts';

const HOST = /^(?:\[([\da-f:.]+)\]|([\w.-]+))(?::\d{1,5})?$/i;

/** An address cannot be rebound by DNS, and a browser accepts a name over TLS only if the certificate has it. */
function isOwnName(
  name: string,
  incoming: IncomingMessage,
  certificate?: X509Certificate,
): boolean {
  if (name.toLowerCase() === 'localhost' || isIP(name) !== 0) return true;
  const serverName: unknown = Reflect.get(incoming.socket, 'servername');
  return [name, serverName].some(
    (each) => typeof each === 'string' && certificate?.checkHost(each) !== undefined,
  );
}

/**
 * The URL that the client asked for.
 *
 * @param certificate the listener's, if it uses TLS
 * @throws ApiError 400 or 403
 */
export function checkedUrl(incoming: IncomingMessage, certificate?: X509Certificate): URL {
  const { host = '', origin } = incoming.headers;
  const { url: target = '' } = incoming;
  const [, address, name = address] = HOST.exec(host) ?? [];
  const url = URL.parse(`${certificate === undefined ? 'http' : 'https'}://${host}${target}`);
  if (name === undefined || !target.startsWith('/') || url === null) {
    throw new ApiError(400, 'cannot read the request: invalid Host header or path');
  }
  if (!isOwnName(name, incoming, certificate)) {
    throw new ApiError(
      403,
      `cannot serve host ${name}: use localhost, an IP address, or a name in the listener's certificate`,
    );
  }
  if (origin !== undefined && origin !== url.origin) {
    throw new ApiError(403, 'cannot serve a request from a page of another origin');
  }
  return url;
}
