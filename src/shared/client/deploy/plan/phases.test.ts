import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import type { Store } from '../../../../main/cluster/store/transaction.ts';
import { ABANDONED_LABEL, withServiceLabel } from '../../../model/services/job-runs.ts';
import { Code, RpcError } from '../../../rpc/errors.ts';
import { readCompose, withFiles } from '../../../stack/testing/compose.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import {
  RestartPolicyRestartCondition,
  UpdateConfigFailureAction,
} from '../../../wire/gen/types.ts';
import type { Cluster } from '../../cluster.ts';
import { apply } from '../apply/apply.ts';
import { withStackLock } from '../apply/lock.ts';
import { plan, planDeploy } from './plan.ts';
import { applyRelease } from '../library.ts';
import { readState } from '../state.ts';
import type { DesiredStack, Plan } from '../steps.ts';
import { deployStack } from '../testing/deploy.ts';

const { NONE, ON_FAILURE } = RestartPolicyRestartCondition;

const compose = (services: string): DesiredStack =>
  readCompose([`services:\n${services}`], withFiles({}));
const after = (job: string): string =>
  `depends_on: { ${job}: { condition: service_completed_successfully } }`;
const app = (version: number, more = ''): DesiredStack =>
  compose(`
  migrate: { image: "app:${version}", ${more} }
  web: { image: "app:${version}", ${after('migrate')} }`);

async function inCluster(run: (cluster: Cluster, store: Store) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, (cluster) => run(cluster, socket.store));
}

const serviceIn = (store: Store, name: string): Service =>
  store.view((view) => view.services.byName(`shop_${name}`)) ?? assert.fail(`no service ${name}`);

const phasesOf = ({ phases = [] }: Plan): string[] =>
  phases.map(({ services }) => services.toSorted().join(' ').replaceAll('shop_', ''));

/** The plan while all services run, and all jobs have succeeded. */
async function planLive(cluster: Cluster, desired: DesiredStack): Promise<Plan> {
  const state = await readState(cluster, desired);
  return plan(desired, { ...state, idle: [], lastRuns: new Map() }, { prune: true });
}

const chain = (version: number): DesiredStack =>
  compose(`
  web: { image: "app:${version}", ${after('seed')} }
  seed: { image: "app:${version}", depends_on: [api] }
  api: { image: "app:${version}", ${after('migrate')} }
  migrate: { image: "app:${version}", depends_on: [db] }
  report: { image: "app:${version}", x-skein: { schedule: "@daily" } }
  cache: { image: "cache:${version}" }
  db: { image: "db:${version}" }`);

test('[RLS9] the phases follow the dependencies, and leave the other changes to the switch', () =>
  inCluster(async (cluster) => {
    assert.deepEqual(phasesOf(await planLive(cluster, chain(1))), ['cache db migrate', 'api seed']);
    await deployStack(cluster, chain(1));
    assert.deepEqual(phasesOf(await planLive(cluster, chain(1))), []);
    assert.deepEqual(phasesOf(await planLive(cluster, chain(2))), ['db', 'migrate', 'api', 'seed']);
  }));

test('[RLS9] a new service takes over a port before the switch only if a job depends on it', () =>
  inCluster(async (cluster) => {
    await deployStack(cluster, compose('  old: { image: db, ports: ["5432:5432"] }'));
    const renamed = (more: string): DesiredStack =>
      compose(`
  db: { image: db, ports: ["5432:5432"] }
  migrate: { image: app, ${more} }
  web: { image: app, ${after('migrate')} }`);
    assert.deepEqual(phasesOf(await planLive(cluster, renamed(''))), ['migrate']);
    assert.deepEqual(phasesOf(await planLive(cluster, renamed('depends_on: [db]'))), [
      'db migrate old',
    ]);
  }));

const awaitPhase = () => Promise.reject(new Error('the job has failed'));

