/**
 * A small project's deploy with a build, beside Docker Compose. bench/README.md describes the method.
 *
 *     npm run bench -- everyday --rows unchanged,line-far --rounds 3 -- --base-binary ./older-skein
 *     npm run bench -- everyday --rows large,large-containerd -- --base-binary ./older-skein
 */
import assert from 'node:assert/strict';
import { Undo } from '../test/support/undo.ts';
import { until } from '../test/support/until.ts';
import { EARLY_DEPLOYS, LARGE_ROWS, measureLargeImage } from './everyday/large-image.ts';
import type { Shape } from './everyday/project.ts';
import { type Place, type Side, startSides, whyNoSides } from './everyday/sides.ts';
import { visit, visitDuring, type Visited } from './everyday/visitor.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { count, parseFlags, select } from './kit/flags.ts';
import { median, ratios, short } from './kit/stats.ts';
import { TOOL_OPTIONS, toolsOf } from './support/binary.ts';

const ONE: Shape = { replicas: 1, interval: '5s' };
const UNCHANGED = { title: 'unchanged', shape: ONE, isEdited: false, rounds: 3 };
const LINE = { title: 'one changed line', shape: ONE, isEdited: true, rounds: 1 };
const REPLICAS = { title: 'three replicas', shape: { replicas: 3 }, isEdited: true, rounds: 1 };

type Row = {
  readonly title: string;
  readonly shape: Shape;
  readonly isEdited: boolean;
  /** The stack is removed before each round. */
  readonly isFirst?: boolean;
  readonly rounds: number;
  readonly place: Place;
};

/** The rows are ordered so that adjacent ones can share their preparatory deploy. */
const ROWS: Readonly<Record<string, Row>> = {
  first: { ...LINE, title: 'first deploy', isFirst: true, place: 'local' },
  unchanged: { ...UNCHANGED, place: 'local' },
  line: { ...LINE, place: 'local' },
  'unchanged-far': { ...UNCHANGED, place: 'far' },
  'line-far': { ...LINE, place: 'far' },
  'replicas-far': { ...REPLICAS, place: 'far' },
  replicas: { ...REPLICAS, place: 'local' },
};

/** Deploys the row's project once, so that caches are warm and only the code changes afterwards. */
async function prepare(side: Side, { place, shape }: Row): Promise<void> {
  await side.edit(place, shape);
  await side.deploy(place);
  await until(
    `${side.name} serves the site`,
    60_000,
    async () => (await visit(side.address)) === side.version,
  );
}

async function measure(side: Side, { place, shape, isEdited, isFirst }: Row): Promise<Visited> {
  if (isFirst) await side.remove(place);
  if (isEdited) await side.edit(place, shape);
  const visited = await visitDuring(side.address, side.version, () => side.deploy(place));
  const isServed = (await visit(side.address)) === side.version;
  assert.ok(isServed, `${side.name} does not serve the deployed code\n${visited.output}`);
  return visited;
}

async function measureRounds(
  sides: readonly Side[],
  row: Row,
  rounds: number,
  onOutput: ((output: string) => void) | undefined,
): Promise<Map<string, Visited[]>> {
  const results = new Map<string, Visited[]>();
  for (let round = 0; round < rounds; round += 1) {
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
      const visited = await measure(side, row);
      onOutput?.(visited.output);
      results.getOrInsert(side.name, []).push(visited);
    }
  }
  return results;
}

const line = (title: string, side: string, ...cells: readonly string[]): string =>
  title.padEnd(28) + side.padEnd(8) + cells.map((each) => each.padStart(21)).join('');

function cell(values: readonly number[]): string {
  const range = ` (${short(Math.min(...values))} to ${short(Math.max(...values))})`;
  return short(median(values)) + (values.length > 1 ? range : '');
}

