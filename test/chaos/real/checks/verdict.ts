/** All checks, and the figures of a run. */
import {
  clockTime,
  type Finding,
  type Observations,
  PATHS,
  type Sample,
  seconds,
  type Violation,
} from '../observations.ts';
import { checkAlerts } from './alerts.ts';
import { checkData, checkFailovers, checkOneWriter, checkRewinds } from './data.ts';
import { checkOutages, judgedSamples, outagesOf } from './outages.ts';
import { checkPools } from './pools.ts';
import { checkStatus } from './status.ts';
import { checkHealth, checkMemory } from './tasks.ts';
import { checkTraffic } from './traffic.ts';

const failed = (findings: readonly Finding[]): Violation[] =>
  findings
    .filter(({ wrong }) => wrong.length > 0)
    .map(({ atMs, what, wrong }) => ({ atMs, text: `${what}: ${wrong.join('; ')}` }));

const CHECKS: Readonly<Record<string, (seen: Observations) => Iterable<Violation>>> = {
  data: checkData,
  snapshots: checkRewinds,
  bytes: ({ corruptions }) => corruptions,
  'one writer': checkOneWriter,
  failover: checkFailovers,
  health: checkHealth,
  memory: checkMemory,
  pools: checkPools,
  commands: ({ results }) => failed(results),
  status: checkStatus,
  alerts: checkAlerts,
  convergence: ({ convergence }) => failed(convergence),
  outages: checkOutages,
  traffic: checkTraffic,
};

/** Oldest first, each with its time, check and step. */
export function violationsOf(seen: Observations): Violation[] {
  return Object.entries(CHECKS)
    .flatMap(([name, check]) =>
      Array.from(check(seen), ({ atMs, text }) => {
        const step = seen.steps.find(({ startMs, endMs }) => atMs >= startMs && atMs <= endMs);
        return {
          atMs,
          text: `${clockTime(atMs)} [${name}] ${step ? `${step.text}: ` : ''}${text}`,
        };
      }),
    )
    .toSorted((a, b) => a.atMs - b.atMs);
}

/** The longest outage, in which the last request counts for one period, and the slowest success if it took over a second. */
function cellOf(samples: readonly Sample[], periodMs: number): string {
  if (samples.length === 0) return '-';
  const failedMs = Math.max(
    0,
    ...outagesOf(samples).map(({ startMs, endMs }) => endMs - startMs + periodMs),
  );
  const waitedMs = Math.max(
    ...samples.map(({ startMs, endMs, error }) => (error === undefined ? endMs - startMs : 0)),
  );
  return `${failedMs === 0 ? 0 : seconds(failedMs)}${waitedMs > 1000 ? ` (${seconds(waitedMs)})` : ''}`;
}

export function figuresOf({ steps, samples }: Observations, periodMs: number): string {
  const header = ['step', ...PATHS, 'responds', 'follows'];
  const rows = steps.map((step) => {
    const fromMs = step.disturbances[0]?.startMs ?? 0;
    const judged = judgedSamples(step, samples).filter(({ endMs }) => endMs >= fromMs);
    const cells = PATHS.map((path) =>
      cellOf(
        judged.filter((sample) => sample.path === path),
        periodMs,
      ),
    );
    return [
      step.text,
      ...cells,
      ...(step.rejoin ? [step.rejoin.respondMs, step.rejoin.followMs].map(seconds) : []),
    ];
  });
  const table = [header, ...rows];
  const widths = header.map((_, column) =>
    Math.max(...table.map((row) => row[column]?.length ?? 0)),
  );
  return [
    'Seconds of failed requests, and in parentheses the slowest success. "-": nothing could serve them.',
    ...table.map((row) =>
      row
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join('  ')
        .trimEnd(),
    ),
  ].join('\n');
}
