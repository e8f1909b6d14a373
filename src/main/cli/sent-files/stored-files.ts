/** The versions of single files that a stack's services have. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { listServiceData } from '../../../shared/client/data-notes.ts';
import { SENT_LABEL } from '../../../shared/client/deploy/versions.ts';
import { keptFileAt } from '../../../shared/model/data/mount-labels.ts';
import { archivesOf, isPart } from '../../../shared/model/data/sent-archives.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import type { Secret } from '../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';

export type StoredFile = {
  /** As in the Compose file. */
  readonly name: string;
  readonly service: string;
  readonly target: string;
  readonly secret: Secret;
  /** The secrets of a file that was sent as an archive. */
  readonly parts: readonly Secret[];
  readonly mode: number;
  readonly isState: boolean;
  /** Whether a node has reported that a container changed it. */
  readonly isWritten: boolean;
};

export async function storedFiles(
  cluster: Cluster,
  specs: readonly ServiceSpec[],
): Promise<readonly StoredFile[]> {
  if (specs.every((spec) => containerOf(spec).secrets.length === 0)) return [];
  const [{ secrets }, data] = await Promise.all([
    cluster.control.ListSecrets({}),
    listServiceData(cluster),
  ]);
  const byId = new Map(secrets.map((secret) => [secret.id, secret]));
  return specs.flatMap((spec) => {
    const service = spec.annotations.name;
    const container = containerOf(spec);
    const archives = archivesOf(container);
    const { changedFiles = [], stateFiles = [] } =
      data.find((each) => each.service === service) ?? {};
    return container.secrets.flatMap((reference) => {
      const secret = isPart(reference) ? undefined : byId.get(reference.secretId);
      const name = secret?.spec.annotations.labels[SENT_LABEL];
      if (secret === undefined || name === undefined || reference.target === undefined) return [];
      const { name: target, mode } = reference.target.value;
      const parts = (archives.get(target) ?? []).flatMap(
        ({ secretId }) => byId.get(secretId) ?? [],
      );
      const isState = keptFileAt(container.labels, target)?.isState === true;
      const isWritten =
        changedFiles.includes(secret.id) || stateFiles.some(({ path }) => path === name);
      return { name, service, target, secret, parts, mode, isState, isWritten };
    });
  });
}
