import assert from 'node:assert/strict';
import { test } from 'node:test';
import { versionProblem } from '../../../../shared/model/nodes/programs.ts';
import { Node, Task } from '../../../../shared/wire/gen/objects.ts';
import { NodeRole, NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { VolumeAbilities } from '../../../../shared/wire/gen/volume_jobs.ts';
import { VolumeRecord, VolumeSettings } from '../../../../shared/wire/gen/volume_records.ts';
import { ListNamedVolumesResponse } from '../../../../shared/wire/gen/volumes.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { updatePolicy, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { failingNftables, unusablePrograms } from './programs.ts';
import type { ProblemSource } from '../source.ts';
import { labContext } from '../testing/context.ts';

const nodeOf = (id: string, more: Init<Node> = {}): Node =>
  Node.create({
    id,
    status: { state: NodeStatusState.READY },
    description: { hostname: id },
    ...more,
  });

const listed = async (source: ProblemSource): Promise<string> =>
  (await source.read()).found.map(({ name, reason }) => `${name}: ${reason}`).join('\n');

test('[PRG3] a program is a problem only where a volume needs it', async () => {
  const lab = new LeaderLab();
  const problem = versionProblem('restic', '0.12.1');
  const tooOld = { hasRsync: true, programs: [{ name: 'restic', version: '0.12.1', problem }] };
  const reports: Record<string, Init<VolumeAbilities>> = { home: tooOld, other: tooOld, boss: {} };
  const source = unusablePrograms({
    ...labContext(lab),
    call: ({ write }) => {
      const nodes = Object.entries(reports).map(([nodeId, abilities]) => ({ nodeId, abilities }));
      return write(ListNamedVolumesResponse.encode(ListNamedVolumesResponse.create({ nodes })));
    },
  });
  const set = (settings: Init<VolumeSettings>): Promise<void> =>
    lab.write((tx) =>
      updatePolicy(tx, 'db', { settings: VolumeSettings.create(settings) }, lab.env.newId),
    );
  await lab.write((tx) => {
    for (const node of [
      nodeOf('home'),
      nodeOf('other'),
      nodeOf('boss', { role: NodeRole.MANAGER }),
    ])
      tx.nodes.create(node);
    volumeRecords.create(
      tx,
      'v',
      VolumeRecord.create({ name: 'db', source: 'db', home: { nodeId: 'home' } }),
    );
  });
  assert.equal(await listed(source), '');
  await set({ copies: { count: 1 } });
  assert.equal(await listed(source), '');
  reports['home'] = { ...tooOld, hasRsync: false };
  assert.match(
    await listed(source),
    /^home: cannot make standby copies of volume db: rsync is not installed.*$/,
  );
  reports['home'] = tooOld;
  await set({ backup: { to: 'vault' } });
  assert.match(
    await listed(source),
    /^home: cannot back up volume db: restic 0\.12\.1 is too old.*\nboss: .* as the leader: restic is not installed.*$/,
  );
  reports['home'] = reports['boss'] = { hasRsync: true, hasRestic: true };
  assert.equal(await listed(source), '');
});

test('[PRG3] a node with tasks that cannot write its nftables rules is listed with the cause', async () => {
  const lab = new LeaderLab();
  const source = failingNftables(labContext(lab));
  lab.store.watch(({ changes }) => source.onChanges?.(changes));
  const report = (...errors: string[]): Promise<void> =>
    lab.write((tx) => {
      const plugins = errors.map((name) => ({ type: 'NftablesError', name }));
      const { description } = nodeOf('a', { description: { hostname: 'a', engine: { plugins } } });
      tx.nodes.update({ ...(tx.nodes.get('a') ?? assert.fail()), description });
    });
  await lab.write((tx) => tx.nodes.create(nodeOf('a')));
  assert.equal(await listed(source), '');
  await report('Not a regular file');
  assert.equal(await listed(source), '');
  await lab.write((tx) => tx.tasks.create(Task.create({ id: 't', serviceId: 's', nodeId: 'a' })));
  assert.match(
    await listed(source),
    /^a: cannot write its nftables rules: Not a regular file; it has no virtual IPs/,
  );
  await report('nftables needs root');
  assert.equal(await listed(source), '');
  await lab.write((tx) => tx.nodes.create(nodeOf('b')));
  assert.match(await listed(source), /needs root/);
  await report();
  assert.equal(await listed(source), '');
});
