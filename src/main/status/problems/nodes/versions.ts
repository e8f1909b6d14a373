/** Nodes that have run different versions of Skein for longer than an upgrade takes (UPG8). */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { nodeVersion } from '../../../../shared/model/nodes/node-version.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { ProblemsContext } from '../context.ts';
import type { ProblemSource, SourceReport } from '../source.ts';

const GRACE_MS = 3_600_000;
const NAMED_MAX = 3;
const NONE: SourceReport = { found: [] };

function abridged(items: readonly string[], separator: string): string {
  const named = items.toSorted().slice(0, NAMED_MAX).join(separator);
  return items.length > NAMED_MAX ? `${named} and ${items.length - NAMED_MAX} more` : named;
}

/** A node has run its version at least since its record last changed. */
const inUseSinceMs = (nodes: readonly Node[]): number =>
  nodes.reduce((first, { meta }) => Math.min(first, millisOf(meta.updatedAt)), Infinity);

export function mixedVersions(
  context: Pick<ProblemsContext, 'store' | 'nowMs' | 'clusterId'>,
): ProblemSource {
  let report: SourceReport | undefined;
  let sinceMs = Infinity;
  function compare(): SourceReport {
    const nodes = context.store
      .view((view) => [...view.nodes.all()])
      .filter(({ status }) => status.state !== NodeStatusState.DOWN);
    const groups = Map.groupBy(nodes, nodeVersion);
    groups.delete(undefined);
    const [, secondMs] = [...groups.values()].map(inUseSinceMs).toSorted((a, b) => a - b);
    sinceMs = secondMs === undefined ? Infinity : Math.min(sinceMs, secondMs);
    if (secondMs === undefined) return NONE;
    const versions = [...groups].map(
      ([version, group]) => `${version} on ${abridged(group.map(nodeName), ', ')}`,
    );
    const reason = `the nodes run different versions of Skein: ${abridged(versions, '; ')}`;
    const cluster = { kind: 'cluster', objectId: context.clusterId, name: 'cluster' } as const;
    const command = skeinCommand('cluster', 'upgrade');
    return { found: [{ code: 'mixed-versions', ...cluster, sinceMs, reason, command }] };
  }
  return {
    subject: "the nodes' versions",
    ignoresTasks: true,
    onChanges: (changes) => {
      if (changes.some(({ kind }) => kind === 'node')) report = undefined;
    },
    read: () => {
      report ??= compare();
      return context.nowMs() - sinceMs < GRACE_MS ? NONE : report;
    },
  };
}
