/** An image that was loaded on a node again under its tag is a change, although no spec shows it (REG12). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { DesiredStack } from '../../../shared/client/deploy/steps.ts';
import { awaitedJobs } from '../../../shared/model/services/releases.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { canonicalImage, isImmutable } from '../../../shared/spec/image-names.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { namesText } from '../present/plan.ts';
import type { Terminal } from '../terminal/terminal.ts';

const imageOf = (spec: ServiceSpec): string => canonicalImage(containerOf(spec).image);

export async function withReloadedImages(
  { control, registries }: Cluster,
  desired: DesiredStack,
  terminal: Terminal,
  onUncompared?: (tag: string) => void,
): Promise<DesiredStack> {
  const byTag = desired.services.filter((spec) => !isImmutable(containerOf(spec).image));
  if (byTag.length === 0) return desired;
  const tags = new Map(byTag.map((spec) => [spec.annotations.name, imageOf(spec)]));
  const services = (await control.ListServices({})).services.filter(
    ({ spec }) => tags.get(spec.annotations.name) === imageOf(spec),
  );
  if (services.length === 0) return desired;
  const request = { serviceIds: services.map(({ id }) => id), findsReloaded: true };
  const { reloadedIds = [], uncheckedIds = [] } =
    (await unless(Code.UNIMPLEMENTED, registries.ListMixedImages(request))) ?? {};
  const specsOf = (ids: readonly string[]): readonly ServiceSpec[] =>
    services.flatMap(({ id, spec }) => (ids.includes(id) ? spec : []));
  for (const spec of specsOf(uncheckedIds)) onUncompared?.(containerOf(spec).image);
  if (uncheckedIds.length > 0) {
    const names = namesText(specsOf(uncheckedIds).map(({ annotations }) => annotations.name));
    terminal.err(
      `Warning: cannot check whether the images of ${names} were loaded again: a node does not answer\n`,
    );
  }
  const running = specsOf(reloadedIds);
  // A migration has no running task to compare, and must run before the new code.
  const awaited = new Set(desired.services.flatMap(awaitedJobs));
  const images = new Set(running.map(imageOf));
  const jobs = services.flatMap(({ spec }) =>
    awaited.has(spec.annotations.name) && images.has(imageOf(spec)) ? spec : [],
  );
  const reloaded = [...running, ...jobs].map(
    ({ annotations: { name }, task: { forceUpdate } }) => ({
      name,
      forceUpdate,
    }),
  );
  return { ...desired, reloaded };
}
