/** Finds the services that a command, and not the files, has scaled to 0 (CHG9). */
import { jobTest } from '../../../model/services/releases.ts';
import { isStopped } from '../../../model/stopped.ts';
import { Code, unless } from '../../../rpc/errors.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { listReleases } from '../../releases.ts';
import type { DesiredStack } from '../steps.ts';

const nameIn = ({ annotations }: ServiceSpec): string => annotations.name;

const hasReplicas = ({ mode }: ServiceSpec): boolean =>
  mode?.case === 'replicated' && mode.value.replicas > 0n;

/** The names of those that the desired stack would start. Makes no call if there can be none. */
export async function readScaledToZero(
  cluster: Cluster,
  services: readonly Service[],
  desired: DesiredStack,
): Promise<readonly string[]> {
  // A migration has to run before its release can start.
  const isMigration = jobTest(desired.services);
  const wanted = new Set(
    desired.services.filter((spec) => hasReplicas(spec) && !isMigration(spec)).map(nameIn),
  );
  const names = services
    .map(({ spec }) => spec)
    .filter((spec) => wanted.has(nameIn(spec)) && !hasReplicas(spec) && !isStopped(spec))
    .map(nameIn);
  if (names.length === 0) return [];
  const stack = desired.owner.value;
  const releases = (await listReleases(cluster, stack)).filter(({ restorable }) => restorable);
  // A release that left the service alone has its count from the cluster, not from the files.
  const lastWritten = (name: string): number | undefined =>
    (releases.find(({ changed }) => changed.includes(name)) ?? releases.at(-1))?.number;
  const found: string[] = [];
  for (const [number, group] of Map.groupBy(names, lastWritten)) {
    if (number === undefined) continue;
    const read = unless(Code.NOT_FOUND, cluster.releases.GetRelease({ stack, number }));
    // A viewer may compare files with the cluster.
    const release = await unless(Code.PERMISSION_DENIED, read);
    const running = new Set(release?.specs.services.filter(hasReplicas).map(nameIn));
    found.push(...group.filter((name) => running.has(name)));
  }
  return found;
}
