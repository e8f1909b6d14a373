/**
 * Versions of secrets and configs, which cannot change: other content makes a new one, under a name of its own,
 * that the services follow.
 */
import { createHash, randomBytes } from 'node:crypto';
import { deepEqual } from '../../kit/deep-equal.ts';
import { withoutOwner } from '../../stack/labels.ts';
import { LABELS } from '../../model/labels/table.ts';

/** The name that the file has for a secret or config whose own name carries its version. */
export const NAME_LABEL = LABELS.name.key;
/** Salt and digest of a secret's data, which the manager never shows. */
export const DIGEST_LABEL = LABELS.digest.key;
/** On a secret that holds a file of a relative bind mount: the file's path. */
export const SENT_LABEL = LABELS.sentFile.key;

type Labels = Readonly<Record<string, string>>;
type Spec = { readonly annotations: { readonly name: string; readonly labels: Labels } };

export const fileName = ({ spec }: { readonly spec: Spec }): string =>
  spec.annotations.labels[NAME_LABEL] ?? spec.annotations.name;

/** Names have at most 64 characters, and a suffix takes 9. */
const STEM_LENGTH_MAX = 55;

/**
 * The name of a new version. Its suffix depends on the versions that exist, so a plan shows the name that a
 * later deploy creates. It does not depend on the data, which it could give away.
 *
 * @param taken names in lower case
 */
export function versionName(
  name: string,
  versions: readonly { readonly id: string }[],
  taken: { readonly has: (name: string) => boolean },
): string {
  const ids = versions.map(({ id }) => id).toSorted();
  let candidate = name;
  while (taken.has(candidate.toLowerCase())) {
    const suffix = sha256(candidate, Buffer.from(ids.join())).slice(0, 8);
    candidate = `${name.slice(0, STEM_LENGTH_MAX)}-${suffix}`;
  }
  return candidate;
}

/** The label alone does not count, because a deployer may give its own secrets any value there. */
export function isVersionOf(object: { readonly spec: Spec }, name: string): boolean {
  const [own, wanted] = [object.spec.annotations.name.toLowerCase(), name.toLowerCase()];
  if (fileName(object).toLowerCase() !== wanted) return false;
  return own === wanted || own.replace(/-[\da-f]{8}$/, '') === wanted.slice(0, STEM_LENGTH_MAX);
}

/**
 * The spec with the labels of the file; undefined where it has them. What says whose it is and tells versions apart
 * stays.
 */
export function relabelled<S extends Spec>(spec: S, wanted: Labels): S | undefined {
  const { labels: before } = spec.annotations;
  const plain = (labels: Labels): Labels => {
    const { [NAME_LABEL]: _, [DIGEST_LABEL]: __, ...others } = labels;
    return withoutOwner({ annotations: { labels: others } }).annotations.labels;
  };
  if (deepEqual(plain(before), plain(wanted))) return undefined;
  const own = Object.entries(before).filter(([label]) => !Object.hasOwn(plain(before), label));
  const labels = { ...plain(wanted), ...Object.fromEntries(own) };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

const sha256 = (salt: string, data: Uint8Array): string =>
  createHash('sha256').update(salt).update(data).digest('hex');

export function digestOf(data: Uint8Array): string {
  const salt = randomBytes(16).toString('hex');
  return `${salt}:${sha256(salt, data)}`;
}

export function holds(labels: Labels, data: Uint8Array): boolean {
  const [salt = '', digest] = (labels[DIGEST_LABEL] ?? '').split(':');
  return digest === sha256(salt, data);
}
