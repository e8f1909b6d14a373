/** Problems in the order in which a person should read them. */
import {
  type OutageRow,
  PAGE_ROWS,
  type ProblemEntryRow,
  type ProblemRow,
  type SentenceRow,
  type Severity,
} from '../../../shared/console/views.ts';
import { causesFirst, problemEntries } from '../../../shared/model/monitoring/problem-entries.ts';
import {
  outageHeadline,
  partsOf,
  plainReason,
  symptomsText,
} from '../../../shared/model/monitoring/problem-text.ts';
import type { ProblemCode } from '../../../shared/model/monitoring/problems.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Problem, SentencePart, SiteOutage } from '../../../shared/wire/gen/problems.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import { clipped, timeOf } from './rows.ts';

/** Any other code is a warning, unless it keeps all tasks of a service from running. */
const FIXED: ReadonlyMap<string, Severity> = new Map<ProblemCode, Severity>([
  ['route-unreachable', 'critical'],
  ['route-errors', 'critical'],
  ['route-access', 'critical'],
  ['port-not-served', 'critical'],
  ['volume-diverged', 'critical'],
  ['volume-unconfirmed', 'critical'],
  ['unknown-copy', 'critical'],
  ['data-left-behind', 'critical'],
  ['data-lost', 'critical'],
  ['foreign-writer', 'critical'],
  ['data-split', 'critical'],
  ['group-apart', 'critical'],
  ['disk-copy', 'critical'],
  ['job-failed', 'warning'],
  ['image-copies', 'minor'],
  ['mixed-images', 'minor'],
  ['rolled-back', 'minor'],
  ['log-store', 'minor'],
]);

const ORDER: readonly Severity[] = ['critical', 'warning', 'minor'];
const UNDER_MAX = 20;

const bySeverity = (a: ProblemRow, b: ProblemRow): number =>
  ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity);

/** Problems of nodes and of the cluster come first among equals, because they cause those of services. */
const worstFirst = (a: ProblemRow, b: ProblemRow): number =>
  bySeverity(a, b) ||
  causesFirst(a, b) ||
  Number(a.kind === 'service') - Number(b.kind === 'service');

/**
 * The first page of entries, worst first.
 *
 * @param downIds the services without a running task
 */
export function problemRows(
  problems: readonly Problem[],
  downIds: ReadonlySet<string> = new Set(),
  releases: readonly Release[] = [],
): ProblemEntryRow[] {
  const newest = new Map(releases.toReversed().map((each) => [each.stack, each]));
  const rowOf = (problem: Problem): ProblemRow => {
    const { key: id, code, kind, name, stack, tasks, command, objectId } = problem;
    const release = newest.get(stack);
    return {
      id,
      code,
      kind,
      name,
      ...(problem.title !== '' && { title: problem.title }),
      stack,
      tasks,
      command,
      severity: FIXED.get(code) ?? (downIds.has(objectId) ? 'critical' : 'warning'),
      since: timeOf(problem.since),
      reason: clipped(plainReason(problem.reason)),
      isOfFailedRelease:
        release?.outcome === 'failed' && release.number > 1 && release.changed.includes(name),
    };
  };
  const rows = problemEntries(problems).map(({ main, under }): ProblemEntryRow => {
    const row = rowOf(main);
    const others = under.map(rowOf).toSorted(bySeverity);
    const [worst = row] = [row, ...others].toSorted(bySeverity);
    const { severity } = worst;
    return {
      ...row,
      severity,
      under: others.slice(0, UNDER_MAX),
      underCount: others.length,
      symptoms: clipped(symptomsText(under)),
    };
  });
  return rows.toSorted(worstFirst).slice(0, PAGE_ROWS);
}

const sentenceRow = (parts: readonly SentencePart[]): SentenceRow =>
  parts.flatMap(({ text, time }) => [
    clipped(plainReason(text)),
    ...(time ? [millisOf(time)] : []),
  ]);

export const outageRows = (outages: readonly SiteOutage[]): OutageRow[] =>
  outages
    .flatMap(partsOf)
    .slice(0, PAGE_ROWS)
    .map((outage) => ({
      id: `${outage.key}/${outage.services[0]?.name ?? ''}`,
      headline: sentenceRow(outageHeadline(outage)),
      stack: outage.stack,
      isExpendable: outage.expendable,
      cause: sentenceRow(outage.cause),
      next: outage.next.slice(0, UNDER_MAX).map(({ parts }) => sentenceRow(parts)),
      failoverVolumes: outage.failoverVolumes.slice(0, UNDER_MAX),
    }));
