/** Alerts whose last delivery failed. */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { allAlerts, stateOf } from '../alert-records/stored.ts';
import type { View } from '../../cluster/store/view.ts';
import type { StoreContext } from './context.ts';
import type { Found, ProblemSource } from './source.ts';

const foundIn = (view: View): Found[] =>
  allAlerts(view).flatMap(({ id, alert: { name } }): Found[] => {
    const { error, failingSinceMs: sinceMs } = stateOf(view, id);
    if (error === '') return [];
    const reason = `cannot deliver its messages: ${error}`;
    const command = skeinCommand('alert', 'test', name);
    return [{ code: 'alert-failing', kind: 'alert', objectId: id, name, sinceMs, reason, command }];
  });

export const failingAlerts = ({ store }: StoreContext): ProblemSource => ({
  subject: 'the alerts',
  read: () => ({ found: store.view(foundIn) }),
});
