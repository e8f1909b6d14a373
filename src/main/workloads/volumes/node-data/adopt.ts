/** Gives the directory of a bind mount another node (BIND5). */
import { isWithin } from '../../../../shared/model/data/data.ts';
import { cleanPath } from '../../../../shared/model/tasks/docker-socket.ts';
import { dataBindsOf } from '../../../../shared/model/data/node-data.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { failedPrecondition, found } from '../../../../shared/rpc/refusals.ts';
import type {
  AdoptDirectoryRequest,
  AdoptDirectoryResponse,
  BindRecord,
} from '../../../../shared/wire/gen/mounts.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { VolumePlace } from '../../../../shared/wire/gen/volume_records.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { isSameMachine, nodesOfMachine } from '../machines.ts';
import { placeOf } from '../stored.ts';
import { hostnameOf } from './binds.ts';
import { bindRecords } from './stored.ts';

/** @throws RpcError unless exactly one host has the directory */
function homeOf(view: View, path: string, from: string): VolumePlace {
  const homes = bindRecords
    .all(view)
    .flatMap(({ value }) => (value.path === path && !value.isPortable ? (value.home ?? []) : []))
    .filter((home) => ['', home.nodeId, hostnameOf(view, home)].includes(from));
  const [first] = homes;
  if (first === undefined) {
    const where = from === '' ? '' : ` on node ${from}`;
    throw new RpcError(
      Code.NOT_FOUND,
      `cannot adopt directory ${path}: no service has used it as a bind mount${where}`,
    );
  }
  if (homes.every(({ nodeId }) => isSameMachine(view, first.nodeId, nodeId))) return first;
  const references = new Set(homes.map((home) => `${path}@${hostnameOf(view, home)}`));
  throw failedPrecondition(
    `cannot adopt directory ${path}: services use it on several nodes; name one of ${[...references].join(', ')}`,
  );
}

/** What is below the directory goes with it. Tasks that run elsewhere are replaced. */
export function adoptDirectory(
  tx: Transaction,
  request: AdoptDirectoryRequest,
  nowMs: number,
): AdoptDirectoryResponse {
  const path = cleanPath(request.path);
  const node = found(tx.nodes.get(request.nodeId), 'node', request.nodeId);
  const former = homeOf(tx, path, request.from);
  const records = bindRecords
    .all(tx)
    .filter(({ value }) => isWithin(value.path, path) && !value.isPortable)
    .filter(({ value }) => isSameMachine(tx, former.nodeId, value.home?.nodeId ?? ''));
  for (const { id, value } of request.dryRun ? [] : records) {
    const moved = { home: placeOf(node), since: timestampOf(nowMs), leftOn: undefined };
    bindRecords.update(tx, id, { ...value, ...moved, isUsed: !value.readonly });
    stopElsewhere(tx, value, node.id);
  }
  return {
    services: [...new Set(records.map(({ value }) => value.service))].toSorted(),
    from: isSameMachine(tx, former.nodeId, node.id) ? '' : hostnameOf(tx, former),
  };
}

function stopElsewhere(tx: Transaction, { service, slot }: BindRecord, nodeId: string): void {
  const ids = tx.tasks
    .bySlot(tx.services.byName(service)?.id ?? '', slot)
    .filter((row) => row.desiredState <= TaskState.COMPLETE && row.state <= TaskState.RUNNING)
    .filter((row) => row.nodeId !== '' && !isSameMachine(tx, nodeId, row.nodeId))
    .filter((row) => dataBindsOf(row.shared().spec).length > 0)
    .map(({ id }) => id);
  for (const id of ids) tx.tasks.patch(id, { desiredState: TaskState.SHUTDOWN });
}

/** Before a node is removed: its directories go to another node on the same host, if there is one. */
export function handOverDirectories(tx: Transaction, nodeId: string): void {
  const heir = nodesOfMachine(tx, nodeId).find(({ id }) => id !== nodeId);
  if (heir === undefined) return;
  for (const { id, value } of bindRecords.all(tx)) {
    if (value.home?.nodeId === nodeId)
      bindRecords.update(tx, id, { ...value, home: placeOf(heir) });
  }
}
