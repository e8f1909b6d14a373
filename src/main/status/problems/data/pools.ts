/** Volume pools that cannot be used, are filling up, or have data that no volume uses (POOL9). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { sizeText } from '../../../../shared/kit/size-text.ts';
import { poolLowMarks } from '../../../../shared/model/data/pool.ts';
import { printable } from '../../../../shared/restic/output.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import type { PoolOfNode } from '../../../../shared/wire/gen/volumes.ts';
import { askForReports } from '../ask.ts';
import type { ProblemsContext } from '../context.ts';
import type { Finding, ProblemSource, SourceReport } from '../source.ts';

/** Snapshots come and go, so the problem ends only at this multiple of its limit. */
const CLEARS_AT = 1.2;

const size = (bytes: number): string => sizeText(bytes, 'spaced');

function lowFinding({ hostname, pool }: PoolOfNode, wasLow: boolean): Finding | undefined {
  const { kind, source, sizeBytes, freeBytes, metadataFreeBytes, growableBytes, growthObstacle } =
    pool;
  if (growableBytes > 0) return undefined;
  const { data, metadata } = poolLowMarks(sizeBytes);
  const factor = wasLow ? CLEARS_AT : 1;
  const lacksData = freeBytes < factor * data;
  if (!lacksData && metadataFreeBytes >= factor * metadata) return undefined;
  const space = lacksData
    ? `${size(freeBytes)} of ${size(sizeBytes)} free`
    : `${size(metadataFreeBytes)} free for metadata`;
  const fileFix =
    growthObstacle === '' ? 'grow it' : `free or add space on the disk of ${printable(source)}`;
  const obstacle = growthObstacle && `, and cannot grow: ${printable(growthObstacle)}`;
  const fix = kind === 'file' ? fileFix : `enlarge ${printable(source)}`;
  const larger = kind === 'file' ? ['--size', `${Math.ceil((1.5 * sizeBytes) / 2 ** 30)}G`] : [];
  return {
    code: 'pool-low',
    reason: `its volume pool has ${space}${obstacle}. Copies and backups stop before it is full, and in a full pool every write fails; delete data in it, including what "skein volume ls --all" lists as set aside, or ${fix}`,
    command:
      kind === 'directory' || growthObstacle !== ''
        ? skeinCommand('node', 'inspect', '--pretty', hostname)
        : skeinCommand('node', 'pool', 'grow', hostname, ...larger),
  };
}

export function poolFindings(node: PoolOfNode, wasLow: boolean): readonly Finding[] {
  const { hostname, pool } = node;
  const command = skeinCommand('node', 'inspect', '--pretty', hostname);
  if (pool.fault !== '') return [{ code: 'pool-fault', reason: printable(pool.fault), command }];
  const findings = [lowFinding(node, wasLow)];
  if (pool.unreservedBytes > 0) {
    const reason = `its disk has no space reserved for ${size(pool.unreservedBytes)} of the pool's file, so writes to the pool fail if that disk fills up; free space there, and the node reserves it again`;
    findings.push({ code: 'pool-unreserved', reason, command });
  }
  const [first, ...others] = pool.orphans;
  if (first !== undefined) {
    const more = others.length === 0 ? '' : ` and ${others.length} more`;
    findings.push({
      code: 'pool-orphans',
      reason: `its pool still has the data of volumes that were removed from Docker by hand: ${printable(first)}${more}; copy what you need, and then delete it with "${skeinCommand('node', 'pool', 'prune', hostname)}"`,
      command,
    });
  }
  return findings.filter((finding) => finding !== undefined);
}

/** Empty under a leader that does not know pools. */
export const reportedPools = async (
  context: Pick<ProblemsContext, 'call'>,
): Promise<readonly PoolOfNode[]> =>
  (await askForReports(context, SERVICES.Volumes.ListPools, {}))?.pools ?? [];

export function poolProblems(context: Pick<ProblemsContext, 'call'>): ProblemSource {
  let low: ReadonlySet<string> = new Set();
  const read = async (): Promise<SourceReport> => {
    const found = (await reportedPools(context)).flatMap((node) => {
      const about = { kind: 'node', objectId: node.nodeId, name: node.hostname } as const;
      return poolFindings(node, low.has(node.nodeId)).map((each) => ({ ...each, ...about }));
    });
    low = new Set(found.flatMap(({ code, objectId }) => (code === 'pool-low' ? objectId : [])));
    return { found };
  };
  const subject = 'the volume pools';
  return { subject, notInConditions: true, needsLeader: true, pollMs: 10_000, read };
}
