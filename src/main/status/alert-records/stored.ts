/** How alerts are stored: the settings and the URL in an internal secret, and what was sent in a record with the same ID. */
import { AlertState, StoredAlert } from '../../../shared/wire/gen/alerts.ts';
import { RecordKind } from '../../cluster/store/record-kind.ts';
import { type Entry, SecretKind } from '../../cluster/store/secret-kind.ts';
import type { Change, Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';

const NAME_PREFIX = 'com.skein.alert/';
const alerts = new SecretKind(NAME_PREFIX, StoredAlert);

export const alertStates = new RecordKind('alert-state', AlertState, () => 'state');

export type AlertEntry = Entry<StoredAlert>;

export const alertNamed = (view: View, name: string): AlertEntry | undefined =>
  alerts.entry(view, name);

export const allAlerts = (view: View): AlertEntry[] => alerts.entries(view);

export const isAlertChange = (change: Change): boolean =>
  change.kind === 'secret' && change.object.spec.annotations.name.startsWith(NAME_PREFIX);

export const putAlert = (tx: Transaction, entry: AlertEntry): void =>
  alerts.write(tx, entry.id, entry, entry.alert.name);

export const stateOf = (view: View, id: string): AlertState =>
  alertStates.get(view, id)?.value ?? AlertState.create();

export type StateChange = (state: AlertState) => AlertState;

/** Writes nothing if the state stays the same object, or if the alert has been removed. */
export function changeState(tx: Transaction, id: string, change: StateChange): void {
  if (tx.secrets.get(id) === undefined) return;
  const state = stateOf(tx, id);
  const changed = change(state);
  if (changed === state) return;
  if (alertStates.get(tx, id) === undefined) alertStates.create(tx, id, changed);
  else alertStates.update(tx, id, changed);
}

/** The keys of the problems and outages that an alert has sent, or is sending, and has not resolved. */
export const sentKeys = (view: View): Set<string> =>
  new Set(
    allAlerts(view)
      .map(({ id }) => stateOf(view, id))
      .flatMap(({ open, pending }) => [...open, ...(pending?.firing ?? [])])
      .map(({ key }) => key),
  );
