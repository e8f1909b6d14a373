/** Prints a plan. A brief terminal gets no notes about settings that have not changed, but every warning. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { type Warning, warningText } from '../../../shared/client/consequences/check.ts';
import { socketNotes } from '../../../shared/client/deploy/warnings/cautions.ts';
import { routeWarnings } from '../../../shared/client/deploy/warnings/route-warnings.ts';
import type { Change, Plan } from '../../../shared/client/deploy/steps.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { MORE_LIKE_IT } from '../../../shared/stack/problems.ts';
import { briefOf } from '../brief-terminal.ts';
import { briefPlanOf, namesText, planOf, warningsOf } from '../present/plan.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { LABELS } from '../../../shared/model/labels/table.ts';

const ignoredKey = (note: string): string | undefined =>
  /:\d+: "([^"]+)" is ignored/.exec(note)?.[1];

const createsService = (changes: readonly Change[]): boolean =>
  changes.some(({ action, kind }) => action === 'created' && kind === 'service');

export const hasNewRoutes = (changes: readonly Change[]): boolean =>
  createsService(changes) ||
  changes.some(({ details = [] }) => details.some((text) => text.includes(LABELS.route.key)));

export function printPlan(
  terminal: Terminal,
  { changes, databases, dangers }: Plan,
  isRollback: boolean,
): void {
  const brief = briefOf(terminal);
  if (brief === undefined) terminal.err(planOf(changes, [], dangers));
  else if (!brief.hasFailed) terminal.err(briefPlanOf(changes, isRollback, databases, dangers));
}

/** A brief terminal keeps the notes about ignored keys until `printPlanWarnings`. */
export function printFileNotes(terminal: Terminal, notes: readonly string[]): void {
  const brief = briefOf(terminal);
  const kept = brief === undefined ? [] : notes.filter((note) => ignoredKey(note) !== undefined);
  brief?.fileNotes.push(...kept);
  for (const note of notes) if (!kept.includes(note)) terminal.err(`${note}\n`);
}

/** The cluster does not store ignored keys, so it cannot tell which are new. One line names them all. */
function fileNotesText(notes: readonly string[], plan: Plan): string {
  const isSingle = notes.length <= 1 && !notes.some((note) => note.endsWith(MORE_LIKE_IT));
  if (isSingle || createsService(plan.changes)) return printedLines(notes);
  const keys = namesText([...new Set(notes.flatMap((note) => ignoredKey(note) ?? []))], Infinity);
  return warningsOf([{ note: `the files have keys that are ignored (${keys}); see --verbose` }]);
}

/** The notes that the plan's services have as they run now. */
async function standingNotes(cluster: Cluster, plan: Plan): Promise<ReadonlySet<string>> {
  const ids = new Set(plan.services.map(({ id }) => id));
  const { services } = await cluster.control.ListServices({});
  const specs = services.flatMap(({ id, spec }) => (ids.has(id) ? spec : []));
  return new Set([
    ...socketNotes(specs),
    ...(await routeWarnings(cluster, specs)).map(warningText),
  ]);
}

export async function printPlanWarnings(
  cluster: Cluster,
  terminal: Terminal,
  plan: Plan,
  warnings: readonly Warning[],
): Promise<void> {
  const brief = briefOf(terminal);
  const hasNotes = brief !== undefined && warnings.some((each) => typeof each !== 'string');
  const standing = hasNotes ? await standingNotes(cluster, plan) : new Set<string>();
  if (brief !== undefined) terminal.err(fileNotesText(brief.fileNotes.splice(0), plan));
  terminal.err(
    warningsOf(warnings.filter((each) => typeof each === 'string' || !standing.has(each.note))),
  );
}
