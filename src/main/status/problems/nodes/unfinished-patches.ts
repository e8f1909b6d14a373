/**
 * Servers that `skein cluster patch` has begun and left (PAT13). The command runs on the user's machine, which may
 * lose its connection or go to sleep. So it keeps changing a label of the node, and silence means that it has gone.
 */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { PATCH_STOPPED } from '../../../../shared/model/nodes/patching.ts';
import { isDrained } from '../../../../shared/model/states.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource } from '../source.ts';

/** The command renews the label three times in this span. */
const SILENCE_MS = 60_000;

type Mark = { readonly node: Node; readonly value: string; readonly sinceMs: number };

const problemOf = ({ node, sinceMs }: Mark): Found => ({
  code: 'patch-unfinished',
  kind: 'node',
  objectId: node.id,
  name: nodeName(node),
  sinceMs,
  reason: `a patch of this server has stopped before its end${isDrained(node) ? ', and the node is drained' : ''}`,
  command: skeinCommand('cluster', 'patch'),
});

export function unfinishedPatches(
  context: Pick<ProblemsContext, 'store' | 'nowMs'>,
): ProblemSource {
  let marks: readonly Mark[] = [];
  let isStale = true;
  function markOf(node: Node): readonly Mark[] {
    const value = node.spec.annotations.labels[LABELS.patching.key];
    if (value === undefined) return [];
    const known = marks.find((each) => each.node.id === node.id && each.value === value);
    return [{ node, value, sinceMs: known?.sinceMs ?? millisOf(node.meta.updatedAt) }];
  }
  return {
    subject: 'unfinished patches',
    ignoresTasks: true,
    notInConditions: true,
    needsLeader: true,
    onChanges: (changes) => {
      isStale ||= changes.some(({ kind }) => kind === 'node');
    },
    read: () => {
      if (isStale) marks = context.store.view((view) => [...view.nodes.all()].flatMap(markOf));
      isStale = false;
      const left = marks.filter(
        ({ value, sinceMs }) => value === PATCH_STOPPED || context.nowMs() - sinceMs > SILENCE_MS,
      );
      return { found: left.map(problemOf) };
    },
  };
}
