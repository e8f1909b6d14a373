/** The commit and the time from which a service's image was built, as a label of the service (CHG11). */
import { BUILD_LABEL } from '../model/images/built.ts';
import { containerOf } from '../spec/edit.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { valueDigest } from './spec-digest.ts';

export type BuildOrigin = {
  /** Empty if it is unknown. */
  readonly commit: string;
  readonly dirty: boolean;
  /** 0 without a commit. */
  readonly committedMs: number;
  readonly builtMs: number;
};

const FORMAT =
  /^commit=([\da-f]{0,64})(-dirty)?,committed=(\d{1,15}),built=(\d{1,15}),image=(\S*)$/;

/** @param image identifies the image, because a label outlives `service update --image` */
export const originText = (origin: BuildOrigin, image: string): string =>
  `commit=${origin.commit}${origin.dirty ? '-dirty' : ''},committed=${origin.committedMs},built=${origin.builtMs},image=${image}`;

export function parseOrigin(text = ''): (BuildOrigin & { readonly image: string }) | undefined {
  const [, commit, dirty, committed, built, image = ''] = FORMAT.exec(text) ?? [];
  if (commit === undefined) return undefined;
  const [committedMs, builtMs] = [Number(committed), Number(built)];
  return { commit, dirty: dirty !== undefined, committedMs, builtMs, image };
}

const imageKey = (spec: ServiceSpec): string => valueDigest(containerOf(spec).image).slice(0, 12);

/** Undefined unless the label describes the image that the spec has now. */
export function originOf(spec: ServiceSpec): ReturnType<typeof parseOrigin> {
  const origin = parseOrigin(spec.annotations.labels[BUILD_LABEL]);
  return origin !== undefined && origin.image === imageKey(spec) ? origin : undefined;
}

/** An undefined or empty text removes the label. */
export function withBuildLabel(spec: ServiceSpec, text: string | undefined): ServiceSpec {
  const { [BUILD_LABEL]: old, ...others } = spec.annotations.labels;
  if (old === text) return spec;
  const labels = text ? { ...others, [BUILD_LABEL]: text } : others;
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

/** @param isBuilt false in a dry run, whose spec does not have the image yet */
export const withOrigin = (
  spec: ServiceSpec,
  origin: BuildOrigin | undefined,
  isBuilt = true,
): ServiceSpec => withBuildLabel(spec, origin && originText(origin, isBuilt ? imageKey(spec) : ''));

/** Building the same image again is no change, whatever the commit. */
export const withStoredOrigin = (spec: ServiceSpec, stored: ServiceSpec): ServiceSpec =>
  containerOf(spec).image === containerOf(stored).image
    ? withBuildLabel(spec, stored.annotations.labels[BUILD_LABEL])
    : spec;
