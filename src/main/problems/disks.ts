/** Nodes whose state directory or Docker data root is on a disk that is almost full. */
import { nodeName, nodeNames, skeinCommand } from '../../shared/client/diagnosis.ts';
import type { Node } from '../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../shared/wire/gen/types.ts';
import type { DiskUsage } from '../../shared/wire/gen/usage.ts';
import type { ProblemsContext } from './context.ts';
import type { Found, ProblemSource, SourceReport } from './source.ts';
import { sizeText } from '../../shared/kit/size-text.ts';

/** Free shares of a disk. The gap keeps a disk near the limit from opening one problem after another. */
const FREE = { low: 0.1, recovered: 0.12 } as const;

const freeShare = ({ freeBytes, totalBytes }: DiskUsage): number => freeBytes / totalBytes;

function problemOf(node: Node, disks: readonly DiskUsage[], wasLow: boolean): Found | undefined {
  const [disk] = disks
    .filter((each) => freeShare(each) < (wasLow ? FREE.recovered : FREE.low))
    .toSorted((a, b) => freeShare(a) - freeShare(b));
  if (disk === undefined) return undefined;
  const what = disk.kind === 'docker' ? "Docker's data root" : 'the state directory';
  const free = `${Math.floor(100 * freeShare(disk))}% free (${sizeText(disk.freeBytes, 'fixed')} of ${sizeText(disk.totalBytes, 'fixed')})`;
  return {
    code: 'disk-low',
    kind: 'node',
    objectId: node.id,
    name: nodeName(node),
    reason: `the disk of ${what} ${disk.path} has ${free}; free space on that host, for example with "docker image prune"`,
    command: skeinCommand('top', '--nodes'),
  };
}

export function lowDisks({
  store,
  disks,
}: Pick<ProblemsContext, 'store' | 'disks'>): ProblemSource {
  let low = new Map<string, Found>();
  let isComplete = true;
  const read = async (): Promise<SourceReport> => {
    const answers = await disks();
    const nodes = store.view((view) => [...view.nodes.all()]);
    low = new Map(
      nodes.flatMap((node) => {
        const [own, old] = [answers.get(node.id), low.get(node.id)];
        const found = own === undefined ? old : problemOf(node, own, old !== undefined);
        return found === undefined ? [] : [[node.id, found]];
      }),
    );
    const unknown = nodes.filter(
      ({ id, status }) => status.state === NodeStatusState.READY && !answers.has(id),
    );
    isComplete = unknown.length === 0;
    const warning = `cannot check the disks of ${nodeNames(unknown)}; "skein top --nodes" shows why`;
    return { found: [...low.values()], warnings: isComplete ? [] : [warning] };
  };
  return {
    subject: 'the disks',
    // A node that has just started links within seconds.
    get pollMs() {
      return isComplete ? 30_000 : 5000;
    },
    read,
  };
}
