/** A node whose clock differs from the cluster's time, which is the median of the nodes' clocks. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { lifeOf } from '../../../cluster/ca/expiry.ts';
import type { HostReport } from '../../../workloads/telemetry/usage/core/answers.ts';
import type { Finding } from '../source.ts';

export const CLOCK_TOLERANCE_MS = 30_000;
const CERTIFICATES_CHECKED = 10;

const UNITS = [
  ['days', 86_400_000],
  ['hours', 3_600_000],
  ['minutes', 60_000],
] as const;

function spanText(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, each]) => ms >= 1.5 * each) ?? ['seconds', 1000];
  return `${Math.round(ms / unitMs)} ${unit}`;
}

/** How far the cluster's time is ahead of this manager's clock. Of two middle clocks, one that was not set counts. */
export function clusterAheadMs(reports: ReadonlyMap<string, HostReport>, ownId: string): number {
  const clocks = [...reports.values()].flatMap(({ aheadMs, clockStepMs }) =>
    aheadMs === undefined ? [] : { aheadMs, isSet: Math.abs(clockStepMs) > CLOCK_TOLERANCE_MS },
  );
  if (!reports.has(ownId)) clocks.push({ aheadMs: 0, isSet: false });
  clocks.sort((a, b) => a.aheadMs - b.aheadMs);
  const [earlier, later] = [clocks[(clocks.length - 1) >> 1], clocks[clocks.length >> 1]];
  // A host that boots without the right time is usually behind.
  return (later?.isSet === true && earlier?.isSet === false ? earlier : later)?.aheadMs ?? 0;
}

/**
 * Whether a step of the clock has made nodes' certificates invalid. The manager then drops its links,
 * and cannot ask for the nodes' clocks.
 */
export function invalidatesCertificates(
  nodes: Iterable<Node>,
  nowMs: number,
  stepMs: number,
): boolean {
  const lives = Iterator.from(nodes)
    .take(CERTIFICATES_CHECKED)
    .toArray()
    .flatMap(({ certificate }) => lifeOf(certificate.certificate) ?? []);
  const validAt = (atMs: number): number =>
    lives.filter(({ from, to }) => from <= atMs && atMs <= to).length;
  return validAt(nowMs) < validAt(nowMs - stepMs);
}

/** @param errorMs how far the node's clock is ahead of the cluster's time */
export function clockFinding(errorMs: number, wasWrong: boolean): Finding | undefined {
  if (Math.abs(errorMs) <= CLOCK_TOLERANCE_MS / (wasWrong ? 2 : 1)) return undefined;
  const difference = `${spanText(Math.abs(errorMs))} ${errorMs > 0 ? 'ahead of' : 'behind'}`;
  return {
    code: 'clock',
    reason: `its clock is ${difference} the cluster's time; check the time and NTP on the hosts`,
    command: skeinCommand('doctor'),
  };
}

/** Stored times never go back (LEAD9), so a leader's wrong clock has effects after it was corrected. */
export function storedTimeFinding(aheadMs: number): Finding | undefined {
  if (aheadMs <= 2 * CLOCK_TOLERANCE_MS) return undefined;
  return {
    code: 'clock',
    reason:
      `a leader's clock was ahead, and the times that the cluster stores are still ${spanText(aheadMs)} ahead. ` +
      'Until the real time has caught up, dates are wrong and delays take twice as long. Schedules and tokens are not affected',
    command: skeinCommand('doctor'),
  };
}
