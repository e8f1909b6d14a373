/** The entry to building, which is loaded only for files that have something to build. */
import type { Cluster, WithUploads } from '../../../shared/client/cluster.ts';
import type { Build } from '../../../shared/stack/build.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import type { StackImageOptions } from './stack-images.ts';

type Specs = readonly ServiceSpec[];

type Options = StackImageOptions & {
  /** Receives all services with the images of a dry run, and may throw to prevent the builds. */
  readonly beforeBuild?: ((specs: Specs) => Promise<void>) | undefined;
};

/** @param resolve receives the services that are not built */
export async function withBuiltImages(
  cluster: Cluster & WithUploads,
  { services, builds = [] }: { readonly services: Specs; readonly builds?: readonly Build[] },
  { beforeBuild, ...options }: Options,
  resolve: (others: Specs) => Promise<Specs> | Specs = (others) => others,
): Promise<Specs> {
  if (builds.length === 0) return resolve(services);
  const { builtSpecs } = await import('./stack-images.ts');
  const { neededBuilds } = await import('./needed-builds.ts');
  const needed = await neededBuilds(cluster, { services, builds }, options);
  let others: Specs | undefined;
  const specsWith = async (building: StackImageOptions): Promise<Specs> => {
    const specs = await builtSpecs(cluster, { services, builds: needed }, building);
    others ??= await resolve(services.filter(({ annotations }) => !specs.has(annotations.name)));
    for (const spec of others) specs.set(spec.annotations.name, spec);
    return services.map((spec) => specs.get(spec.annotations.name) ?? spec);
  };
  if (beforeBuild !== undefined && needed.length > 0) {
    const terminal = { ...options.terminal, live: false, err: () => undefined };
    await beforeBuild(await specsWith({ ...options, terminal, isDryRun: true }));
  }
  return specsWith(options);
}
