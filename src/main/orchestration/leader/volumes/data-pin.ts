/** Where a task's volumes, directories and changed files let it run, and why it waits if they let it run nowhere (BIND4, ANON2). */
import type { Env } from '../../../../shared/kit/env.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import type { Claimant } from '../../../../shared/model/data/data.ts';
import { staysOnWatchedHost, watchedPathOf } from '../../../../shared/model/data/host-watchers.ts';
import { BIND_LABEL } from '../../../../shared/model/data/node-data.ts';
import { isAvailable, isOnlyDrained } from '../../../../shared/model/nodes/node-status.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { bindingsOf, claimantOf } from '../../../workloads/volumes/bindings.ts';
import { isSameMachine, nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { isGathering } from '../../../workloads/volumes/moves/wishes.ts';
import {
  bindsOf,
  hostnameOf,
  newBindRecord,
  type Tie,
  tiesOf,
  writeBindRecord,
} from '../../../workloads/volumes/node-data/binds.ts';
import { staysWithBinds } from '../../../workloads/volumes/node-data/stored.ts';
import { placeOf } from '../../../workloads/volumes/stored.ts';
import { gatheringText, type Pin, pinOf, whyNotOn } from './pin.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { volumeHolderIn } from './anonymous.ts';
import { withKeptAddress } from './address-pin.ts';
import { withHolders } from './holder-pin.ts';
import { withFileTies, withLostFiles } from './file-pin.ts';

/** The nodes that have a task's data; undefined if it has none yet. */
export function homesOf(view: View, claimant: Claimant): readonly string[] | undefined {
  const { homes, preferred } = dataPinOf(view, claimant);
  return homes ?? (preferred === undefined ? undefined : [preferred]);
}

/** The pin of the named volumes, narrowed to the host that has the directories and the changed files. */
export const dataPinOf = (view: View, claimant: Claimant): Pin =>
  [
    withDirectories,
    withFileTies,
    withLostFiles,
    withHolders,
    withWatchedHost,
    withKeptAddress,
  ].reduce((pin, rule) => rule(view, claimant, pin), pinOf(view, claimant));

function withDirectories(view: View, claimant: Claimant, ofVolumes: Pin): Pin {
  const [tie, ...others] = tiesOf(view, claimant);
  if (tie === undefined || ofVolumes.homes?.length === 0) return ofVolumes;
  const hostname = hostnameOf(view, tie.home);
  const lead = `${CAUSE_WORDS.directory}${tie.path} (a bind mount), which is on node ${hostname}`;
  const nowhere = (problem: string): Pin => ({ homes: [], preferred: undefined, lead, problem });
  const nodes = nodesOfMachine(view, tie.home.nodeId);
  const matches = constraintTest(claimant.spec.placement?.constraints ?? []);
  const takesTask = (node: Node): boolean =>
    (isAvailable(node) || (ofVolumes.outlastsDrain === true && isOnlyDrained(node))) &&
    matches(node);
  if (!nodes.some(takesTask)) {
    const why = whyNotOn(view.nodes.get(tie.home.nodeId), matches);
    return nowhere(`${lead} ${why}. ${waysOut(tie)}`);
  }
  const apart = others.find(({ home }) => !isSameMachine(view, tie.home.nodeId, home.nodeId));
  if (apart !== undefined) {
    return nowhere(
      `${lead}, while directory ${apart.path} is on node ${hostnameOf(view, apart.home)}. Copy one of ` +
        'them to the other node and run: skein volume adopt DIRECTORY NODE',
    );
  }
  const homes = nodes.map(({ id }) => id).toSorted();
  if (ofVolumes.homes === undefined) return { homes, preferred: undefined, lead, problem: '' };
  if (ofVolumes.problem !== '' || ofVolumes.homes.some((id) => homes.includes(id))) {
    return { ...ofVolumes, homes: ofVolumes.homes.filter((id) => homes.includes(id)) };
  }
  const away = bindingsOf(view, claimant).find(({ record }) =>
    ofVolumes.homes?.includes(record?.value.home?.nodeId ?? ''),
  );
  const name = away?.name ?? 'VOLUME';
  if (away?.record !== undefined && isGathering(view, away.record))
    return nowhere(gatheringText(away.record.value));
  return nowhere(
    `${ofVolumes.lead}, while directory ${tie.path} is on node ${hostname}. Run "skein volume move ` +
      `${name} ${hostname}", or copy the directory and run: skein volume adopt ${tie.path} NODE`,
  );
}

/** Keeps a task without data on the host that its predecessor has watched (BIND16). */
function withWatchedHost(view: View, claimant: Claimant, ofData: Pin): Pin {
  if ((ofData.homes ?? ofData.preferred) !== undefined) return ofData;
  const service = view.services.get(claimant.serviceId);
  if (service === undefined || !staysOnWatchedHost(service.spec)) return ofData;
  const last = volumeHolderIn(view, service, view.tasks.byService(service.id));
  const matches = constraintTest(claimant.spec.placement?.constraints ?? []);
  const nodes = nodesOfMachine(view, last?.nodeId ?? '').filter(matches);
  const [node] = nodes;
  if (node === undefined) return ofData;
  const lead = `${CAUSE_WORDS.directory}${watchedPathOf(service.spec)} of the host that it watches, node ${placeOf(node).hostname}`;
  if (nodes.some(isAvailable))
    return { ...ofData, homes: nodes.map(({ id }) => id).toSorted(), lead };
  const problem = `${lead} ${whyNotOn(node, matches)}. To watch another node, constrain the service to it`;
  return { ...ofData, homes: [], lead, problem };
}

const waysOut = ({ path }: Tie): string =>
  `To use another node, copy or create the directory there and run: skein volume adopt ${path} NODE. ` +
  `If it holds no data to keep, set the service label ${BIND_LABEL}=unpinned`;

/** Gives the task's directories a tentative home, in the transaction that assigns it (BIND23). */
export function claimDirectories(tx: Transaction, row: TaskRow, node: Node, env: Env): void {
  for (const bind of bindsOf(tx, claimantOf(row))) {
    if (!staysWithBinds(tx, bind.service) || bind.own?.value.readonly === false) continue;
    writeBindRecord(tx, bind, newBindRecord(tx, bind, node, env.nowMs()), env.newId);
  }
}
