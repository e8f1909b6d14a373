/** A rollback leaves the single files alone that have become production's (REM30). */
import { IGNORED_LABEL, keptVersionsOf } from '../../../model/data/mount-labels.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { listServiceData } from '../../data-notes.ts';
import { SENT_LABEL } from '../versions.ts';

/** The released specs, with today's version of each file that Git ignores and a container has written to. */
export async function withProductionFiles(
  cluster: Cluster,
  released: readonly ServiceSpec[],
  stored: readonly ServiceSpec[],
): Promise<readonly ServiceSpec[]> {
  const mounted = new Set(
    stored.flatMap(({ task }) => keptVersionsOf(task)).map(({ secretId }) => secretId),
  );
  if (mounted.size === 0) return released;
  const [{ secrets }, data] = await Promise.all([
    cluster.control.ListSecrets({}),
    listServiceData(cluster),
  ]);
  const written = mounted.intersection(new Set(data.flatMap(({ changedFiles }) => changedFiles)));
  const current = new Map(
    secrets
      .filter(
        ({ id, spec }) => written.has(id) && spec.annotations.labels[IGNORED_LABEL] === 'true',
      )
      .map(({ id, spec: { annotations } }) => [
        annotations.labels[SENT_LABEL],
        { secretId: id, secretName: annotations.name },
      ]),
  );
  return released.map((spec) => {
    const kept = new Map(
      keptVersionsOf(spec.task).map(({ target, name }) => [target, current.get(name)]),
    );
    const references = containerOf(spec).secrets.map((each) => ({
      ...each,
      ...kept.get(each.target?.value.name ?? ''),
    }));
    return withContainer(spec, { secrets: references });
  });
}
