/** Replays the store to a new leader's controllers, as if every object had just been created. */
import { millisOf } from '../../../shared/model/time.ts';
import type { Change, ObjectChange, Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';

/** Objects or task places per step. */
const PIECE = 256;

/**
 * Replays one piece per step: objects first, then tasks in memory order. Yields the piece's newest
 * leader timestamp.
 */
export function* replayStored(
  store: Store,
  onChanges: (changes: readonly Change[]) => void,
): Generator<number, void> {
  const objects = store.view(storedObjects);
  for (let at = 0; at < objects.length; at += PIECE) {
    const piece = objects.slice(at, at + PIECE);
    onChanges(piece);
    yield Math.max(...piece.map(({ object }) => millisOf(object.meta.updatedAt)));
  }
  for (let at = 0; at < store.view((view) => view.tasks.placesEnd); at += PIECE) {
    yield store.view((view) => replayTasks(view, at, onChanges));
  }
}

function replayTasks(
  view: View,
  from: number,
  onChanges: (changes: readonly Change[]) => void,
): number {
  const changes: Change[] = [];
  let newestMs = 0;
  for (const object of view.tasks.byPlace(from, from + PIECE)) {
    changes.push({ kind: 'task', action: 'create', object });
    newestMs = Math.max(newestMs, object.createdAtMs, object.appliedAtMs);
  }
  onChanges(changes);
  return newestMs;
}

/** All stored objects except tasks. */
function storedObjects(view: View): readonly ObjectChange[] {
  const action = 'create';
  const changes: ObjectChange[] = [];
  for (const object of view.clusters.all()) changes.push({ kind: 'cluster', action, object });
  for (const object of view.nodes.all()) changes.push({ kind: 'node', action, object });
  for (const object of view.networks.all()) changes.push({ kind: 'network', action, object });
  for (const object of view.services.all()) changes.push({ kind: 'service', action, object });
  for (const object of view.secrets.all()) changes.push({ kind: 'secret', action, object });
  for (const object of view.configs.all()) changes.push({ kind: 'config', action, object });
  for (const object of view.volumes.all()) changes.push({ kind: 'volume', action, object });
  for (const object of view.resources.all()) changes.push({ kind: 'resource', action, object });
  for (const object of view.extensions.all()) changes.push({ kind: 'extension', action, object });
  return changes;
}
