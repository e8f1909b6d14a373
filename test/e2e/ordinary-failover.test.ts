/** Applications need no command after their database's host has failed. The ordinary application's pool has no timeouts. */
import { join } from 'node:path';
import { test } from 'node:test';
import { whyNoRealChaos } from '../chaos/real/run.ts';
import { launch } from '../support/three-hosts/launch.ts';

const SCRIPT = join(import.meta.dirname, '../support/ordinary-app/failover.ts');

const skip = whyNoRealChaos() ?? false;

for (const [fault, title] of Object.entries({
  power: 'loses power',
  stall: 'has a disk that stalls',
  errors: 'has a disk that returns errors',
})) {
  test(`[VIP9] uploads work again after the database's host ${title}`, { skip }, (t) =>
    launch(t, SCRIPT, fault),
  );
}

test(
  "[VMOV14] with the production guide's file, ten failovers under load leave no row without its file",
  { skip },
  (t) => launch(t, join(import.meta.dirname, '../support/guides/failovers.ts'), 'power'),
);
