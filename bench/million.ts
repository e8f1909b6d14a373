/**
 * A million tasks on 5,000 simulated workers: their creation, commands beside them, and a killed manager.
 *
 *     npm run bench -- million
 *     npm run bench -- million -- --services 100 --workers 500
 *     npm run bench -- million --rows busy,networks,failover --rounds 3 -- --base 2a28f7d3
 */
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { count, parseFlags, select } from './kit/flags.ts';
import { ratios } from './kit/stats.ts';
import { type Figure, ROW_NAMES, ROWS, type Size } from './million/rows.ts';
import { announce, runRow } from './million/run.ts';
import { baseOf } from './tasks/sides.ts';
import { alignerOf, cell, footOf } from './tasks/table.ts';

const TINY: Size = { services: 5, replicas: 4, workers: 4 };

const USAGE = `Usage: npm run bench -- million [-- FLAGS]

  --services N   the number of services
  --replicas N   the tasks of each service
  --workers N    the number of simulated workers
  --rows LIST    the rows to run, separated by commas (default: million)
  --rounds N     how often each row runs (default: 1)
  --base COMMIT  also runs that version, for comparison

The rows, and their default sizes:
${ROW_NAMES.map((name) => `  ${name.padEnd(13)}  ${sizeText(ROWS[name].size)}`).join('\n')}
`;

function sizeText({ services, replicas, workers }: Size): string {
  return `${services} services of ${replicas} on ${workers} workers`;
}

function optionsOf({ args, size: runSize }: Session) {
  const text = { type: 'string' } as const;
  const sizes = { services: text, replicas: text, workers: text };
  const options = { ...sizes, rows: text, rounds: text, base: text };
  const flags = parseFlags({ args: [...args], options });
  const names = flags.rows ?? (runSize === 'short' ? 'million' : ROW_NAMES.join());
  const rows = select('rows', names, ROW_NAMES).map((name) => {
    const defaults = runSize === 'tiny' ? TINY : ROWS[name].size;
    const of = (flag: keyof Size): number => count(flag, flags[flag]) ?? defaults[flag];
    const size = { services: of('services'), replicas: of('replicas'), workers: of('workers') };
    return { ...ROWS[name], name, size };
  });
  return { rows, rounds: count('rounds', flags.rounds) ?? 1, base: flags.base };
}

/** Records a row's figures, and returns their lines of the table. */
function report(
  session: Session,
  title: string,
  rounds: ReadonlyMap<string, Figure[][]>,
): string[][] {
  const [first = []] = rounds.get('skein') ?? [];
  return first.map(([work, metric, unit], at) => {
    const label = { scenario: `${title}: ${work}`, metric, better: 'less' } as const;
    const columns = Array.from(rounds, ([side, own]) => {
      return { side, unit, samples: own.map((figures) => figures[at]?.[3] ?? Number.NaN) };
    });
    const [ours, theirs] = columns;
    if (ours !== undefined && theirs !== undefined)
      columns.push({
        side: 'skein / base',
        unit: 'x',
        samples: ratios(ours.samples, theirs.samples),
      });
    for (const { samples, ...column } of columns) session.record({ ...label, ...column }, samples);
    return [`  ${work}: ${metric}`, ...columns.map((column) => cell(column.samples, column.unit))];
  });
}

async function run(session: Session): Promise<void> {
  const options = optionsOf(session);
  using undo = new Undo();
  const base = baseOf(options, undo);
  const sides = base === undefined ? ['skein'] : ['skein', 'base'];
  if (base !== undefined) session.note(`base is ${base.name}`);
  announce(session, options.rows, options.rounds * sides.length);
  for (const row of options.rows) {
    const title = `${row.name}, ${sizeText(row.size)}`;
    const rounds = new Map<string, Figure[][]>();
    for (let round = 0; round < options.rounds; round += 1) {
      for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
        session.note(`${title}: ${side}, round ${round + 1} of ${options.rounds}`);
        const figures = await runRow(session, row, side === 'base' ? base?.checkout : undefined);
        rounds.getOrInsert(side, []).push(figures);
      }
    }
    const head = [title, ...sides, base === undefined ? '' : 'skein / base'];
    const lines = [head, ...report(session, title, rounds)];
    const checked = row.checked === undefined ? [] : [`Checked: ${row.checked}.`];
    session.note(['', ...lines.map(alignerOf(lines)), ...checked, ''].join('\n'));
  }
  session.note(footOf(options.rounds));
}

export const bench: Bench = {
  about: 'a million tasks on 5,000 simulated workers, commands beside them, and a killed manager',
  usage: USAGE,
  onRequest: true,
  hasTable: true,
  run,
};
