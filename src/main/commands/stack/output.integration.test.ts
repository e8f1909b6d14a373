/** What a deploy prints, on a manager with simulated tasks. Each test has a stack of its own. */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { startWithConsole } from '../../../../test/support/http-api.ts';
import { longTest } from '../../../../test/support/long.ts';
import { Nodes } from '../../../../test/support/nodes.ts';
import { asCommandError } from '../../cli/command-error.ts';
import { FakeDocker } from '../../cli/images/testing/fake-docker.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { openProject } from '../testing/stack-project.ts';

const directory = await mkdtempDisposable(join(tmpdir(), 'skein-output-'));
const nodes = new Nodes(directory.path);
await startWithConsole(nodes, 'a');
const docker = new FakeDocker(directory.path);
after(async () => {
  docker[Symbol.dispose]();
  await nodes.stop('a');
  await directory.remove();
});

const CRASH = { 'skein.sim.run-ms': '0', 'skein.sim.exit-code': '1' };
const JOB = { 'skein.sim.run-ms': '0' };
const QUICK = { update_config: { monitor: '100ms', parallelism: 0 } };
/** A crash pauses an update only within its monitor period, also on a busy machine. */
const PATIENT = { update_config: { monitor: '30s', parallelism: 0, failure_action: 'pause' } };

/** The shape of test/support/ordinary-app. */
function ordinary(migrate: object = JOB): object {
  const app = {
    build: '.',
    depends_on: { migrate: { condition: 'service_completed_successfully' } },
    deploy: QUICK,
  };
  return {
    web: app,
    worker: app,
    migrate: { build: '.', restart: 'no', labels: migrate, depends_on: ['db'] },
    report: { build: '.', 'x-skein': { schedule: '0 3 * * *' } },
    db: { image: 'postgres:15', uts: 'host' },
    redis: { image: 'redis:7', uts: 'host' },
  };
}

const many = (version: number, more: object = { deploy: QUICK }): object =>
  Object.fromEntries(
    Array.from({ length: 30 }, (_, at) => [`s${at}`, { image: `app:${version}`, ...more }]),
  );

const web = (image: string, labels = {}) => ({
  web: { image, labels, deploy: { ...QUICK, replicas: 50 } },
});

/** The lines that a user sees, including the error. */
async function deploy(stack: string, services: object, ...flags: readonly string[]) {
  await using project = await openProject(nodes.socket('a'));
  const file = await project.write('compose.yaml', JSON.stringify({ services }));
  const terminal = new FakeTerminal();
  const error = await project
    .run('stack:deploy', ['-c', file, '--resolve-image=never', ...flags, stack], terminal)
    .then(
      () => '',
      (thrown: unknown) =>
        `Error: ${(asCommandError(thrown) ?? assert.fail(String(thrown))).message}\n`,
    );
  const text = terminal.stderr + terminal.stdout + error;
  // A busy machine adds the status. A project's directory on a laptop adds the stack and the cluster.
  const lines =
    text.replaceAll(/^(?:\[\d+s\]| +(?:starts|stops) first).*\n/gm, '').split('\n').length - 1 + 2;
  return { text, lines };
}

const build = (code: string): Promise<void> =>
  docker.prepare([Buffer.from(code)], process.arch === 'x64' ? 'amd64' : process.arch);

describe('[RLS20] the output of a deploy', { concurrency: true }, () => {
  test('is brief for an application with a build and a migration, whether the deploy succeeds or fails', async () => {
    docker.write('progress', 'a line of Docker\n'.repeat(40));
    await build('one');
    assert.match((await deploy('app', ordinary())).text, /"uts" is ignored/);

    await build('two');
    const good = await deploy('app', ordinary());
    assert.ok(good.lines < 15, good.text);
    assert.match(good.text, /^ {4}stops first \(.*app_web, app_worker\): it declares no TCP port/m);
    assert.doesNotMatch(good.text, /a line of Docker|sha256|com\.skein|app_db|is ignored/);
    assert.deepEqual(good.text.match(/^\w+(?=\.\d: )/gm)?.toSorted(), [
      'app_migrate',
      'app_web',
      'app_worker',
    ]);

    assert.match(good.text, /^The new release is serving; still watching app_web, app_worker for/m);

    const same = await deploy('app', ordinary());
    assert.doesNotMatch(same.text, /new release/);
    assert.ok(same.lines < good.lines, same.text);
    assert.match((await deploy('app', ordinary(), '--verbose', '-d')).text, /a line of Docker/);

    await build('three');
    const failed = await deploy('app', ordinary(CRASH), '--atomic');
    assert.ok(failed.lines <= 30, failed.text);
    assert.equal(failed.text.match(/non-zero exit/g)?.length, 1, failed.text);
    assert.match(
      failed.text,
      /release 3 of stack app was rolled back\n\nNow: nothing is down\nRelease 3 has failed and was undone: release 2 is live again\nNext: fix app_migrate, .*: skein service ps .*\n$/,
    );

    docker.write(
      'docker',
      '#!/bin/sh\n[ "$2" = --help ] || [ "$1" != build ] || { seq 100; exit 1; }',
    );
    const broken = await deploy('app', ordinary());
    assert.ok(broken.lines <= 30, broken.text);
    assert.match(broken.text, /cannot build the image[^]* 100\nNo service was changed/);
  });

  longTest('is brief for thirty services, whether the deploy succeeds or fails', async () => {
    await deploy('many', many(1));
    const good = await deploy('many', many(2));
    assert.ok(good.lines < 13, good.text);
    const failed = await deploy('many', many(3, { labels: CRASH, deploy: PATIENT }));
    assert.ok(failed.lines <= 30, failed.text);
    assert.match(
      failed.text,
      /28 more services[^]*\nNext: go back with "skein stack rollback many 2"/,
    );
  });

  longTest('is brief for fifty replicas, also after a timeout', async () => {
    await deploy('wide', web('web:1'));
    const good = await deploy('wide', web('web:2'));
    assert.ok(good.lines < 13, good.text);
    const late = await deploy(
      'wide',
      web('web:3', { 'skein.sim.prepare-ms': '600000' }),
      '--timeout=1s',
    );
    assert.ok(late.lines <= 30, late.text);
    assert.match(
      late.text,
      /Error: .*did not converge in time[^]*\nNext: wait .*"skein stack rollback wide 2"/,
    );
  });
});
