/** Companions in a takeover: a hint at its end, and their removal before Docker manages again. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { listCompanions } from '../../../shared/client/nodes/companions.ts';
import { unequipNodes } from '../../../shared/client/nodes/equip.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import type { Journey } from './journey.ts';

const REMOVAL_MS = 60_000;

export async function equipNotes(cluster: Cluster): Promise<readonly string[]> {
  const engines = (await cluster.control.ListNodes({})).nodes.filter(isEngineNode);
  if ((await listCompanions(cluster, engines)).size === engines.length) return [];
  return [
    'To use exec, cp, port-forward, stored logs and usage on the Docker Engines, run "skein node ' +
      'equip --all --image IMAGE" with an image of Skein. It restarts no container.',
  ];
}

/** A companion that stays does no harm under Docker's managers, so it is only reported. */
export async function removeCompanions({ cluster, wait, report }: Journey): Promise<void> {
  const results = await unequipNodes(cluster, 'all', { ...wait, timeoutMs: REMOVAL_MS });
  for (const { hostname, result, message } of results) {
    if (result === 'unequipped') report(`Removed the companion of ${hostname} and its stored logs`);
    else if (result !== 'unchanged')
      report(`Cannot remove the companion of ${hostname}: ${message}`);
  }
}
