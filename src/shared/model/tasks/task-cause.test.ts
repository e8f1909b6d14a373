import assert from 'node:assert/strict';
import { test } from 'node:test';
import { awaitsService, missingVolumeOf, taskCause, withoutOutput } from './task-cause.ts';

// Written out on purpose: released versions and Docker Engines have stored and sent these texts.
test('the errors of every version keep their causes', () => {
  for (const [err, cause] of [
    ['waits for db to start', 'dependency-pending'],
    ['waits for db to start, but there is no service db', 'dependency-blocked'],
    [
      'waits for db to start, but it failed: task: non-zero exit (137): out of memory',
      'dependency-failed',
    ],
    ['waits for db to be healthy, but it has ended', 'dependency-failed'],
    ['waits for db to complete, but it is started again whenever it ends', 'dependency-failed'],
    ['waiting for volume data, which is moving from a: waiting for its turn', 'volume-operation'],
    ['waiting for volume data, which is moving to b: copying, disk full', 'volume-wait'],
    ['waiting for directory /srv (a bind mount), which is on node a', 'directory-wait'],
    ['no suitable node (insufficient resources on 1 node)', 'insufficient-resources'],
    ['no suitable node (host-mode port already in use on 1 node)', 'host-port-in-use'],
    ['no suitable node (max replicas per node limit exceed)', 'max-replicas'],
    ['No such image: missing:1', 'image-unavailable'],
    ['task: non-zero exit (137): out of memory', 'out-of-memory'],
    ['dockerexec: unhealthy container; last check: "out of memory"', 'unhealthy'],
    ['waiting for the health check to pass within 5m; last check: "No such image"', 'health-wait'],
    ['start timeout: dockerexec: unhealthy container after 5m', 'health-timeout'],
    ['task: non-zero exit (1): dockerexec: unhealthy container', 'unhealthy'],
    ['process: unhealthy: No such image', 'unhealthy'],
    ['task: non-zero exit (1)', undefined],
  ] as const) {
    assert.equal(taskCause({ err }), cause, err);
  }
  assert.equal(missingVolumeOf('volume data is missing on node a, so the task'), 'data');
  const waits = 'waits for db to start; and for cache to be healthy';
  assert.deepEqual(
    ['db', 'cache', 'ache'].filter((name) => awaitsService(waits, name)),
    ['db', 'cache'],
  );
});

test('[TOK35] the errors of every version lose their output, and keep their causes', () => {
  for (const [kept, output] of [
    ['dockerexec: unhealthy container', '; last check: "a "quoted" passw…'],
    ['waiting for the health check to pass within 5m', '; last check: "password"'],
    ['waits for db to be healthy, but it failed: process: unhealthy', ': exit 1: line\npassword'],
    ['the before command failed: pg_dump exited with code 1', ': password'],
    ['starting container failed: exec', ': "redis-server password": executable file not found'],
  ] as const) {
    const err = withoutOutput(kept + output);
    assert.equal(err, `${kept} (details hidden)`);
    assert.equal(taskCause({ err }), taskCause({ err: kept + output }));
  }
  for (const text of ['task: non-zero exit (1)', 'restic exited with code 1; it affects a: b'])
    assert.equal(withoutOutput(text), text);
});
