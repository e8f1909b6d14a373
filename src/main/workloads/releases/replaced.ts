/**
 * The specs that a token has replaced or removed under its stack's lock, and may therefore restore (RLS125). The leader
 * notes them in the transaction of each write, so nothing in them comes from a client.
 */
import { withNetworkTargets } from '../../../shared/client/references.ts';
import { valueDigest } from '../../../shared/client/spec-digest.ts';
import type { Env } from '../../../shared/kit/env.ts';
import { RELEASES } from '../../../shared/model/services/releases.ts';
import { isRun } from '../../../shared/model/services/runs.ts';
import { startedSpec } from '../../../shared/model/stopped.ts';
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import { TOKEN_SECRET_PREFIX } from '../../../shared/model/tokens.ts';
import { withTask } from '../../../shared/spec/edit.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { StoredReplacedSpec, UndoRight } from '../../../shared/wire/gen/releases.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { tokenOfAuthor } from '../../cluster/rpc/author.ts';
import type { Controller, Leading, Reconciliation } from '../../cluster/store/controller.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { LOCK, REPLACED, stackKey } from './stored.ts';

const KEY = 'replaced specs';

const keyOf = (stack: string, name: string): string => `${stackKey(stack)}/${name}`;

const rightOf = (view: View, stack: string): UndoRight | undefined =>
  LOCK.get(view, stackKey(stack))?.undoRight;

/** A later token of the same name has another ID. */
export function tokenIdOf(view: View, author: string | undefined): string | undefined {
  const name = tokenOfAuthor(author ?? '');
  return name === undefined ? undefined : view.secrets.byName(TOKEN_SECRET_PREFIX + name)?.id;
}

/** Empty for a service that does not exist. Scaling, stops and restarts leave it the same. */
function digestOf(service: Service | undefined): string {
  if (service === undefined) return '';
  const spec = withTask({ ...startedSpec(service.spec), mode: undefined }, { forceUpdate: 0 });
  return valueDigest(ServiceSpec.decode(ServiceSpec.encode(spec)));
}

/** The digests also reveal a change that was not noted, such as one while a Docker Engine led. */
function validRecord(view: View, stack: string, name: string, service: Service | undefined) {
  const record = REPLACED.get(view, keyOf(stack, name));
  if (record === undefined || record.rightId !== rightOf(view, stack)?.id) return undefined;
  return record.digests.includes(digestOf(service)) ? record : undefined;
}

/** What this token may restore of a service now. */
export const replacedBy = (
  view: View,
  { id, stack }: { readonly id: string; readonly stack: string },
  name: string,
): StoredReplacedSpec | undefined =>
  rightOf(view, stack)?.tokenId === id
    ? validRecord(view, stack, name, view.services.byName(name))
    : undefined;

/** Call after a command has created, updated or removed a service. */
export function noteWrite(
  tx: Transaction,
  env: Pick<Env, 'nowMs' | 'newId'>,
  author: string | undefined,
  { before, after }: { readonly before?: Service; readonly after?: Service },
): void {
  const service = before ?? after;
  if (service === undefined || isRun(service.spec.annotations)) return;
  const [stack, { name }] = [stackOf(service) ?? '', service.spec.annotations];
  const lock = LOCK.get(tx, stackKey(stack));
  if (lock?.undoRight === undefined) return;
  const digests = [digestOf(before), digestOf(after)];
  if (digests[0] === digests[1]) return;
  if (tokenIdOf(tx, author) !== lock.undoRight.tokenId) {
    LOCK.put(tx, env.newId, { ...lock, undoRight: undefined }, stackKey(stack));
    return;
  }
  const record = validRecord(tx, stack, name, before) ?? {
    stack,
    name,
    rightId: lock.undoRight.id,
    time: timestampOf(env.nowMs()),
    // A network that is pruned and created again has another ID.
    spec:
      before &&
      withNetworkTargets(before.spec, (id) => tx.networks.get(id)?.spec.annotations.name ?? id),
  };
  const isTooLarge =
    record.spec && ServiceSpec.encode(record.spec).length > RELEASES.replacedBytesMax;
  const spec = isTooLarge ? undefined : record.spec;
  REPLACED.put(tx, env.newId, { ...record, spec, digests }, keyOf(stack, name));
}

/** Removes the records whose right has ended, and those of a lock that is never given up. */
export function replacedSpecs({ store, env }: Leading): Controller {
  const endMs = (view: View, { stack, rightId, time }: StoredReplacedSpec): number =>
    rightId === rightOf(view, stack)?.id && millisOf(time) < env.nowMs() + RELEASES.replacedMs
      ? millisOf(time) + RELEASES.replacedMs
      : 0;
  return {
    name: KEY,
    ignoresTasks: true,
    onChanges(changes, enqueue) {
      if (changes.some(({ kind, object }) => kind === 'secret' && object.internal)) enqueue(KEY);
    },
    *reconcile(): Reconciliation {
      for (const { stack, name } of store.head((view) => REPLACED.all(view))) {
        const key = keyOf(stack, name);
        const hasEnded = (view: View): boolean => {
          const record = REPLACED.get(view, key);
          return record !== undefined && endMs(view, record) <= env.nowMs();
        };
        if (!store.head(hasEnded)) continue;
        yield (tx) => {
          if (hasEnded(tx)) REPLACED.remove(tx, key);
        };
      }
      const ends = store.head((view) => REPLACED.all(view).map((each) => endMs(view, each)));
      return ends.length === 0 ? undefined : Math.min(...ends);
    },
  };
}
