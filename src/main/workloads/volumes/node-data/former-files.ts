/** The single files that removed services have written to, which stay on their nodes (CHG32). */
import { type Finding, warning } from '../../../../shared/client/consequences/facts.ts';
import { claimantOfSlot, possibleDataUses } from '../../../../shared/model/data/data.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { PlannedChange } from '../../../../shared/wire/gen/consequences.ts';
import type { FileCopy } from '../../../../shared/wire/gen/mounts.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { copyText, restoredOver } from './file-copies.ts';
import { serviceMountsRecords } from './stored.ts';

const formerRecords = (view: View) =>
  serviceMountsRecords
    .all(view)
    .filter(({ value }) => view.services.get(value.serviceId) === undefined);

/** Call when a service has written to these files again. */
export function forgetFormerCopies(tx: Transaction, keys: readonly string[]): void {
  for (const { id, value } of formerRecords(tx)) {
    const changedFiles = value.changedFiles.filter(({ key }) => !keys.includes(key));
    if (changedFiles.length === 0) serviceMountsRecords.remove(tx, id);
    else if (changedFiles.length < value.changedFiles.length)
      serviceMountsRecords.update(tx, id, { ...value, changedFiles });
  }
}

export function* formerFiles(view: View, { specs, stack }: PlannedChange): Iterable<Finding> {
  const copies = formerRecords(view)
    .flatMap(({ value }) => value.changedFiles)
    .filter((copy) => view.nodes.get(copy.nodeId) !== undefined && !restoredOver(view, copy));
  for (const spec of copies.length === 0 ? [] : specs) {
    const service = spec.annotations.name;
    if (
      view.services.byName(service) !== undefined ||
      (stack !== '' && stackOf({ spec }) !== stack)
    )
      continue;
    for (const { key, name, file, target, writes } of possibleDataUses(
      claimantOfSlot({ id: service, spec }, 1),
    )) {
      const copy = copies.find((each) => each.key === key);
      if (copy === undefined || !writes || copy.secretId === file?.secretId) continue;
      const text =
        `service ${service} may start with your ${name}, without what a removed service had written to it. ` +
        `To continue with that data, first copy ${copyText(view, copy)} into the project`;
      yield warning('replaced', service, target, text);
    }
  }
}

/** The written files of a stack's removed services. */
export const formerFilesOf = (view: View, stack: string): readonly FileCopy[] =>
  formerRecords(view)
    .flatMap(({ value }) => value.changedFiles)
    .filter(({ key }) => key.startsWith(`${stack}:`));

/** Forgets those files. Returns where they are. */
export function forgetFormerFilesOf(tx: Transaction, stack: string): string[] {
  const copies = formerFilesOf(tx, stack);
  forgetFormerCopies(
    tx,
    copies.map(({ key }) => key),
  );
  return copies.map((copy) => copyText(tx, copy));
}
