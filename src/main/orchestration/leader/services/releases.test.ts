/**
 * Tests jobs that a stack's release runs, and the services that wait for them. The job is named
 * `web`, unless a test has one named `migrate`.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASES } from '../../../../shared/model/services/releases.ts';
import { stoppedSpec } from '../../../../shared/model/stopped.ts';
import { durationOf } from '../../../../shared/model/time.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { BeginReleaseRequest, LockStackRequest } from '../../../../shared/wire/gen/releases.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { withNextRun } from '../../../workloads/releases/jobs.ts';
import { lock } from '../../../workloads/releases/locks.ts';
import { begin, update } from '../../../workloads/releases/service.ts';
import { Fleet } from './testing/fleet.ts';
import { reportsOf } from '../../../workloads/volumes/locate.ts';

const stack = 'shop';
const labels = { 'com.docker.stack.namespace': stack };
const task = {
  restart: { condition: RestartPolicyRestartCondition.ON_FAILURE, delay: durationOf(3000) },
};
const replicas = (count: bigint): Init<ServiceSpec> => ({
  mode: { case: 'replicated', value: { replicas: count } },
});
const JOB: Init<ServiceSpec> = {
  annotations: { labels },
  task,
  mode: { case: 'replicatedJob', value: { totalCompletions: 1n, maxConcurrent: 1n } },
};
const KINDS = { job: JOB, 'service that runs once': { ...JOB, ...replicas(1n) } };

/**
 * Returns the control API calls with which a client locks the stack, begins a release and reports
 * its outcome.
 */
function clientOf(fleet: Fleet, lockId = 'a') {
  const context = { store: fleet.store, env: fleet.env, hasImage: () => true, reportsOf };
  const done = async <T>(call: Promise<T>): Promise<T> => {
    await fleet.pass(200);
    return call;
  };
  const renew = () =>
    done(lock(context, LockStackRequest.create({ stack, lockId, action: 'deploy' })));
  return {
    renew,
    begin: async (more: Init<BeginReleaseRequest> = { jobs: ['web'] }) => {
      await renew();
      await done(begin(context, BeginReleaseRequest.create({ stack, lockId, ...more })));
    },
    report: (number: number, outcome: string) =>
      done(
        update(context, {
          stack,
          lockId,
          number,
          outcome,
          error: '',
          failures: [],
          undone: false,
          stays: false,
          upgrades: [],
          answered: [],
        }),
      ),
  };
}

/** Returns a live set of the IDs of the tasks that start from now on. */
function startsIn(fleet: Fleet): ReadonlySet<string> {
  const started = new Set<string>();
  fleet.store.watch(({ changes }) => {
    for (const change of changes) {
      if (change.kind !== 'task' || change.action !== 'update') continue;
      if (change.object.state === TaskState.RUNNING && change.old.state < TaskState.RUNNING)
        started.add(change.object.id);
    }
  });
  return started;
}

async function edit(
  fleet: Fleet,
  name: string,
  to: (stored: Service) => ServiceSpec,
): Promise<void> {
  await fleet.write((tx) => {
    const stored = tx.services.get(name) ?? assert.fail();
    tx.services.update({ ...stored, spec: to(stored) });
  });
}

for (const [kind, spec] of Object.entries(KINDS)) {
  test(`[RLS10] [SVC73] a ${kind} of a failed release is not retried, by any leader`, async () => {
    const fleet = new Fleet();
    const client = clientOf(fleet);
    await client.begin();
    void fleet.apply('crash 100', spec);
    await fleet.pass(1500);
    assert.equal(fleet.created, 2, 'a retry waits');
    const started = startsIn(fleet);
    await client.report(1, 'failed');
    fleet.begin();
    await fleet.pass(60_000);
    assert.deepEqual([started.size, fleet.wanted], [0, []], fleet.print());
    void fleet.apply('done 100', spec);
    await fleet.pass(10_000);
    assert.equal(started.size, 1, 'an update runs it again');
  });

  test(`[RLS10] a running ${kind} continues after its deploy client is gone, but is not repeated after a drain`, async () => {
    const fleet = new Fleet(1n, 2);
    await clientOf(fleet).begin();
    void fleet.apply('done 600000', spec);
    await fleet.pass(5000);
    fleet.begin();
    await fleet.pass(2 * RELEASES.lockMs);
    assert.equal(fleet.running(), 1);
    fleet.setNode('n1', NodeStatusState.READY, NodeSpecAvailability.DRAIN);
    await fleet.pass(60_000);
    assert.deepEqual([fleet.running(), fleet.created], [0, 1], fleet.print());
  });
}

