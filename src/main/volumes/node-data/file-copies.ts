/** The nodes' copies of sent files that tasks have changed (BIND12 to BIND14). */
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { type KeptVersion, keptVersionsOf } from '../../../shared/model/mount-labels.ts';
import { printable } from '../../../shared/restic/output.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { PlannedChange } from '../../../shared/wire/gen/consequences.ts';
import type { FileCopy } from '../../../shared/wire/gen/mounts.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { View } from '../../store/view.ts';
import { serviceMountsRecords } from './stored.ts';
import { constraintTest } from '../../../shared/model/constraints.ts';
import { canStayWithFiles } from '../../../shared/model/data-sharing.ts';
import { BIND_LABEL } from '../../../shared/model/node-data.ts';

/** On nodes that still exist, the oldest first. */
export const changedCopiesOf = (view: View, { secretId }: KeptVersion): readonly FileCopy[] =>
  serviceMountsRecords
    .all(view)
    .flatMap(({ value }) => value.changedFiles)
    .filter((copy) => copy.secretId === secretId && view.nodes.get(copy.nodeId) !== undefined)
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

/** Whether the service's tasks stay with a changed copy of this file. */
export const staysWith = (spec: ServiceSpec, { isState }: KeptVersion): boolean =>
  isState && canStayWithFiles(spec);

export type FileTie = { readonly file: KeptVersion; readonly copy: FileCopy };

export const changedFilesOf = (view: View, spec: ServiceSpec): readonly FileTie[] =>
  keptVersionsOf(spec.task).flatMap((file) =>
    reachableCopiesOf(view, spec, file).map((copy) => ({ file, copy })),
  );

/** The changed state files that keep a service on a node. */
export const fileTiesOf = (view: View, spec: ServiceSpec): readonly FileTie[] =>
  changedFilesOf(view, spec).filter(({ file }) => staysWith(spec, file));

export const waysToUntie = (view: View, { copy }: FileTie): string =>
  `To use another node, copy ${copyText(view, copy)} into the project and deploy. ` +
  `To start with the file as it was sent, set the service label ${BIND_LABEL}=unpinned`;

/** Warns of a change after which a service no longer has what was written to a sent file. */
export function replacedFiles(view: View, { specs, actions, stack }: PlannedChange): Finding[] {
  const changes = [
    ...specs.map((after) => ({ stored: view.services.byName(after.annotations.name), after })),
    ...actions.flatMap(({ service, verb }) => {
      const stored = view.services.get(service) ?? view.services.byName(service);
      const after: ServiceSpec | undefined = verb === 'rollback' ? stored?.previousSpec : undefined;
      return verb === 'remove' || after !== undefined ? { stored, after } : [];
    }),
  ];
  return changes.flatMap(({ stored, after }) => {
    if (stored === undefined || (stack !== '' && stackOf(stored) !== stack)) return [];
    const { name } = stored.spec.annotations;
    const remaining = new Set(after && keptVersionsOf(after.task).map(({ secretId }) => secretId));
    return keptVersionsOf(stored.spec.task).flatMap((file) => {
      const isKept =
        after !== undefined &&
        remaining.has(file.secretId) &&
        reachableCopiesOf(view, after, file).length > 0;
      const [copy] = file.writes && !isKept ? reachableCopiesOf(view, stored.spec, file) : [];
      if (copy === undefined) return [];
      const text =
        `service ${name} has changed ${printable(file.name)}, and will no longer get those changes. ` +
        `The changed file stays at ${copyText(view, copy)}`;
      return { ...warning('replaced', name, file.target, text), dangerous: file.isState };
    });
  });
}
