/** Runs a plan on all its managers in turn, and records the figures. */
import { whyNoEngine } from '../../test/support/dockerd.ts';
import { Undo } from '../../test/support/undo.ts';
import type { Session } from '../kit/bench.ts';
import { longTurns, writeTimedProfile } from '../support/long-turns.ts';
import { reportFigures } from './figures.ts';
import type { Measured } from './measure.ts';
import { conditionsOf, type Plan, scenarioOf, type ShapeName } from './plan.ts';
import { reportGrowth, reportRatios } from './ratios.ts';
import { SHAPES } from './shapes.ts';
import { openSides, type Side } from './sides.ts';
import { type Row, table } from './table.ts';

/** The measured rounds of one workload at one size. */
export type Result = Omit<Row, 'sides'> & {
  readonly shape: string;
  readonly tasks: number;
  /** Whether this is the first work of a newly started manager. */
  readonly isFirst: boolean;
  readonly scenario: string;
  readonly sides: ReadonlyMap<string, readonly Measured[]>;
};

type Step = Pick<Result, 'tasks' | 'isFirst'> & {
  readonly name: ShapeName;
  readonly rounds: number;
};

function stepsOf({ shapes, tasks: sizes, rounds, once }: Plan): readonly Step[] {
  const steps = shapes.flatMap((name) =>
    sizes.map((tasks) => ({
      name,
      tasks,
      isFirst: false,
      rounds: once.includes(name) ? 1 : rounds,
    })),
  );
  const [first] = steps;
  if (first === undefined || once.includes(first.name)) return steps;
  return [{ ...first, isFirst: true, rounds: 1 }, ...steps];
}

async function runStep(sides: readonly Side[], plan: Plan, step: Step): Promise<Result[]> {
  const { name, tasks, isFirst } = step;
  const byShape = new Map<string, Map<string, Measured[]>>();
  for (let round = 0; round < step.rounds; round += 1) {
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
      for (const measured of await SHAPES[name](side, tasks))
        byShape.getOrInsert(measured.shape, new Map()).getOrInsert(side.name, []).push(measured);
    }
  }
  return Array.from(byShape, ([shape, rounds]) => {
    const suffix = isFirst ? ', first round' : '';
    const scenario = scenarioOf(shape, { ...plan, tasks }) + suffix;
    const work = `${shape}, ${tasks.toLocaleString('en')} tasks${suffix}`;
    return { shape, tasks, isFirst, scenario, work, conditions: conditionsOf(plan), sides: rounds };
  });
}

function report(session: Session, result: Result, earlier: readonly Result[]): void {
  const { shape, tasks, scenario, sides } = result;
  for (const [side, rounds] of sides) reportFigures(session, { scenario, side }, rounds);
  reportRatios(session, scenario, sides);
  const tenth = earlier.find((r) => r.shape === shape && r.tasks * 10 === tasks && !r.isFirst);
  if (tenth !== undefined) reportGrowth(session, tenth.scenario, tenth.sides, sides);
}

export async function play(session: Session, wanted: Plan): Promise<readonly Result[]> {
  const why = wanted.docker ? whyNoEngine() : undefined;
  if (why !== undefined) session.note(`without Docker's manager: ${why}`);
  const plan = { ...wanted, docker: wanted.docker && why === undefined };
  const results: Result[] = [];
  {
    using undo = new Undo();
    await using stack = new AsyncDisposableStack();
    session.note(`starting ${conditionsOf(plan)} ...`);
    const sides = await openSides(session, plan, { undo, stack });
    for (const step of stepsOf(plan)) {
      const rounds = step.isFirst
        ? 'first round'
        : `${step.rounds} round${step.rounds === 1 ? '' : 's'}`;
      session.note(
        `  measuring "${step.name}" with ${step.tasks.toLocaleString('en')} tasks, ${rounds} ...`,
      );
      for (const result of await runStep(sides, plan, step)) {
        report(session, result, results);
        results.push(result);
      }
    }
  }
  if (plan.profile === undefined) return results;
  for (const line of longTurns(plan.profile)) session.note(line);
  const warm = results.flatMap(({ isFirst, sides }) => (isFirst ? [] : (sides.get('skein') ?? [])));
  session.note(`${writeTimedProfile(plan.profile, warm)} has the main thread's warm rounds`);
  return results;
}

/** Runs the plans one after the other, and prints one table of all results. */
export async function playAll(session: Session, plans: readonly Plan[]): Promise<Result[]> {
  const results: Result[] = [];
  for (const plan of plans) results.push(...(await play(session, plan)));
  session.note(table(results));
  return results;
}
