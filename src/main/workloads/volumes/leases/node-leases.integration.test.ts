import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as settled } from 'node:timers/promises';
import { NodeLeases } from '../../../../shared/wire/gen/volume_leases.ts';
import { silentLog } from '../../../log.ts';
import { WorkerLeases } from './node-leases.ts';

/** The volumes of each list of fences that a node sets when it starts with this file, and without a leader. */
async function fencedAtStart(file: Uint8Array | undefined): Promise<string[][]> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-leases-'));
  if (file !== undefined) await writeFile(join(directory.path, 'volume-leases.bin'), file);
  const leases = new WorkerLeases(directory.path, silentLog);
  const lists: string[][] = [];
  await leases.open();
  await leases.start({
    volumes: { serveLeases: () => undefined, askStandby: async () => false },
    hasDiskFailed: () => false,
    fence: async (fences) => {
      lists.push(fences.map(({ name }) => name));
      return new Map();
    },
  });
  await settled();
  await leases.stop();
  return lists;
}

test('[LEASE1] a node that starts keeps the fences in its file, and removes those that it had given up', async () => {
  const lease = { after: { seconds: 300 }, standbys: [{ nodeId: 'b' }] };
  const file = NodeLeases.encode(NodeLeases.create({ held: [{ name: 'data', lease }] }));
  assert.deepEqual(await fencedAtStart(undefined), []);
  assert.deepEqual(await fencedAtStart(file), [['data']]);
  assert.deepEqual(await fencedAtStart(new Uint8Array()), [[]]);
  await assert.rejects(fencedAtStart(file.subarray(0, 5)), /the file is damaged/);
});
