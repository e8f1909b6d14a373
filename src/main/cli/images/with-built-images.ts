/** The entry to building, which is loaded only for files that have something to build. */
import type { Cluster, WithUploads } from '../../../shared/client/cluster.ts';
import type { Build } from '../../../shared/stack/build.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import type { StackImageOptions } from './stack-images.ts';

type Specs = readonly ServiceSpec[];

/** @param resolve receives the services that are not built */
export async function withBuiltImages(
  cluster: Cluster & WithUploads,
  { services, builds = [] }: { readonly services: Specs; readonly builds?: readonly Build[] },
  options: StackImageOptions,
  resolve: (others: Specs) => Promise<Specs> | Specs = (others) => others,
): Promise<Specs> {
  if (builds.length === 0) return resolve(services);
  const { builtSpecs } = await import('./stack-images.ts');
  const { neededBuilds } = await import('./needed-builds.ts');
  const needed = await neededBuilds(cluster, { services, builds }, options);
  const specs = await builtSpecs(cluster, { services, builds: needed }, options);
  const others = await resolve(services.filter(({ annotations }) => !specs.has(annotations.name)));
  for (const spec of others) specs.set(spec.annotations.name, spec);
  return services.map((spec) => specs.get(spec.annotations.name) ?? spec);
}
