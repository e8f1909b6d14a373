import assert from 'node:assert/strict';
import { test } from 'node:test';
import Docker from 'dockerode';
import { removeEndedTasks } from './ended-tasks.ts';

const IN_PROGRESS = { statusCode: 409, message: 'removal of container abc is already in progress' };

const engineThatAnswers = (errors: object[]): Docker =>
  Object.assign(new Docker({ socketPath: '/nonexistent' }), {
    listContainers: async () => [{ Id: 'abc', Mounts: [] }],
    getContainer: () => ({
      remove: () => Promise.reject(Object.assign(new Error('no such container'), errors.shift())),
    }),
  });

test('a container that is already being removed is awaited', async () => {
  const errors = [IN_PROGRESS, IN_PROGRESS, { statusCode: 404 }];
  await removeEndedTasks(engineThatAnswers(errors), 'data', new AbortController().signal);
  assert.deepEqual(errors, []);
});

test('a removal that outlasts the deadline is reported', async () => {
  const removal = removeEndedTasks(engineThatAnswers([IN_PROGRESS]), 'data', AbortSignal.abort());
  await assert.rejects(removal, /already in progress/);
});
