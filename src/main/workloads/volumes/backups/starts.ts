/**
 * The cluster's record of the backups that it has started (BAK77). A start has a number, the random ID of the leader's
 * term, and a random ID of its own. A cluster that went back to a snapshot repeats the numbers, but not the IDs.
 */
import type { Env } from '../../../../shared/kit/env.ts';
import { BackupStarts } from '../../../../shared/wire/gen/backups.ts';
import { RecordKind } from '../../../cluster/store/record-kind.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';

export const START_TAG = 'start=';

/** A snapshot that includes the server's memory continues its term, so only these IDs reveal it. */
const RECENT_MAX = 100;
const TERMS_MAX = 500;
const ID = 'backup-starts';

export const backupStarts = new RecordKind('backup-starts', BackupStarts, () => '');

type Starter = { readonly store: Store; readonly env: Env; readonly termId: string };

/** Call it before anything is written to a target. Resolves with the tag for the snapshots. */
export function recordStart({ store, env, termId }: Starter): Promise<string> {
  const id = env.newId().slice(-10);
  return store.update((tx) => {
    const stored = backupStarts.get(tx, ID)?.value;
    const { terms, recentIds, forgottenUpTo } = stored ?? BackupStarts.create();
    const last = (terms.at(-1)?.last ?? 0) + 1;
    const all = [...terms.filter((each) => each.id !== termId), { id: termId, last }];
    const starts = {
      terms: all.slice(-TERMS_MAX),
      recentIds: [...recentIds, id].slice(-RECENT_MAX),
      forgottenUpTo: all.at(-TERMS_MAX - 1)?.last ?? forgottenUpTo,
    };
    if (stored === undefined) backupStarts.create(tx, ID, starts);
    else backupStarts.update(tx, ID, starts);
    return `${START_TAG}${last}-${termId}-${id}`;
  });
}

/** False for a snapshot without the tag, because leaders of version 0.5.0 and older record no starts. */
export function lacksStart(view: View, tags: readonly string[]): boolean {
  const tag = tags.find((each) => each.startsWith(START_TAG));
  if (tag === undefined) return false;
  const [digits, termId, id = ''] = tag.slice(START_TAG.length).split('-');
  const number = Number(digits);
  const starts = backupStarts.get(view, ID)?.value ?? BackupStarts.create();
  const { terms, recentIds, forgottenUpTo } = starts;
  if (number > (terms.at(-1)?.last ?? 0) - recentIds.length) return !recentIds.includes(id);
  return number > forgottenUpTo && !terms.some((term) => term.id === termId && number <= term.last);
}