test("[RLS10] a release's job is still retried if the stack's lock could not be renewed because there was no leader", async () => {
  const fleet = new Fleet();
  const client = clientOf(fleet);
  await client.begin();
  void fleet.apply('crash 100', JOB);
  await fleet.pass(1000);
  fleet.depose();
  await fleet.pass(2 * RELEASES.lockMs);
  fleet.begin();
  for (let renewal = 0; renewal < 10; renewal += 1) {
    await fleet.pass(RELEASES.renewMs);
    await client.renew();
  }
  const started = startsIn(fleet);
  await fleet.pass(10_000);
  assert.ok(started.size > 0);
});

test('[RLS10] the job of a detached release is retried until a rollback', async () => {
  const fleet = new Fleet();
  const client = clientOf(fleet);
  await client.begin({});
  await client.report(1, 'succeeded');
  await client.begin();
  void fleet.apply('crash 100', JOB);
  await client.report(2, 'unverified');
  await fleet.pass(2 * RELEASES.lockMs);
  assert.equal(fleet.wanted.length, 1);
  await clientOf(fleet, 'b').begin({ restores: 1 });
  const started = startsIn(fleet);
  await fleet.pass(60_000);
  assert.equal(started.size, 0);
});

test('[SVC73] stopping a job ends its running task, and creates no new one', async () => {
  const fleet = new Fleet();
  void fleet.apply('done 600000', JOB);
  await fleet.pass(5000);
  await edit(fleet, 'web', ({ spec }) => stoppedSpec(spec));
  fleet.begin();
  await fleet.pass(60_000);
  assert.deepEqual([fleet.running(), fleet.created], [0, 1]);
});

const web = (count: bigint, forceUpdate = 0): Init<ServiceSpec> => ({
  ...replicas(count),
  task: { forceUpdate },
  annotations: { labels: { 'com.skein.depends-on.migrate': 'completed' } },
});

/** Updates `migrate` as the control service does. */
async function migrate(fleet: Fleet, image: string): Promise<void> {
  const { annotations } = fleet.store.head((view) => {
    const stored = view.services.get('migrate') ?? assert.fail();
    return withNextRun(view, stored, stored.spec);
  });
  void fleet.apply(image, { ...JOB, annotations }, 'migrate');
  await fleet.pass(5000);
}

async function afterFailedMigration(): Promise<Fleet> {
  const fleet = new Fleet();
  void fleet.apply('done 100', JOB, 'migrate');
  void fleet.apply('old', web(2n));
  await fleet.pass(5000);
  await migrate(fleet, 'crash 100');
  await migrate(fleet, 'crash 200');
  return fleet;
}

test("[SVC72] a service's old version can restart, scale and change node while a newer run of the job that it depends on fails", async () => {
  const fleet = await afterFailedMigration();
  fleet.endTask(fleet.wanted[0] ?? '', TaskState.FAILED);
  fleet.begin();
  fleet.setNode('n1', NodeStatusState.READY, NodeSpecAvailability.DRAIN);
  await fleet.pass(10_000);
  assert.equal(fleet.running('old'), 2, fleet.print());
  const started = startsIn(fleet);
  void fleet.apply('old', web(3n, 1));
  await fleet.pass(30_000);
  assert.equal(fleet.wanted.filter((id) => started.has(id)).length, 3, fleet.print());
  void fleet.apply('new', web(3n, 1));
  await fleet.pass(30_000);
  assert.deepEqual([fleet.running('old'), fleet.running('new')], [3, 0]);
});

const isUp = ({ state }: { readonly state: TaskState }): boolean => state === TaskState.RUNNING;

test('[SVC74] old tasks are restarted while the new spec waits for a job, and are replaced once it completes', async () => {
  const fleet = await afterFailedMigration();
  for (const image of ['between', 'new']) {
    void fleet.apply(image, web(2n));
    await fleet.pass(5000);
  }
  for (let crash = 0; crash < 2; crash += 1) {
    for (const row of fleet.store.head((view) => view.tasks.byService('web')))
      if (row.state === TaskState.RUNNING) fleet.endTask(row.id, TaskState.FAILED);
    await fleet.pass(1000);
    assert.equal(fleet.running(), 0, 'the restart delay applies');
    fleet.begin();
    await fleet.pass(10_000);
    assert.deepEqual([fleet.running('old'), fleet.running()], [2, 2], fleet.print());
  }
  let most = 0;
  fleet.store.watch(() => {
    most = Math.max(
      most,
      fleet.store.head((view) => view.tasks.byService('web').filter(isUp).length),
    );
  });
  await migrate(fleet, 'done 100');
  await fleet.pass(30_000);
  assert.deepEqual([fleet.running('new'), fleet.running(), most], [2, 2, 2], fleet.print());
});
