/** The leader's controller of alerts. Its one key is reconciled periodically while the cluster has alerts. */
import { hostMs } from '../../../shared/kit/env.ts';
import { MUTE_DAYS_MAX } from '../../../shared/model/monitoring/alerts.ts';
import { isInFuture, millisOf } from '../../../shared/model/time.ts';
import { type Job, type JobTerm, resultOf } from '../../cluster/store/controller.ts';
import { TICK_MS } from './context.ts';
import type { LeaderSender } from './senders.ts';
import { allAlerts, isAlertChange, putAlert } from '../alert-records/stored.ts';

/** @param load loads the code that sends, and returns a function that creates the sender */
export function alertsController(
  { store, env }: JobTerm,
  load: () => Promise<() => LeaderSender>,
): Job {
  let sender: LeaderSender | undefined;
  const close = (): undefined => {
    sender?.[Symbol.dispose]();
    sender = undefined;
  };
  return {
    name: 'alerts',
    ignoresTasks: true,
    onChanges(changes, enqueue) {
      if (changes.some(isAlertChange)) enqueue('alerts', env.nowMs() + TICK_MS);
    },
    *reconcile() {
      const entries = store.view(allAlerts);
      if (entries.length === 0) return close();
      // Only a clock that was ahead can have set a longer mute.
      const latestMs = hostMs(env) + MUTE_DAYS_MAX * 86_400_000;
      const muted = store
        .head(allAlerts)
        .find(({ alert }) => isInFuture(millisOf(alert.mutedUntil), latestMs));
      if (muted)
        yield (tx) => putAlert(tx, { ...muted, alert: { ...muted.alert, mutedUntil: undefined } });
      if (sender === undefined) sender = (yield* resultOf(load()))();
      else sender.tick(entries);
      return env.nowMs() + TICK_MS;
    },
    drain: async () => close(),
  };
}
