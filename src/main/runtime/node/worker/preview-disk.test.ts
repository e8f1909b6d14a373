import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { silentLog } from '../../../log.ts';
import { PreviewDisk } from './preview-disk.ts';

test('[PRV29] a node reserves space for previews, and frees it only after they have stopped', async () => {
  const steps: string[] = [];
  const stopped = Promise.withResolvers<void>();
  const disk = new PreviewDisk({
    reserve: {
      start: () => void steps.push('reserve'),
      stop: () => Promise.resolve(),
      makeRoom: async () => steps.push('free') > 0,
    },
    taskOf: (id) => Task.encode(Task.create({ annotations: { labels: { [id]: 'true' } } })),
    setDiskFull: (isFull) => {
      steps.push(isFull ? 'stop' : 'release');
      return stopped.promise;
    },
    log: silentLog,
  });
  disk.onRunning('ordinary');
  await disk.onRead(false);
  assert.deepEqual(steps.splice(0), []);
  disk.onRunning('com.skein.preview');
  disk.onRunning('com.skein.preview');
  const reading = disk.onRead(true);
  await nextTurn();
  assert.deepEqual(steps.splice(0), ['reserve', 'stop']);
  stopped.resolve();
  await reading;
  await disk.onRead(false);
  disk.onRunning('com.skein.preview');
  assert.deepEqual(steps, ['free', 'release', 'reserve']);
});
