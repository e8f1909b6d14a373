/** The nodes' copies of sent files that tasks have changed (BIND12 to BIND14). */
import {
  IGNORED_LABEL,
  type KeptVersion,
  keptVersionsOf,
} from '../../../../shared/model/data/mount-labels.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { FileCopy } from '../../../../shared/wire/gen/mounts.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { View } from '../../../cluster/store/view.ts';
import { fileVolumeName } from '../../../../shared/model/data/file-volumes.ts';
import type { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import { volumeRecords } from '../stored.ts';
import { serviceMountsRecords } from './stored.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import {
  canStayWithFiles,
  concurrencyOf,
  sharesFile,
} from '../../../../shared/model/data/data-sharing.ts';
import { BIND_LABEL } from '../../../../shared/model/data/node-data.ts';

/** The file's volume, if a restore has replaced this copy since it was recorded (BIND44). */
export function restoredOver(view: View, { key, since }: FileCopy): VolumeRecord | undefined {
  const at = key.indexOf(':');
  const [record] = volumeRecords.find(view, fileVolumeName(key.slice(0, at), key.slice(at + 1)));
  return millisOf(record?.value.rewinds.at(-1)?.at) > millisOf(since) ? record?.value : undefined;
}

/** On nodes that still exist, the oldest first. */
export const changedCopiesOf = (view: View, { secretId }: KeptVersion): readonly FileCopy[] =>
  serviceMountsRecords
    .all(view)
    .flatMap(({ value }) => value.changedFiles)
    .filter((copy) => copy.secretId === secretId && view.nodes.get(copy.nodeId) !== undefined)
    .filter((copy) => restoredOver(view, copy) === undefined)
    .toSorted((a, b) => millisOf(a.since) - millisOf(b.since));

export const copyText = (view: View, { nodeId, path }: FileCopy): string =>
  `${printable(path)} on node ${view.nodes.get(nodeId)?.description?.hostname ?? nodeId}`;

/** The copies on nodes that the service's constraints allow. */
export function reachableCopiesOf(
  view: View,
  { task }: ServiceSpec,
  file: KeptVersion,
): readonly FileCopy[] {
  const matches = constraintTest(task.placement?.constraints ?? []);
  return changedCopiesOf(view, file).filter(({ nodeId }) => {
    const node = view.nodes.get(nodeId);
    return node !== undefined && matches(node);
  });
}

/** Whether the service's tasks stay with a changed copy of this file. In a spec of version 0.8, a single replica stays with an ignored one. */
export function staysWith(view: View, spec: ServiceSpec, file: KeptVersion): boolean {
  if (sharesFile(spec, file)) return true;
  const labels = view.secrets.get(file.secretId)?.spec.annotations.labels;
  return labels?.[IGNORED_LABEL] === 'true' && canStayWithFiles(spec) && concurrencyOf(spec) <= 1;
}

export type FileTie = { readonly file: KeptVersion; readonly copy: FileCopy };

export const changedFilesOf = (view: View, spec: ServiceSpec): readonly FileTie[] =>
  keptVersionsOf(spec.task).flatMap((file) =>
    reachableCopiesOf(view, spec, file).map((copy) => ({ file, copy })),
  );

/** The changed files that keep a service on a node. */
export const fileTiesOf = (view: View, spec: ServiceSpec): readonly FileTie[] =>
  changedFilesOf(view, spec).filter(({ file }) => staysWith(view, spec, file));

export const waysToUntie = (view: View, { copy }: FileTie): string =>
  `To use another node, copy ${copyText(view, copy)} into the project under a new name, mount that, and deploy. ` +
  `To start with the file as it was sent, set the service label ${BIND_LABEL}=unpinned`;
