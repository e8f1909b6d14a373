/**
 * Fails a deploy whose `volumes_from` misses data (MNG243). It shares only the mounts of the file, and what an image
 * declares and writes to is known only once a task has run.
 */
import { volumeSourcesOf } from '../../../model/data/data-groups.ts';
import { specDataUses } from '../../../model/data/data.ts';
import { namedVolumeText } from '../../../model/data/node-data.ts';
import type { Reports } from '../../../model/services/databases.ts';
import { cleanPath, mountsOf } from '../../../model/tasks/docker-socket.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { readReports } from '../../data-notes.ts';
import { ClientError } from '../../errors.ts';
import type { DesiredStack } from '../steps.ts';

function* missedBy(spec: ServiceSpec, lender: ServiceSpec, reports: Reports): Iterable<string> {
  const [name, source] = [spec.annotations.name, lender.annotations.name];
  const mounted = new Set(mountsOf(spec.task).map(({ target }) => cleanPath(target)));
  for (const { kind, mount, target } of specDataUses(lender, reports(lender))) {
    if (kind !== 'anonymous' || mount !== undefined || mounted.has(target)) continue;
    yield `cannot share ${target} of service ${source} with service ${name} (volumes_from): only the image declares that volume, so ${name} runs without its data`;
    yield `In ${source}, ${namedVolumeText(source, target)}; the next plan says how to keep the data. If ${name} does not need it, add the path to its "tmpfs"`;
  }
}

/** @throws ClientError `failed` */
export async function requireSharedVolumes(cluster: Cluster, desired: DesiredStack): Promise<void> {
  const borrowers = desired.services.filter((spec) => volumeSourcesOf(spec).length > 0);
  if (borrowers.length === 0) return;
  // Only stored specs have the borrowed mounts.
  const [{ services }, reports] = await Promise.all([
    cluster.control.ListServices({}),
    readReports(cluster),
  ]);
  const stored = new Map(services.map(({ spec }) => [spec.annotations.name, spec]));
  const lines = borrowers
    .flatMap(({ annotations }) => stored.get(annotations.name) ?? [])
    .flatMap((spec) =>
      volumeSourcesOf(spec)
        .flatMap(({ service }) => stored.get(service) ?? [])
        .flatMap((lender) => [...missedBy(spec, lender, reports)]),
    );
  if (lines.length > 0) throw new ClientError('failed', lines);
}