test('[RLS9] a job whose update took effect as the leader changed is not run again', () =>
  inCluster(async (direct, store) => {
    await deployStack(direct, app(1));
    let updates = 0;
    const UpdateService: Cluster['control']['UpdateService'] = async (request) => {
      const response = await direct.control.UpdateService(request);
      if (response.service?.spec.annotations.name !== 'shop_migrate' || ++updates > 1)
        return response;
      // The run ends without success before the client has planned again.
      await store.update((tx) => {
        const job = serviceIn(store, 'migrate');
        tx.services.update({ ...job, spec: withServiceLabel(job.spec, ABANDONED_LABEL, 'true') });
      });
      throw new RpcError(Code.UNAVAILABLE, 'the leader has changed');
    };
    const cluster = { ...direct, control: { ...direct.control, UpdateService } };
    const replan = () => planDeploy(cluster, app(2));
    const web = serviceIn(store, 'web');
    const deployed = withStackLock(cluster, { stack: 'shop', action: 'deploy' }, async (lock) =>
      applyRelease(cluster, lock, {
        plan: await replan(),
        replan,
        awaitPhase,
        verify: () => assert.fail(),
      }),
    );
    await assert.rejects(deployed, /the job has failed/);
    assert.deepEqual([updates, serviceIn(store, 'web')], [1, web]);
  }));

test('[RLS11] jobs make one attempt, also if they were stored without a restart policy', () =>
  inCluster(async (cluster, store) => {
    const desired = compose(`
  report: { image: app, x-skein: { schedule: "@daily" } }
  patient: { image: app, restart: "on-failure:3", x-skein: { schedule: "@daily" } }
  migrate: { image: app }
  seed: { image: app, deploy: { mode: replicated-job } }
  web: { image: app, ${after('migrate')} }
  api: { image: app, ${after('seed')} }`);
    const policies = () =>
      ['report', 'migrate', 'seed'].map(
        (name) => serviceIn(store, name).spec.task.restart?.condition,
      );
    await deployStack(cluster, desired);
    assert.deepEqual(policies(), [NONE, NONE, NONE]);
    assert.equal(serviceIn(store, 'patient').spec.task.restart?.maxAttempts, 3);
    assert.deepEqual((await planLive(cluster, desired)).steps, []);
    // As they are stored before they get a schedule or a dependent.
    await apply(cluster, await planDeploy(cluster, desired, { isRollback: true }));
    await deployStack(cluster, desired);
    assert.deepEqual(policies(), [NONE, NONE, NONE]);
  }));

test('[RLS11] an awaited service may become a job and back, which changes nothing', async () => {
  const modes = ['', 'deploy: { mode: replicated-job }'];
  for (const [from, to] of [modes, modes.toReversed()]) {
    await inCluster(async (cluster) => {
      await deployStack(cluster, app(1, from));
      const { refusals, steps } = await planLive(cluster, app(1, to));
      assert.deepEqual([refusals, steps], [[], []]);
    });
  }
});

test('[RLS11] a migration that inherits the settings of a server still completes, and is not rolled back', () =>
  inCluster(async (cluster, store) => {
    await deployStack(
      cluster,
      app(1, 'restart: always, deploy: { update_config: { failure_action: rollback } }'),
    );
    const { task, update } = serviceIn(store, 'migrate').spec;
    assert.deepEqual(
      [task.restart?.condition, update?.failureAction],
      [ON_FAILURE, UpdateConfigFailureAction.PAUSE],
    );
  }));

test('[BAK60] a deploy stores after_restore, and then its service before the others', () =>
  inCluster(async (cluster) => {
    const desired = compose(`
  cron: { image: app }
  migrate: { image: app, depends_on: [db] }
  web: { image: app, ${after('migrate')} }
  db: { image: db, volumes: ["dump:/dump"] }
volumes:
  dump: { x-skein: { backup: { to: vault, after_restore: [load] } } }`);
    const planned = await planLive(cluster, desired);
    assert.deepEqual(
      planned.steps.map(({ name }) => name).filter((name) => name !== 'shop_default'),
      ['shop_dump', 'shop_db', 'shop_cron', 'shop_migrate', 'shop_web'],
    );
    assert.deepEqual(phasesOf(planned), ['cron db migrate']);
  }));
