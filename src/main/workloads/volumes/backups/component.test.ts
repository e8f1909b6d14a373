import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StoredBackupTarget } from '../../../../shared/wire/gen/backups.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import {
  VolumePolicy,
  VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { TermStore } from '../../../cluster/store/term-store.ts';
import { volumePolicies, volumeRecords } from '../stored.ts';
import { Backups } from './component.ts';
import { putTarget } from './stored.ts';
import { benchTerm } from './testing/term.ts';

test('[BAK22] a leader that stops cancels a running backup, and waits for its end', async () => {
  const lab = new LeaderLab();
  const restic = Promise.withResolvers<never>();
  const signals: (AbortSignal | undefined)[] = [];
  const backups = new Backups({
    ...benchTerm(),
    env: lab.env,
    client: () => ({
      Backup: (_, options) => (signals.push(options?.signal), restic.promise),
      Advance: async () => ({ isReached: true, isAlone: false }),
      Maintain: () => assert.fail(),
      CheckHookService: () => assert.fail(),
      RunHook: () => assert.fail(),
    }),
  });
  lab.lead(
    () => [],
    (term) => [backups.job({ ...term, store: new TermStore(term.store) })],
  );
  await lab.open();
  await lab.write((tx) => {
    const target = { name: 'vault', location: '/vault', id: 't' };
    const volume = { name: 'data', state: VolumeRecordState.BOUND, home: { nodeId: 'a' } };
    const settings = { backup: { to: 'vault', schedule: '* * * * *' } };
    tx.nodes.create(Node.create({ id: 'a' }));
    putTarget(tx, { ...StoredBackupTarget.create({ target, passphrase: 'p' }), secretId: 's' });
    volumeRecords.create(tx, 'data', VolumeRecord.create(volume));
    volumePolicies.create(tx, 'policy', VolumePolicy.create({ name: 'data', settings }));
  });
  // The scheduler's code is imported in real time.
  await import('./service.ts');
  for (let i = 0; i < 1000 && signals.length === 0; i += 1) await lab.pass(10_000);
  let isClosed = false;
  const closed = lab.close().then(() => (isClosed = true));
  await lab.pass(60_000);
  assert.deepEqual([signals.map((signal) => signal?.aborted), isClosed], [[true], false]);
  restic.reject(new Error('cancelled'));
  await closed;
});
