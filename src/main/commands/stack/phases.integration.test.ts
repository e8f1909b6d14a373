/** Deploys with jobs as users type them, on a manager with simulated tasks. Each test has a stack of its own. */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { startWithConsole } from '../../../../test/support/http-api.ts';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { until } from '../../../../test/support/until.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { isAbandoned } from '../../../shared/model/job-runs.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { connect, createToken, listReleases } from '../../api.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { openProject } from '../testing/stack-project.ts';
import { ConsoleApi } from '../../../../test/support/console-api.ts';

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

  test('[RLS10] an attempt outlasts its deploy, and the next deploy and a rollback wait for it', async () => {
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
      message: /the rollback to release 2 did not finish/,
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
  });

  test('[RLS9] the console deploys in phases too', async () => {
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
