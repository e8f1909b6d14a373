/** Deploys with jobs as users type them, on a manager with simulated tasks. Each test has a stack of its own. */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { startWithConsole } from '../../../../test/support/http-api.ts';
import { Nodes } from '../../../../test/support/nodes.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { isAbandoned } from '../../../shared/model/job-runs.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { connect, listReleases } from '../../api.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { openProject } from '../testing/stack-project.ts';

const directory = await mkdtempDisposable(join(tmpdir(), 'skein-phases-'));
const nodes = new Nodes(directory.path);
await startWithConsole(nodes, 'a');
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

  test('[RLS10] a timeout leaves the attempt running, and the next deploy waits for that one', async () => {
    await using project = await openProject(socket);
    const file = app(1, { runMs: 5000 });
    await assert.rejects(project.deploy(file, '--timeout=2500ms', 'slow'), { exitCode: 3 });
    await assert.rejects(specOf('slow_web'), /not found/);
    await project.deploy(file, 'slow');
    assert.deepEqual(
      (await tasksOf('slow_migrate')).map(({ status }) => status.state),
      [TaskState.COMPLETE],
    );
    assert.equal(await imageOf('slow_web'), 'app:1');
  });

  test('[RLS10] a rollback waits for the attempt that runs, until it is stopped', async () => {
    await using project = await openProject(socket);
    const job = { more: 'deploy: { mode: replicated-job, restart_policy: { condition: any } }' };
    await project.deploy(app(1, job), 'hung');
    const terminal = new FakeTerminal();
    const file = await project.write('compose.yaml', app(2, { ...job, runMs: 600_000 }));
    const words = ['-c', file, '--resolve-image=never', '--timeout=3s', '--atomic', 'hung'];
    await assert.rejects(project.run('stack:deploy', words, terminal), {
      message: /did not finish: job hung_migrate did not end in time.*service stop hung_migrate/,
    });
    assert.match(terminal.stderr, /job hung_migrate is still running/);
    assert.ok(isAbandoned(await specOf('hung_migrate')));
    await project.run('service:stop', ['hung_migrate']);
    await project.run('stack:rollback', ['hung', '1']);
    assert.equal(await imageOf('hung_web'), 'app:1');
    assert.equal((await tasksOf('hung_migrate')).length, 1, 'stopping runs nothing');
  });

  test('[RLS6] an unchanged deploy that has waited marks the newest release as succeeded', async () => {
    await using project = await openProject(socket);
    const file = 'services: { web: { image: web } }';
    await project.deploy(file, '--detach', 'retry');
    await project.deploy(file, 'retry');
    assert.deepEqual(await history('retry'), ['succeeded, current']);
  });
});
