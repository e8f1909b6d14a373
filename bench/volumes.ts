/**
 * What copies, backups and moves of a volume cost, on ext4 and in a pool, with two real nodes and Docker.
 * bench/README.md describes the method.
 *
 *     npm run bench -- volumes --full
 *     npm run bench -- volumes --subjects pool --rows copy,move -- --data 1GiB,10GiB
 */
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { skeinBinary } from './support/binary.ts';
import { type Figure, labelOf, scalingOf } from './volumes/figures.ts';
import { measurePgbench } from './volumes/pgbench.ts';
import { planOf } from './volumes/plan.ts';
import { measureVolume } from './volumes/rows.ts';
import { whyNoSite } from './volumes/site.ts';

async function run(session: Session): Promise<void> {
  const plan = planOf(session.args, session.size);
  const why = whyNoSite();
  if (why !== undefined) throw new CannotRun(why);
  const binary = skeinBinary(plan.binary, session);
  const startMs = performance.now();
  const note = (text: string): void =>
    session.note(`[${((performance.now() - startMs) / 60_000).toFixed(1)} min] ${text}`);
  const all: Figure[] = [];
  const record = (figures: readonly Figure[]): void => {
    for (const figure of figures) session.record(labelOf(figure), figure.samples);
    all.push(...figures);
  };
  for (const data of plan.rows.some((row) => row !== 'pgbench') ? plan.data : []) {
    for (const side of plan.sides) {
      using undo = new Undo();
      record(await measureVolume({ plan, binary, undo, note }, data, side));
    }
  }
  record(scalingOf(all, plan.data));
  if (plan.rows.includes('pgbench')) {
    using undo = new Undo();
    record(await measurePgbench({ plan, binary, undo, note }));
  }
  note('done');
}

export const bench: Bench = {
  about: 'copies, backups and moves of Postgres and of small files, on ext4 and in a pool',
  onRequest: true,
  run,
};
