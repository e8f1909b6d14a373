/**
 * `npm run compose-diff -- --count 2000 --from 1` compares Skein with Docker Compose on generated projects, and
 * prints each difference that is not documented. `--keep DIR` leaves the projects in `DIR/SEED/shop`, and
 * `--verbose` also prints the refusals.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { hasCompose, NO_COMPOSE } from '../test/compose/docker-compose.ts';
import { outcomes, reportOf } from '../test/compose/run.ts';

const { values } = parseArgs({
  options: {
    count: { type: 'string', default: '100' },
    from: { type: 'string', default: '1' },
    keep: { type: 'string' },
    verbose: { type: 'boolean', default: false },
  },
});
const [from, count] = [Number(values.from), Number(values.count)];
if (![from, count].every(Number.isSafeInteger))
  throw new Error('--from and --count take whole numbers');
if (!hasCompose()) throw new Error(NO_COMPOSE);

const totals = new Map<string, number>();
for await (const outcome of outcomes(from, count, values.keep && resolve(values.keep))) {
  const kind = outcome.isFailure ? `FAILED (${outcome.kind})` : outcome.kind;
  totals.set(kind, (totals.get(kind) ?? 0) + 1);
  if (outcome.isFailure || (values.verbose && kind !== 'same')) console.log(reportOf(outcome));
  if (outcome.isFailure) process.exitCode = 1;
}
console.log(
  `${count} projects from seed ${from}: ${[...totals].map(([kind, n]) => `${n} ${kind}`).join(', ')}`,
);
