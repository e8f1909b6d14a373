/** Which platforms an image needs in a cluster. */
import { constraintTest } from '../../../shared/model/placement/constraints.ts';
import { architectureName } from '../../../shared/model/nodes/node-fit.ts';
import { hasDockerRuntime } from '../../../shared/client/runnable.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';

export type ImagePlatform = {
  readonly os: string;
  readonly architecture: string;
  readonly variant?: string;
};

/** Reads `OS/ARCHITECTURE[/VARIANT]`. */
export function parsePlatform(text: string): ImagePlatform {
  const [os = '', architecture = '', variant = ''] = text.split('/');
  return { os, architecture, variant };
}

export const platformText = ({ os, architecture, variant = '' }: ImagePlatform): string =>
  [os, architectureName(architecture), variant].filter(Boolean).join('/');

/** Nodes report no variant, except in the name of a 32-bit ARM processor. */
export const isSamePlatform = (a: ImagePlatform, b: ImagePlatform): boolean =>
  a.os === b.os && architectureName(a.architecture) === architectureName(b.architecture);

function platformOf({ description }: Node): readonly string[] {
  const { os = '', architecture = '' } = description?.platform ?? {};
  if (os === '' || architecture === '') return [];
  return [platformText({ os, architecture: architecture.replace(/^arm(v\d)l$/, 'arm/$1') })];
}

/** Of the nodes that could run a service. If none can at the moment, of those that might later. */
export function nodePlatforms(
  nodes: readonly Node[],
  constraints: readonly string[] = [],
): readonly ImagePlatform[] {
  const all = nodes.filter(hasDockerRuntime);
  const matching = all.filter(constraintTest(constraints));
  const active = matching.filter(({ spec }) => spec.availability !== NodeSpecAvailability.DRAIN);
  const chosen = [active, matching].find((list) => list.length > 0) ?? all;
  return [...new Set(chosen.flatMap(platformOf))].toSorted().map(parsePlatform);
}

export const platformsText = (platforms: readonly ImagePlatform[]): string =>
  platforms.map(platformText).join(', ');

/** Those of `platforms` that are among `others`. */
export const commonPlatforms = (
  platforms: readonly ImagePlatform[],
  others: readonly ImagePlatform[],
): readonly ImagePlatform[] =>
  platforms.filter((platform) => others.some((other) => isSamePlatform(platform, other)));
