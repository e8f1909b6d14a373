/** Registry hosts and credentials, and the setting for the removal of unused images. */
import type { ClusterSpec } from '../../wire/gen/specs.ts';
import { parseImageReference } from './image-reference.ts';
import { LABELS } from '../labels/table.ts';

export const DOCKER_HUB = 'docker.io';
/** The name of Docker Hub in Docker's configuration, credential helpers and API. */
const HUB_SERVER = 'https://index.docker.io/v1/';
/** As the user name, it marks the password as an OAuth refresh token. */
export const TOKEN_USER = '<token>';

export type Credentials = { readonly username: string; readonly password: string };

/** The host as image names have it, also from a URL; undefined if no image name can have it. */
export function registryHostOf(text: string): string | undefined {
  const host = text.toLowerCase().replace(/^https?:\/\/|\/(?:v[12]\/?)?$/g, '');
  const isHost = !host.includes('/') && (/[.:]/.test(host) || host === 'localhost');
  return isHost ? parseImageReference(`${host}/image`)?.domain : undefined;
}

/** Undefined for an image ID. */
export const registryOfImage = (image: string): string | undefined =>
  image.startsWith('sha256:') ? undefined : parseImageReference(image)?.domain.toLowerCase();

export const serverAddressOf = (host: string): string => (host === DOCKER_HUB ? HUB_SERVER : host);

/** As in a service's pull options, and in the `X-Registry-Auth` header of Docker's API. */
export function encodeAuth(host: string, { username, password }: Credentials): string {
  const fields = username === TOKEN_USER ? { identitytoken: password } : { username, password };
  const json = JSON.stringify({ ...fields, serveraddress: serverAddressOf(host) });
  // Engines want the padding that Node's base64url leaves out.
  return Buffer.from(json).toString('base64').replaceAll('+', '-').replaceAll('/', '_');
}

/** On the cluster: seconds after which nodes remove an unused image, or `never`. */
export const IMAGE_UNUSED_LABEL = LABELS.imageUnused.key;

const DAY_MS = 86_400_000;

export const isValidImageRetention = (ms: number): boolean =>
  ms >= 3_600_000 && ms <= 3650 * DAY_MS;

/** Undefined if no image is to be removed, which also holds for a label that cannot be read. */
export function imageUnusedMs({ annotations }: ClusterSpec): number | undefined {
  const label = annotations.labels[IMAGE_UNUSED_LABEL];
  const ms = label === undefined ? 7 * DAY_MS : Math.round(Number(label) * 1000);
  return isValidImageRetention(ms) ? ms : undefined;
}
