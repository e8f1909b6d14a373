/** Waits until the entry nodes can answer a challenge: a failed validation counts against the authority's rate limit. */
import { setTimeout as sleep } from 'node:timers/promises';
import { whyOf } from '../../../shared/kit/why.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { entryNodeTest } from '../../../shared/model/routes/https-settings.ts';
import type { EntryNode } from '../../../shared/wire/gen/edge.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { View } from '../../cluster/store/view.ts';
import type { CertificatesContext } from './context.ts';
import { clusterSpecIn } from './settings.ts';

const POLL_MS = 250;
/** 30 s. A node may never report. */
const POLLS_MAX = 120;
/** Nodes report their listeners, but not which routes they have received. */
const DELIVERY_MS = 1000;

function readyEntryIds(view: View): string[] {
  const isEntry = entryNodeTest(clusterSpecIn(view));
  return [...view.nodes.all()]
    .filter(
      (node) => node.status.state === NodeStatusState.READY && !isEngineNode(node) && isEntry(node),
    )
    .map(({ id }) => id);
}

type Readiness = {
  /** Why no node can answer; undefined if one can. */
  readonly problem: string | undefined;
  readonly haveAllReported: boolean;
};

async function readiness({ store, entryNodes }: CertificatesContext): Promise<Readiness> {
  let nodes: readonly EntryNode[];
  try {
    nodes = await entryNodes();
  } catch (error) {
    return { problem: `cannot list the entry nodes: ${whyOf(error)}`, haveAllReported: false };
  }
  const reported = new Set(nodes.map(({ nodeId }) => nodeId));
  const http = nodes
    .flatMap(({ listeners }) => listeners)
    .filter(({ scheme }) => scheme === 'http');
  const cause = http[0] === undefined ? '' : `: ${http[0].error}`;
  return {
    problem: http.some(({ error }) => error === '')
      ? undefined
      : `no entry node listens for HTTP, which the authority's challenge needs${cause}`,
    haveAllReported: store.view(readyEntryIds).every((id) => reported.has(id)),
  };
}

/** @throws with the reason if no node listens for HTTP */
export async function challengesServed(
  context: CertificatesContext,
  signal: AbortSignal,
): Promise<void> {
  for (let polls = 1; ; polls += 1) {
    const { problem, haveAllReported } = await readiness(context);
    const isLast = polls === POLLS_MAX;
    if (problem === undefined && (haveAllReported || isLast)) break;
    if (isLast) throw new Error(problem);
    await sleep(POLL_MS, undefined, { signal });
  }
  await sleep(DELIVERY_MS, undefined, { signal });
}
