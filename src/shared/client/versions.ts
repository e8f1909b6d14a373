/**
 * Versions of secrets and configs, which cannot change: other content makes a new one, under a name of its own,
 * that the services follow.
 */
import { createHash, randomBytes } from 'node:crypto';
import type { Config, Secret } from '../wire/gen/objects.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { deepEqual } from '../kit/deep-equal.ts';
import { withoutOwner } from '../stack/labels.ts';
import { containerOf, withContainer } from '../spec/edit.ts';

/** The name that the file has for a secret or config whose own name carries its version. */
export const NAME_LABEL = 'com.skein.name';
/** Salt and digest of a secret's data, which the manager never shows. */
export const DIGEST_LABEL = 'com.skein.digest';

type Labels = Readonly<Record<string, string>>;
type Spec = { readonly annotations: { readonly name: string; readonly labels: Labels } };

/** Secrets and configs that differ in upper and lower case alone are one to the cluster. */
export const namesTaken = (objects: readonly { readonly spec: Spec }[]): ReadonlySet<string> =>
  new Set(objects.map(({ spec }) => spec.annotations.name.toLowerCase()));

export const fileName = ({ spec }: { readonly spec: Spec }): string =>
  spec.annotations.labels[NAME_LABEL] ?? spec.annotations.name;

/** The file's names of secrets and configs as the ones that hold what it wants now. */
export function withVersions(
  spec: ServiceSpec,
  secrets: ReadonlyMap<string, Secret>,
  configs: ReadonlyMap<string, Config>,
): ServiceSpec {
  const container = containerOf(spec);
  return withContainer(spec, {
    secrets: container.secrets.map((item) => {
      const found = secrets.get(item.secretName);
      if (found === undefined) return item;
      return { ...item, secretId: found.id, secretName: found.spec.annotations.name };
    }),
    configs: container.configs.map((item) => {
      const found = configs.get(item.configName);
      if (found === undefined) return item;
      return { ...item, configId: found.id, configName: found.spec.annotations.name };
    }),
  });
}

/**
 * The spec with the labels of the file; undefined where it has them. What says whose it is and tells versions apart
 * stays.
 */
export function relabelled<S extends Spec>(spec: S, wished: Labels): S | undefined {
  const { labels: before } = spec.annotations;
  const plain = (labels: Labels): Labels => {
    const { [NAME_LABEL]: _, [DIGEST_LABEL]: __, ...others } = labels;
    return withoutOwner({ annotations: { labels: others } }).annotations.labels;
  };
  if (deepEqual(plain(before), plain(wished))) return undefined;
  const own = Object.entries(before).filter(([label]) => !Object.hasOwn(plain(before), label));
  const labels = { ...plain(wished), ...Object.fromEntries(own) };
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
