/** The parts of an image reference such as `nginx:1.27@sha256:...`. */

/** `nginx` is `nginx:latest`. */
export const withTag = (image: string): string =>
  /[:@][^/]*$/.test(image) ? image : `${image}:latest`;

/** Without the digest that its tag is pinned to. A reference without a tag keeps its digest. */
export const unpinned = (image: string): string => image.replace(/(:[^/:@]+)@[^@]+$/, '$1');

/** Whether the reference names one image whatever the registry holds: a digest or an image id. */
export const isImmutable = (image: string): boolean => /@|^sha256:|^[\da-f]{64}$/.test(image);
