/**
 * Everyday commands on a small and a large input, beside Docker, Compose or restic. bench/README.md describes the method.
 *
 *     npm run bench -- commands --rows restart,backup --rounds 5 -- --base-binary ./older-skein
 */
import assert from 'node:assert/strict';
import { Undo } from '../test/support/undo.ts';
import { DOWN, PROJECTS, type Row } from './commands/projects.ts';
import { Side, type Timed, whyNoCommands } from './commands/sides.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { count, parseFlags, select } from './kit/flags.ts';
import { median, ratios } from './kit/stats.ts';
import { TOOL_OPTIONS, toolsOf } from './support/binary.ts';
import { alignerOf, cell } from './tasks/table.ts';

const ROWS = Object.values(PROJECTS).flatMap(({ rows }) => Object.entries(rows));

const USAGE = `Usage: npm run bench -- commands [-- FLAGS]

  --rows LIST         the rows to run, separated by commas (default: all)
  --rounds N          how often each row runs (default: 3, and 1 for a million lines)
  --binary FILE       the single file to measure (default: it is built)
  --base-binary FILE  also measures this one, as the subject "base"
  --subjects LIST     some of skein, base and peer (default: all)

The rows:
${ROWS.map(([name, { title }]) => `  ${name.padEnd(18)}  ${title}`).join('\n')}
`;

type Results = ReadonlyMap<string, readonly Timed[]>;

async function measure(
  all: readonly Side[],
  stack: string,
  row: Row,
  rounds: number,
): Promise<Results> {
  const sides = all.filter((side) => side.textOf(row.run) !== undefined);
  const results = new Map<string, Timed[]>();
  for (let round = 0; round < rounds; round += 1) {
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
      await side.run(stack, row.before, round);
      const timed = (await side.run(stack, row.run, round)) ?? assert.fail();
      if (row.prints !== undefined) assert.match(timed.output, row.prints);
      await side.run(stack, row.after, round);
      results.getOrInsert(side.name, []).push(timed);
    }
  }
  return results;
}

type Line = { readonly cells: readonly string[]; readonly ratio: number };

/** Records a row's figures, and returns its line of the table. */
function report(
  session: Session,
  scenario: string,
  names: readonly string[],
  results: Results,
): Line {
  const figure = (
    side: string,
    metric: string,
    unit: string,
    values?: readonly number[],
  ): string => {
    if (values === undefined) return '';
    session.record({ scenario, side, metric, unit, better: 'less' }, values);
    return cell(values, unit);
  };
  const secondsOf = (name: string) => results.get(name)?.map(({ seconds }) => seconds);
  const sharesOf = (name: string): number[] | undefined => {
    const [own, other] = [secondsOf('skein'), secondsOf(name)];
    return own && other && ratios(own, other);
  };
  const memory = names.map((name) => {
    const peaks = results.get(name)?.map(({ clientMib }) => clientMib);
    figure(name, 'client', 'MiB', peaks);
    return peaks === undefined ? '-' : Math.round(Math.max(...peaks));
  });
  const cells = [
    scenario,
    ...names.map((name) => figure(name, 'wall', 's', secondsOf(name))),
    ...names.slice(1).map((name) => figure(`skein / ${name}`, 'ratio', 'x', sharesOf(name))),
    memory.join('; '),
  ];
  return { cells, ratio: median(sharesOf(names.at(-1) ?? '') ?? [0]) };
}

async function run(session: Session): Promise<void> {
  const text = { type: 'string' } as const;
  const options = { ...TOOL_OPTIONS, rows: text, rounds: text };
  const flags = parseFlags({ args: [...session.args], options });
  const all = ROWS.map(([name]) => name);
  const usual = session.size === 'tiny' ? 'help,env,service-logs' : all.join();
  const chosen = select('rows', flags.rows ?? usual, all);
  const rounds = count('rounds', flags.rounds);
  const why = whyNoCommands();
  if (why !== undefined) throw new CannotRun(why);
  const tools = toolsOf(flags, session, 'peer');
  const names = tools.map(({ name }) => name);
  using undo = new Undo();
  const sides: Side[] = [];
  for (const tool of tools) sides.push(await Side.start(tool, undo));
  const lines: Line[] = [];
  try {
    for (const [stack, { files, setUp, warmUp, rows }] of Object.entries(PROJECTS)) {
      const own = Object.entries(rows).filter(([name]) => chosen.includes(name));
      if (own.length === 0) continue;
      session.note(`preparing ${own.map(([name]) => name).join(', ')} ...`);
      for (const side of sides) side.write(stack, files);
      await Promise.all(sides.map((side) => side.run(stack, setUp)));
      for (const side of sides) await side.run(stack, warmUp);
      for (const [, row] of own) {
        const total = rounds ?? row.rounds ?? session.pick({ tiny: 1, short: 3, full: 9 });
        const line = report(session, row.title, names, await measure(sides, stack, row, total));
        session.note(`  ${line.cells.join('  ')}`);
        lines.push(line);
      }
      await Promise.all(sides.map((side) => side.run(stack, DOWN)));
    }
  } finally {
    const head = ['', ...names, ...names.slice(1).map((name) => `skein / ${name}`), "Clients' MiB"];
    const table = [head, ...lines.toSorted((a, b) => b.ratio - a.ratio).map(({ cells }) => cells)];
    session.note(['', ...table.map(alignerOf(table))].join('\n'));
  }
}

export const bench: Bench = {
  about: 'everyday commands on a small and a large input, beside Docker, Compose or restic',
  usage: USAGE,
  onRequest: true,
  hasTable: true,
  run,
};
