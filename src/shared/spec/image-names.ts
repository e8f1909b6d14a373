/** The parts of an image reference such as `nginx:1.27@sha256:...`. */
import { parseImageReference } from '../model/images/image-reference.ts';

/** `nginx` is `nginx:latest`. */
export const withTag = (image: string): string =>
  /[:@][^/]*$/.test(image) ? image : `${image}:latest`;

/** Without the digest that its tag is pinned to. A reference without a tag keeps its digest. */
export const unpinned = (image: string): string => image.replace(/(:[^/:@]+)@[^@]+$/, '$1');

/** Whether the reference names one image whatever the registry holds: a digest or an image id. */
export const isImmutable = (image: string): boolean => /@|^sha256:|^[\da-f]{64}$/.test(image);

/** One spelling for all references to the same image: `x` is `docker.io/library/x:latest`. */
export function canonicalImage(image: string): string {
  const reference = parseImageReference(withTag(image));
  if (reference === undefined) return image;
  const { domain, path, tag, digest } = reference;
  return `${domain}/${path}${tag && `:${tag}`}${digest && `@${digest}`}`;
}

/** The canonical name under which an engine has the image after a pull: a digest makes the tag irrelevant. */
export const pulledName = (image: string): string =>
  canonicalImage(image).replace(/:[^/:@]+@/, '@');

/** Image names are lowercase, and allow fewer separators than service names. */
export const imageComponent = (name: string): string =>
  name
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, (separator) => (/^(?:\.|__?|-+)$/.test(separator) ? separator : '-'))
    .replaceAll(/^[^a-z0-9]+|[^a-z0-9]+$/g, '');
