/** Services with data in the cluster of `useCluster`. No leader runs, so these write its tasks and records. */
import assert from 'node:assert/strict';
import { FakeTerminal } from '../../src/main/cli/testing/control-socket.ts';
import { ready, run, socket } from '../../src/main/commands/testing/typed.ts';
import { realEnv } from '../../src/main/env.ts';
import { bindRecords } from '../../src/main/workloads/volumes/node-data/stored.ts';
import { placeOf, volumeRecords } from '../../src/main/workloads/volumes/stored.ts';
import type { Cluster } from '../../src/shared/client/cluster.ts';
import { declaredSpecData } from '../../src/shared/model/data/data.ts';
import { Code, RpcError } from '../../src/shared/rpc/errors.ts';
import { readStack } from '../../src/shared/stack/in-memory.ts';
import { BindRecord } from '../../src/shared/wire/gen/mounts.ts';
import { Task } from '../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../src/shared/wire/gen/specs.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../src/shared/wire/gen/volume_records.ts';

export const stackOfFile = (file: object, name = 's') =>
  readStack({ name, files: { 'compose.yaml': JSON.stringify(file) } });

export const DEPLOY_FLAGS = ['-d', '--resolve-image', 'never', '-c', '-'];

export const deployFile = async (file: object, name = 's', ...flags: string[]): Promise<string> =>
  (
    await run(
      'stack:deploy',
      [...DEPLOY_FLAGS, ...flags, name],
      new FakeTerminal({ input: JSON.stringify(file) }),
    )
  ).stderr;

export const withOlderLeader = (cluster: Cluster): Cluster => ({
  ...cluster,
  consequences: {
    ...cluster.consequences,
    ListConsequences: () => Promise.reject(new RpcError(Code.UNIMPLEMENTED, 'unknown service')),
  },
});

/** Leaves two active nodes, m1 and w1, without services or data. */
export const emptyCluster = (): Promise<void> =>
  socket.store.update((tx) => {
    for (const table of [tx.tasks, tx.services])
      for (const id of [...table.all()].map((each) => each.id)) table.remove(id);
    for (const kind of [volumeRecords, bindRecords])
      for (const { id } of kind.all(tx)) kind.remove(tx, id);
    for (const node of Array.from(tx.nodes.all())) {
      const spec = { ...node.spec, availability: NodeSpecAvailability.ACTIVE };
      tx.nodes.update({ ...node, spec, status: { ...node.status, ...ready } });
    }
  });

/** Runs one task on each node. The first node becomes the home of data that has none. */
export const runOn = (
  service: string,
  nodeIds: readonly string[],
  mode: VolumeMode = VolumeMode.FOLLOW,
): Promise<void> =>
  socket.store.update((tx) => {
    const { id: serviceId, spec } = tx.services.byName(service) ?? assert.fail(service);
    for (const id of tx.tasks.byService(serviceId).map((task) => task.id)) tx.tasks.remove(id);
    const state = TaskState.RUNNING;
    const task = {
      serviceId,
      serviceAnnotations: spec.annotations,
      spec: spec.task,
      desiredState: state,
      status: { state },
    };
    for (const [at, nodeId] of nodeIds.entries())
      tx.tasks.create(Task.create({ ...task, id: realEnv.newId(), slot: at + 1, nodeId }));
    const home = placeOf(tx.nodes.get(nodeIds[0] ?? '') ?? assert.fail());
    const user = { service, slot: 1 };
    for (const { kind, name } of declaredSpecData(spec)) {
      if (kind === 'directory' && bindRecords.find(tx, service).length === 0)
        bindRecords.create(
          tx,
          realEnv.newId(),
          BindRecord.create({ ...user, path: name, home, isUsed: true }),
        );
      if (kind !== 'volume' || volumeRecords.find(tx, name).length > 0) continue;
      const record = {
        name,
        source: name,
        home,
        mode,
        state: VolumeRecordState.BOUND,
        users: [user],
      };
      volumeRecords.create(tx, realEnv.newId(), VolumeRecord.create(record));
    }
  });
