/** Deploys with jobs as users type them, on a manager with simulated tasks. Each test has a stack of its own. */
import assert from 'node:assert/strict';
import { mkdir, mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { startWithConsole } from '../../../../test/support/http-api.ts';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { until } from '../../../../test/support/until.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { isAbandoned } from '../../../shared/model/services/job-runs.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { connect, createToken, listReleases, rollbackService } from '../../api.ts';
import { apply } from '../../../shared/client/deploy/apply/apply.ts';
import { withCluster } from '../../cli/connection.ts';
import { planStack } from '../../cli/deploy/stack-plan.ts';
import { desiredStack } from '../../cli/stack-files.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { openProject } from '../testing/stack-project.ts';
import { ConsoleApi } from '../../../../test/support/console-api.ts';
import { longTest, RUNS_LONG } from '../../../../test/support/long.ts';

const directory = await mkdtempDisposable(join(tmpdir(), 'skein-phases-'));
const nodes = new Nodes(directory.path);
const manager = await startWithConsole(nodes, 'a');
const socket = nodes.socket('a');
const cluster = connect(socket);
const { control } = cluster;
after(async () => {
  cluster[Symbol.dispose]();
  await nodes.stop('a');
  await directory.remove();
});

type Migration = { readonly runMs?: number; readonly exitCode?: number; readonly more?: string };

const app = (version: number, { runMs = 0, exitCode = 0, more = '' }: Migration = {}): string => `
services:
  migrate:
    image: app:${version}
    labels: { skein.sim.run-ms: "${runMs}", skein.sim.exit-code: "${exitCode}" }
    ${more}
  web:
    image: app:${version}
    deploy: { update_config: { monitor: 200ms } }
    depends_on: { migrate: { condition: service_completed_successfully } }
`;

const pair = (version: number, labels: string): string => `
services:
  worker:
    image: app:${version}
    deploy: { labels: {}, update_config: { monitor: 200ms, failure_action: pause } }
  web:
    image: app:${version}
    labels: { ${labels} }
    deploy:
      update_config: { monitor: 5s, failure_action: rollback }
      rollback_config: { monitor: 200ms }
`;

const specOf = async (name: string) => (await findService(control, name)).spec;
const imageOf = async (name: string) => containerOf(await specOf(name)).image;
const tasksOf = async (name: string) =>
  (await control.ListTasks({ filters: { serviceIds: [(await findService(control, name)).id] } }))
    .tasks;
const history = async (stack: string) =>
  (await listReleases(cluster, stack))
    .map(({ outcome, current }) => `${outcome}${current ? ', current' : ''}`)
    .toReversed();

describe('phases', { concurrency: true }, () => {
  test('[RLS9] [SVC72] a failed migration changes no other service, and runs again in the next deploy', async () => {
    await using project = await openProject(socket);
    await project.deploy(app(1), 'fails');
    const web = await specOf('fails_web');
    for (const runs of [2, 3]) {
      await assert.rejects(project.deploy(app(2, { exitCode: 1 }), 'fails'), {
        exitCode: 1,
        message: /fails_migrate/,
      });
      assert.equal((await tasksOf('fails_migrate')).length, runs);
    }
    assert.deepEqual(await specOf('fails_web'), web);
    assert.deepEqual(await history('fails'), ['succeeded, current', 'failed', 'failed']);
    await project.run('service:restart', ['fails_web']);
  });

  for (const [stack, more] of [
    ['usual', ''],
    ['moded', 'deploy: { mode: replicated-job }'],
  ] as const) {
    if (!RUNS_LONG && stack !== 'usual') continue;
    test(`[RLS5] [RLS22] [RLS12] [CHG13] a failed migration (${stack}) is one problem, which a rollback ends without touching other services`, async () => {
      await using project = await openProject(socket);
      const [job, web] = [`${stack}_migrate`, `${stack}_web`];
      const problems = async () =>
        (await cluster.problems.ListProblems({})).problems
          .filter((problem) => problem.stack === stack)
          .map(({ code, command }) => `${code}: ${command}`);
      const running = async () => [await specOf(web), (await tasksOf(web)).map(({ id }) => id)];
      await project.deploy(app(1, { more }), stack);
      const before = await running();
      await assert.rejects(project.deploy(app(2, { more, exitCode: 1 }), stack));
      await until('it is a problem', TIMEOUT_MS, async () => (await problems()).length > 0);
      assert.deepEqual(await problems(), [`job-failed: skein logs --previous ${job}`]);
      assert.doesNotMatch((await project.run('service:ps', [job])).stderr, /rollback|paused/);

      const refusal = { message: new RegExp(`"skein stack rollback ${stack}"`) };
      await assert.rejects(project.run('service:rollback', [job]), refusal);
      await assert.rejects(project.run('service:update', ['--rollback', job]), refusal);
      await assert.rejects(rollbackService(cluster, (await findService(control, job)).id), refusal);

      await project.run('stack:rollback', [stack]);
      assert.deepEqual(await running(), before);
      await until('the problem ends', TIMEOUT_MS, async () => (await problems()).length === 0);
      const { stdout } = await project.run('stack:services', [stack]);
      assert.match(stdout, /idle \(failed /);
      assert.doesNotMatch(stdout, /paused/);

      const fixed = app(3, { more }).replace(/(web:\s+image: app):3/, '$1:1');
      await project.deploy(fixed, '--refuse-dangerous', stack);
      assert.deepEqual(await running(), before);
      assert.match((await project.run('stack:services', [stack])).stdout, /idle \(succeeded /);

      await assert.rejects(project.deploy(app(4, { more, exitCode: 1 }), '--atomic', stack));
      await project.run('service:update', ['--env-add', 'A=1', web]);
      assert.deepEqual(await problems(), []);
    });

    test(`[CHG9] a deploy says that its migration (${stack}) was stopped, and the next one runs it`, async () => {
      await using project = await openProject(socket);
      const name = `stop${stack}`;
      const stopped = assert.rejects(project.deploy(app(1, { more, runMs: 600_000 }), name), {
        message: /it was stopped before it completed; deploy again/,
      });
      await until('the migration runs', TIMEOUT_MS, async () => {
        const { tasks } = await control.ListTasks({});
        return tasks.some(
          ({ serviceAnnotations, status }) =>
            serviceAnnotations.name === `${name}_migrate` && status.state === TaskState.RUNNING,
        );
      });
      await project.run('service:stop', [`${name}_migrate`]);
      await stopped;
      await project.deploy(app(2, { more }), '--refuse-dangerous', name);
    });
  }

  test('[RLS20] a deploy prints no start for a task that it keeps, and names what stays on a failed release', async () => {
    await using project = await openProject(socket);
    await project.deploy(pair(1, ''), 'mixed');
    const labelled = await project.deploy(
      pair(1, '').replace('labels: {}', 'labels: { a: b }'),
      'mixed',
    );
    assert.doesNotMatch(labelled.stderr, /starting/);
    const file = await project.write(
      'compose.yaml',
      pair(2, 'skein.sim.run-ms: "0", skein.sim.exit-code: "1"'),
    );
    const words = ['-c', file, '--resolve-image=never', 'mixed'];
    await assert.rejects(
      project.run('stack:deploy', words),
      /was rolled back.*\nmixed_worker stays on the new release: [^]*\nNext: go back with "skein stack rollback mixed 2"/,
    );
  });

  longTest(
    '[RLS10] an attempt outlasts its deploy, and the next deploy and a rollback wait for it',
    async () => {
      await using project = await openProject(socket);
      const job = { more: 'deploy: { mode: replicated-job, restart_policy: { condition: any } }' };
      for (const version of [1, 2]) await project.deploy(app(version, job), 'hung');
      const file = app(3, { ...job, runMs: 600_000 });
      const first = assert.rejects(project.deploy(file, 'hung'), /has taken over its lock/);
      const attempt = await until('the migration runs', TIMEOUT_MS, async () =>
        (await tasksOf('hung_migrate')).find(
          ({ spec, status }) =>
            status.state === TaskState.RUNNING &&
            spec.runtime?.case === 'container' &&
            spec.runtime.value.image === 'app:3',
        ),
      );
      const terminal = new FakeTerminal();
      const words = ['-c', await project.write('compose.yaml', file), '--resolve-image=never'];
      const impatient = [...words, '--break-lock', '--timeout=200ms', '--atomic', 'hung'];
      await assert.rejects(project.run('stack:deploy', impatient, terminal), {
        exitCode: 3,
        message: /nothing was undone: job hung_migrate still runs, and is left to finish/,
      });
      assert.match(terminal.stderr, /job hung_migrate is still running/);
      assert.ok(isAbandoned(await specOf('hung_migrate')));

      const waiting = new FakeTerminal();
      const rollback = project.run('stack:rollback', ['hung'], waiting);
      await until('it waits', TIMEOUT_MS, () => waiting.stderr.includes('Waiting for job'));
      await project.run('service:stop', ['hung_migrate']);
      await Promise.all([first, rollback]);
      assert.equal(await imageOf('hung_web'), 'app:2');
      assert.deepEqual(
        (await tasksOf('hung_migrate')).map(({ id, status }) => [id, status.state]),
        [[attempt.id, TaskState.SHUTDOWN]],
      );
    },
  );

  longTest('[RLS9] the console deploys in phases too', async () => {
    const { bearer } = await createToken(cluster, { name: 'page', role: 'admin' });
    const page = new ConsoleApi(`http://127.0.0.1:${manager.console?.port}`, bearer);
    const deploy = async (text: string) => {
      const name = 'compose.yaml';
      const input = {
        stack: 'page',
        compose: [name],
        variables: {},
        prune: false,
        files: [{ name, text }],
      };
      return (await page.apply((await page.call('plan', input)).id)).at(-1);
    };
    assert.partialDeepStrictEqual(await deploy(app(1)), { outcome: 'deployed' });
    assert.partialDeepStrictEqual(await deploy(app(2, { exitCode: 1 })), { outcome: 'failed' });
    assert.equal(await imageOf('page_web'), 'app:1');
    assert.partialDeepStrictEqual(await deploy(app(3)), { outcome: 'deployed' });
  });

  test('[RLS6] an unchanged deploy that has waited marks the newest release as succeeded', async () => {
    await using project = await openProject(socket);
    const file = 'services: { web: { image: web } }';
    await project.deploy(file, '--detach', 'retry');
    await project.deploy(file, 'retry');
    assert.deepEqual(await history('retry'), ['succeeded, current']);
  });
});

const twoJobs = (exitCode: number, assets = '', action = 'rollback'): string => `
services:
  migrate: { image: app, labels: { skein.sim.run-ms: "0" }, volumes: ["./src:/app"] }
  assets:
    image: app
    labels: { skein.sim.run-ms: "0", skein.sim.exit-code: "${exitCode}" }
    depends_on: { migrate: { condition: service_completed_successfully } }
    ${assets}
  web:
    image: app
    volumes: ["./src:/app"]
    deploy: { update_config: { monitor: 200ms, failure_action: ${action} } }
    depends_on: { assets: { condition: service_completed_successfully } }
`;

/** Deploys `./src` as from another computer, so that later deploys send it too, and then changes it. */
async function withChangedSource(stack: string, text: string) {
  const project = await openProject(socket);
  await mkdir(join(project.path, 'src'));
  await project.write('src/code', '1');
  const terminal = new FakeTerminal();
  const files = {
    'compose-file': [await project.write('compose.yaml', text)],
    profile: [],
    strict: false,
  };
  const flags = {
    prune: false,
    'resolve-image': 'never',
    'dry-run': false,
    isRemote: true,
  } as const;
  const written = await desiredStack(stack, files, terminal, {
    cluster: () => assert.fail(),
    fetch: 'always',
  });
  const { plan } = await withCluster(socket, (remote) =>
    planStack(remote, written, flags, terminal),
  );
  await apply(cluster, plan);
  await project.deploy(text, stack);
  await project.write('src/code', '2');
  return project;
}

const releaseProblems = async (stack: string) =>
  (await cluster.problems.ListProblems({})).problems
    .filter((problem) => problem.stack === stack && problem.code === 'release-failed')
    .map(({ command }) => command);

describe('the sent files of a completed job', { concurrency: true }, () => {
  test('[RLS95] a later failure restarts the service with its own files, once', async () => {
    await using project = await withChangedSource('left', twoJobs(0));
    const { task } = await specOf('left_web');
    for (const message of [
      /restarted left_web with the earlier sent files\n\nNow: /,
      /left_assets/,
    ]) {
      await assert.rejects(project.deploy(twoJobs(1), 'left'), { exitCode: 1, message });
      assert.deepEqual((await specOf('left_web')).task, { ...task, forceUpdate: 1 });
      assert.deepEqual(await releaseProblems('left'), []);
    }
    await project.deploy(twoJobs(0), 'left');
    assert.deepEqual(await history('left'), [
      'succeeded',
      'failed',
      'failed',
      'succeeded, current',
    ]);
  });

  test('[RLS95] nothing restarts if the node has put the files back', async () => {
    const mount = 'volumes: ["./src:/app"]';
    await using project = await withChangedSource('both', twoJobs(0, mount));
    const web = await specOf('both_web');
    await assert.rejects(project.deploy(twoJobs(1, mount), 'both'), /both_assets/);
    assert.deepEqual(await specOf('both_web'), web);
    assert.deepEqual(await releaseProblems('both'), []);
  });

  for (const [stack, command, target] of [
    ['stays', 'stack:rollback', 'stays'],
    ['kept', 'service:restart', 'kept_web'],
  ] as const) {
    if (!RUNS_LONG && stack !== 'stays') continue;
    test(`[RLS96] files that stay are in the error, and a problem until ${command}`, async () => {
      await using project = await withChangedSource(stack, twoJobs(0, '', 'pause'));
      await assert.rejects(
        project.deploy(twoJobs(1, '', 'pause'), stack),
        /release 2 are live in \w+_web.*skein stack rollback/,
      );
      assert.deepEqual(await releaseProblems(stack), [`skein stack rollback ${stack}`]);
      await project.run(command, [target]);
      assert.equal((await specOf(`${stack}_web`)).task.forceUpdate, 1);
      assert.deepEqual(await releaseProblems(stack), []);
    });
  }

  longTest(
    '[RLS96] files that stay are a problem after an interrupted deploy, but not while the deploy runs',
    async () => {
      await using project = await withChangedSource('quit', twoJobs(0));
      const slow = twoJobs(1).replace('"0", skein', '"600000", skein');
      const ended = assert.rejects(project.deploy(slow, 'quit'));
      await until('the second job runs', TIMEOUT_MS, async () =>
        (await tasksOf('quit_assets')).some(({ status }) => status.state === TaskState.RUNNING),
      );
      assert.deepEqual(await releaseProblems('quit'), []);
      await cluster.releases.LockStack({
        stack: 'quit',
        lockId: 'other',
        action: 'deploy',
        force: true,
      });
      await ended;
      await until(
        'it is a problem',
        TIMEOUT_MS,
        async () => (await releaseProblems('quit')).length > 0,
      );
    },
  );
});
