import { AlertState, StoredAlert } from '../../../../shared/wire/gen/alerts.ts';
import { changeState, putAlert } from '../../alert-records/stored.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';

/** Stores an alert that has sent this problem, and not its recovery. */
export function putSentProblem(tx: Transaction, key: string): void {
  putAlert(tx, { ...StoredAlert.create({ alert: { name: 'team' } }), id: 'alert' });
  changeState(tx, 'alert', () => AlertState.create({ open: [{ key }] }));
}
