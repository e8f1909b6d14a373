/** Bugs that are planted in the leader's jobs to show that the checks find them. */
import type { Bug } from '../../planted.ts';
import { STORAGE_BUGS } from './storage-bugs.ts';

export const JOB_BUGS: Readonly<Record<string, Bug>> = {
  'certificate-renewed-too-late': {
    what: 'a certificate is renewed after it has expired',
    seed: 2,
    file: 'src/main/network/https/core/schedule.ts',
    changes: [{ right: '* 2) / 3', wrong: '* 4) / 3' }],
  },
  'renewal-not-scheduled': {
    what: 'a renewal waits for the next change of a route or of the leader',
    seed: 1,
    file: 'src/main/network/https/controller.ts',
    changes: [{ right: 'if (dueAtMs === Infinity) return', wrong: 'if (dueAtMs > 0) return' }],
  },
  'retry-after-ignored': {
    what: 'an order is repeated before the authority’s Retry-After',
    seed: 4,
    file: 'src/main/network/https/controller.ts',
    changes: [{ right: '{ reason, retryAfterMs }', wrong: '{ reason, retryAfterMs: 0 }' }],
  },
  'order-backoff-stays-short': {
    what: 'a failed order is repeated every minute',
    seed: 1,
    file: 'src/main/network/https/core/schedule.ts',
    changes: [{ right: 'BACKOFF_MS[count - 1]', wrong: 'BACKOFF_MS[0]' }],
  },
  'orders-without-a-limit': {
    what: 'all due certificates are ordered at once',
    seed: 1,
    file: 'src/main/network/https/controller.ts',
    changes: [{ right: ' && busy < STEPS_AT_ONCE[source]', wrong: '' }],
  },
  'alert-delivered-before-sent': {
    what: 'an alert counts as delivered before the webhook has responded',
    seed: 1,
    file: 'src/main/status/alerts/channel.ts',
    changes: [
      {
        right: 'const reason = await send(',
        wrong: 'await write((state) => delivered(state, message, 1)); const reason = await send(',
      },
    ],
  },
  'alert-delivery-not-awaited': {
    what: 'a leader sends an alert again while its delivery is being stored',
    seed: 1,
    file: 'src/main/status/alerts/channel.ts',
    changes: [
      {
        right: 'await write((state) => delivered(state, message, env.nowMs()));',
        wrong: 'write((state) => delivered(state, message, env.nowMs())).catch(() => undefined);',
      },
    ],
  },
  ...STORAGE_BUGS,
};
