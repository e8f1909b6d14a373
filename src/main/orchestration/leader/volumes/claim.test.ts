import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { MountType } from '../../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import { bindingsOf, claimantOf } from '../../../workloads/volumes/bindings.ts';
import type { VolumeHolder } from '../../../workloads/volumes/inventory.ts';
import { policyModeOf, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { LeaderLab } from '../testing/lab.ts';
import { VolumeClaims, withUser } from './claim.ts';

/** Placement has chosen n1 for the first task of a new service. Nodes n1 and n4 share an engine. */
async function claimWith(holders: readonly VolumeHolder[]) {
  const lab = new LeaderLab();
  lab.lead(() => []);
  const mounts = [{ type: MountType.VOLUME, source: 'data', target: '/data' }];
  const task = { runtime: { case: 'container', value: { mounts } } } as const;
  const annotations = { name: 'db' };
  const mode = { case: 'replicated', value: { replicas: 1n } } as const;
  let isTaken = false;
  await lab.write((tx) => {
    for (const [id, name] of Object.entries({ n1: 'a', n2: 'b', n3: 'c', n4: 'a' })) {
      const plugins = [
        { type: 'Host', name },
        { type: 'Runtime', name: 'docker' },
      ];
      tx.nodes.create(Node.create({ id, description: { hostname: id, engine: { plugins } } }));
    }
    tx.services.create(Service.create({ id: 'db', spec: { annotations, task, mode } }));
    const owner = { serviceId: 'db', serviceAnnotations: annotations, slot: 1 };
    tx.tasks.create(Task.create({ id: 't', ...owner, spec: task }));
    const claims = new VolumeClaims(lab.env, { holders: () => holders });
    isTaken = claims.claim(tx, tx.tasks.get('t')!, tx.nodes.get('n1')!);
  });
  return lab.store.view((view) => {
    const record = volumeRecords.find(view, 'data')[0]?.value;
    return [isTaken, record?.mode ?? policyModeOf(view, 'data', 'data'), record?.home?.nodeId];
  });
}

const on = (...ids: string[]): VolumeHolder[] => ids.map((nodeId) => ({ nodeId, isLocal: true }));

test('[VOL5] a new service goes to the one machine that has its volume', async () => {
  assert.deepEqual(await claimWith([]), [true, VolumeMode.FOLLOW, 'n1']);
  assert.deepEqual(await claimWith(on('n2')), [false, VolumeMode.FOLLOW, 'n2']);
  assert.deepEqual(await claimWith(on('n4', 'n1')), [true, VolumeMode.FOLLOW, 'n1']);
});

test("[VOL5] with Swarm's defaults, a volume on several machines is loose, and one with driver options is not tracked", async () => {
  assert.deepEqual(await claimWith(on('n2', 'n3')), [false, undefined, undefined]);
  assert.deepEqual(await claimWith(on('n2', 'n1')), [true, VolumeMode.LOOSE, 'n1']);
  const nfs = [{ nodeId: 'n2', isLocal: false }];
  assert.deepEqual(await claimWith(nfs), [false, VolumeMode.PER_NODE, undefined]);
});

test('[OWN3] a record keeps the first stack that declares its volume', async () => {
  const lab = new LeaderLab();
  lab.lead(() => []);
  let record = VolumeRecord.create({ name: 'data' });
  const stacks: string[] = [];
  await lab.write((tx) => {
    for (const id of ['external', 'shop', 'blog']) {
      const labels = id === 'external' ? {} : { 'com.docker.stack.namespace': id };
      const mounts = [{ type: MountType.VOLUME, source: 'data', volumeOptions: { labels } }];
      const task = { runtime: { case: 'container', value: { mounts } } } as const;
      const annotations = { name: id };
      const mode = { case: 'replicated', value: { replicas: 1n } } as const;
      tx.services.create(Service.create({ id, spec: { annotations, task, mode } }));
      const owner = { serviceId: id, serviceAnnotations: annotations, slot: 1 };
      tx.tasks.create(Task.create({ id, ...owner, spec: task }));
      const row = tx.tasks.get(id)!;
      record = withUser(record, claimantOf(row), bindingsOf(tx, claimantOf(row))[0]!);
      stacks.push(record.stack);
    }
  });
  assert.deepEqual(stacks, ['', 'shop', 'shop']);
});