function report(
  session: Session,
  scenario: string,
  { isEdited, isFirst }: Row,
  results: ReadonlyMap<string, readonly Visited[]>,
): void {
  const own = results.get('skein')?.map(({ endsSeconds }) => endsSeconds);
  for (const [side, rounds] of results) {
    const serves = isEdited ? rounds.flatMap(({ servesSeconds }) => servesSeconds ?? []) : [];
    const lastOld = rounds.flatMap(({ lastOldSeconds }) => lastOldSeconds ?? []);
    const ends = rounds.map(({ endsSeconds }) => endsSeconds);
    const failed = isFirst ? [] : rounds.map((each) => each.failed);
    const shares = own === undefined || side === 'skein' ? [] : ratios(own, ends);
    const figures = [
      ['new code serves', 's', serves],
      ['last old answer', 's', lastOld],
      ['command ends', 's', ends],
      ['failed', 'requests', failed],
      ["Skein's share of the time", 'times', shares],
    ] as const;
    for (const [metric, unit, values] of figures)
      if (values.length > 0)
        session.record({ scenario, side, metric, unit, better: 'less' }, values);
    session.note(line(scenario, side, ...figures.map(([, , values]) => cell(values))));
  }
}

function reportLarge(session: Session, title: string, all: ReadonlyMap<string, number[]>): void {
  for (const [index, deploy] of [...EARLY_DEPLOYS, 'one changed line'].entries()) {
    const end = index < EARLY_DEPLOYS.length ? index + 1 : undefined;
    for (const [side, each] of all) {
      const seconds = each.slice(index, end);
      const label = { scenario: `${title}, ${deploy}`, side, better: 'less' } as const;
      session.record({ ...label, metric: 'until it is sent', unit: 's' }, seconds);
      const own = side === 'skein' ? undefined : all.get('skein')?.slice(index, end);
      const shares = own && ratios(own, seconds);
      if (shares)
        session.record({ ...label, metric: "Skein's share of the time", unit: 'times' }, shares);
      session.note(line(deploy, side, cell(seconds), shares ? cell(shares) : ''));
    }
  }
}

async function run(session: Session): Promise<void> {
  const text = { type: 'string' } as const;
  const flags = parseFlags({
    args: [...session.args],
    options: {
      ...TOOL_OPTIONS,
      rows: text,
      rounds: text,
      ms: text,
      mib: text,
      output: { type: 'boolean' },
    },
  });
  const all = Object.keys(ROWS);
  const usual = session.size === 'tiny' ? 'unchanged-far,line-far' : all.join(',');
  const names = select('rows', flags.rows ?? usual, [...all, ...Object.keys(LARGE_ROWS)]);
  const rounds = count('rounds', flags.rounds);
  const roundTripMs = count('ms', flags.ms) ?? 50;
  const why = whyNoSides();
  if (why !== undefined) throw new CannotRun(why);
  const chosen = toolsOf(flags, session, 'compose');
  const commands = new Map(chosen.flatMap(({ name, skein }) => (skein ? [[name, skein]] : [])));
  const mib = count('mib', flags.mib) ?? session.pick({ tiny: 2, short: 1024, full: 1024 });
  for (const [name, store] of Object.entries(LARGE_ROWS)) {
    if (!names.includes(name)) continue;
    const title = `${mib} MiB, ${store} store`;
    session.note(line(title, '', 'until it is sent, s', 'skein / this'));
    const plan = { store, mib, rounds: rounds ?? session.pick({ tiny: 1, short: 3, full: 9 }) };
    reportLarge(session, title, await measureLargeImage(commands, plan));
  }
  if (!names.some((name) => name in ROWS)) return;
  session.note(
    `starting a laptop, and a server for ${chosen.map(({ name }) => name).join(', ')} ...`,
  );
  using undo = new Undo();
  const sides = await startSides(undo, chosen, roundTripMs);
  const times = ['new code serves, s', 'last old answer, s', 'command ends, s'];
  session.note(line('', '', ...times, 'failed requests', 'skein / this'));
  let last: Row | undefined;
  for (const row of names.flatMap((name) => ROWS[name] ?? [])) {
    if (row.place !== last?.place || row.shape !== last.shape)
      await Promise.all(sides.map((side) => prepare(side, row)));
    last = row;
    const total = rounds ?? session.pick({ tiny: 1, short: row.rounds, full: 3 * row.rounds });
    const results = await measureRounds(sides, row, total, flags.output ? session.note : undefined);
    const where = row.place === 'far' ? `${roundTripMs} ms` : 'local';
    report(session, `${row.title}, ${where}`, row, results);
  }
}

export const bench: Bench = {
  about: "a small project's deploy with a build, locally and over SSH, beside Docker Compose",
  onRequest: true,
  hasTable: true,
  run,
};
