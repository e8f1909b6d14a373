/** Releases as users type them, on a manager with simulated tasks. Each test has a stack of its own. */
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { inspect } from 'node:util';
import { promisify } from 'node:util';
import { HttpApi, startWithConsole } from '../../../../test/support/http-api.ts';
import { longTest, RUNS_LONG } from '../../../../test/support/long.ts';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { until } from '../../../../test/support/until.ts';
import { SKEIN } from '../../../../test/support/skein-command.ts';
import { holds } from '../../../shared/client/deploy/versions.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { connect, createToken, listReleases, scaleService } from '../../api.ts';
import { FakeDocker } from '../../cli/images/testing/fake-docker.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { openProject } from '../testing/stack-project.ts';

const directory = await mkdtempDisposable(join(tmpdir(), 'skein-releases-'));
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

const QUICK = 'deploy: { update_config: { monitor: 200ms } }';
const CRASH = 'labels: { skein.sim.run-ms: "0", skein.sim.exit-code: "1" }';
/** A crash pauses an update only within its monitor period, also on a busy machine. */
const PATIENT = 'deploy: { update_config: { monitor: 30s, failure_action: pause } }';
const plain = (version: number, more = ''): string =>
  `services: { web: { image: "web:${version}", ${more === CRASH ? PATIENT : QUICK}, ${more} } }`;
const routed = (route: string, monitor: string, more = ''): string =>
  `services: { web: { image: web, x-skein: { routes: ["${route}"] }, deploy: {
    update_config: { monitor: ${monitor}, failure_action: rollback }, rollback_config: { monitor: 200ms } }, ${more} } }`;

const containerNamed = async (name: string) => containerOf((await findService(control, name)).spec);
const outcomes = async (stack: string) =>
  (await listReleases(cluster, stack)).map(({ outcome }) => outcome).toReversed();

const skeinIn =
  ({ path }: { readonly path: string }) =>
  (...words: string[]) =>
    promisify(execFile)(SKEIN, words, {
      cwd: path,
      env: { ...process.env, SKEIN_SOCKET: socket, XDG_CACHE_HOME: path },
    });

const client = async (role: 'viewer' | 'deployer') =>
  new HttpApi(
    manager,
    (
      await createToken(cluster, {
        name: role,
        role,
        stack: 'own',
        imagesFrom: role === 'deployer' ? ['staging'] : [],
      })
    ).bearer,
  );

const shop = (version: number): string => `
x-app: &app { build: ., environment: { VERSION: "${version}" }, secrets: [key], configs: [site], ${QUICK} }
services: { web: *app, worker: *app }
secrets: { key: { file: key.txt } }
configs: { site: { content: "site ${version}" } }
`;

const withMigration = (version: number, exitCode: number): string => `
services:
  migrate:
    image: web:${version}
    labels: { skein.sim.run-ms: "0", skein.sim.exit-code: "${exitCode}" }
    deploy: { mode: replicated-job, restart_policy: { condition: none } }
  web: { image: "web:${version}", ${QUICK}, depends_on: { migrate: { condition: service_completed_successfully } } }
`;

describe('releases', { concurrency: 10 }, () => {
  test('[RLS1] [RLS3] [CHG28] [CHG50] after three releases and a prune, a rollback without files restores the first', async () => {
    using docker = new FakeDocker(directory.path);
    await using project = await openProject(socket);
    const git = (...args: string[]): string =>
      execFileSync(
        'git',
        [
          '-c',
          'user.name=a',
          '-c',
          'user.email=a@example.com',
          '-c',
          'commit.gpgsign=false',
          ...args,
        ],
        { cwd: project.path, encoding: 'utf8' },
      );
    await project.write('Dockerfile', 'FROM scratch\n');
    await project.write('compose.yaml', shop(1));
    git('init', '-q');
    git('add', '.');
    git('commit', '-qm', 'First');
    const both = (stack: string) =>
      Promise.all([`${stack}_web`, `${stack}_worker`].map(containerNamed));
    const deployed = [];
    for (const version of [1, 2, 3]) {
      await docker.prepare(
        [Buffer.from(`code ${version}`)],
        process.arch === 'x64' ? 'amd64' : process.arch,
      );
      await project.write('key.txt', `key ${version}`);
      await project.deploy(shop(version), '-m', `version ${version}\u001B[2J`, 'shop');
      deployed.push(await both('shop'));
    }
    assert.equal(new Set(deployed.map(([web]) => web?.image)).size, 3);
    await using laptop = await openProject(socket);
    assert.deepEqual((await cluster.images.PruneImages({ all: true })).removed, []);
    assert.match(
      (await laptop.run('stack:rollback', ['--dry-run', 'shop', '1'])).stdout,
      /env: change VERSION/,
    );
    assert.deepEqual(await both('shop'), deployed[2]);
    docker.takeCalls(/./);
    await laptop.run('stack:rollback', ['shop', '1']);
    assert.deepEqual(await both('shop'), deployed[0]);
    const { secret } = await control.GetSecret({
      secretId: (await containerNamed('shop_web')).secrets[0]?.secretId,
    });
    assert.ok(holds(secret?.spec.annotations.labels ?? {}, Buffer.from('key 1')));
    const commit = git('rev-parse', '--short=7', 'HEAD').trim();
    const { stdout } = await laptop.run('stack:history', ['shop']);
    assert.match(
      stdout,
      new RegExp(`^4 .*@.* ${commit} +web, worker +succeeded \\(rollback to 1\\), current`, 'm'),
    );
    assert.match(stdout, new RegExp(`^3 .* ${commit}-dirty .* succeeded +version 3`, 'm'));
    assert.ok(!stdout.includes('\u001B'));

    // Its tasks never start, so the leader gives it no outcome.
    const slow = shop(9).replace(
      'build: .',
      'build: ., labels: { skein.sim.prepare-ms: "600000" }',
    );
    await project.deploy(slow, '--detach', '--images-from', 'shop:2', 'live');
    assert.deepEqual(
      (await both('live')).map(({ image, env }) => [image, env]),
      deployed[1]?.map(({ image }) => [image, ['VERSION=9']]),
    );
    assert.deepEqual(docker.takeCalls(/./), [], 'neither a rollback nor a promotion builds');
    await assert.rejects(
      project.deploy(shop(9), '--images-from', 'live', 'next'),
      /newest release, 1, has the outcome unverified/,
    );
    await assert.rejects(
      project.deploy(shop(9).replace('worker', 'mail'), '--images-from', 'shop', 'next'),
      /release 4 has no service mail/,
    );

    await docker.prepare([Buffer.from('code 2')], process.arch === 'x64' ? 'amd64' : process.arch);
    await project.deploy(shop(2), 'same');
    const built = await both('same');
    await project.deploy(shop(2), '--refuse-dangerous', '--images-from', 'shop:2', 'same');
    assert.deepEqual(await both('same'), built, 'a promotion of the same image is no change');
    const promoted = await both('live');
    await project.deploy(slow, '--detach', 'live');
    assert.deepEqual(await both('live'), promoted, 'nor is a build of the promoted image');

    const withArgs = (args: string): string =>
      shop(2).replace('build: .', `build: { context: ., args: [${args}] }`);
    const promote = (args: string, source: string) =>
      project.deploy(withArgs(args), '--images-from', source, 'same');
    await promote('API=live', 'shop:2');
    await project.deploy(withArgs('API=staging, KEY=k, DATE=1'), 'staged');
    await assert.rejects(
      promote('API=live, KEY=k', 'staged:1'),
      /same_web .* other build arguments: API(,| and) DATE\./,
    );
    await promote('API=staging, KEY=k, DATE=1, NEW=1', 'staged:1');
    const history = await cluster.releases.ListReleases({ stack: 'staged' });
    const { services } = await control.ListServices({});
    const { buildArguments } = await cluster.releases.ListBuildArguments({
      stack: 'staged',
      number: 1,
    });
    for (const { digest } of buildArguments)
      assert.ok(!inspect([history, services], { depth: null }).includes(digest.slice(0, 32)));
    await laptop.run('stack:rm', ['staged']);

    const id = /sha256:(.{12})/.exec(deployed[2]?.[0]?.image ?? '')?.[1];
    await laptop.run('service:update', ['--detach', `--image=shop/web@${id}`, 'shop_web']);
    assert.equal((await containerNamed('shop_web')).image, deployed[2]?.[0]?.image);

    await laptop.run('stack:rm', ['shop']);
    assert.deepEqual(await outcomes('shop'), []);
    await until(
      'the tasks have stopped, and their images are pruned',
      60_000,
      async () => (await cluster.images.PruneImages({ all: true })).removed.length > 0,
    );
  });

  longTest(
    '[RLS1] each rollback goes further back, also after scaling; an unchanged deploy is no release',
    async () => {
      await using project = await openProject(socket);
      for (const version of [1, 2, 3, 3]) await project.deploy(plain(version), 'back');
      assert.equal((await outcomes('back')).length, 3);
      await scaleService(cluster, (await findService(control, 'back_web')).id, 2);
      for (const image of ['web:2', 'web:1']) {
        await project.run('stack:rollback', ['back']);
        assert.equal((await containerNamed('back_web')).image, image);
      }
      await assert.rejects(
        project.run('stack:rollback', ['back']),
        /no earlier successful release/,
      );
      await assert.rejects(project.run('stack:rollback', ['back', '9']), /has no release 9/);
    },
  );

  test('[RLS94] a rollback after a refused deploy leaves the good release alone', async () => {
    await using project = await openProject(socket);
    const skein = skeinIn(project);
    for (const version of [1, 2]) await project.deploy(plain(version), 'typo');
    await project.write('compose.yaml', plain(3, 'restrat: always'));
    await assert.rejects(skein('deploy'), /unknown key/);
    await assert.rejects(skein('rollback', 'typo'), /release 2 runs.*skein stack rollback typo 1/);
    await using teammate = await openProject(socket);
    await teammate.deploy(plain(4), 'typo');
    await skein('rollback', 'typo');
    assert.equal((await containerNamed('typo_web')).image, 'web:2');
    await project.write('compose.yaml', plain(3));
    await skein('deploy', '--resolve-image=never', 'typo');
    await skein('rollback', 'typo');
    assert.equal((await containerNamed('typo_web')).image, 'web:2');
  });

  for (const [stack, text, words, error] of [
    ['syntax', 'name: syntax\nservices: { web: [', [], /is invalid/],
    ['unset', 'services: { web: { image: "${NO_TAG:?}" } }', ['unset'], /NO_TAG/],
    ['env', `name: env\n${plain(3)}`, ['--env-file=absent.env'], /absent\.env/],
    ['plan', plain(3), ['--images-from=absent', 'plan'], /absent/],
  ] as const) {
    if (!RUNS_LONG && stack !== 'syntax' && stack !== 'plan') continue;
    test(`[RLS94] a rollback on another computer knows of a refused deploy: ${stack}`, async () => {
      await using runner = await openProject(socket);
      await using other = await openProject(socket);
      for (const version of [1, 2]) await other.deploy(plain(version), stack);
      await runner.write('compose.yaml', text);
      await assert.rejects(skeinIn(runner)('deploy', ...words), { stderr: error });
      await assert.rejects(other.run('stack:rollback', [stack]), /just failed.*release 2 runs/);
      // A deploy that changes nothing ends the refusal too.
      await other.deploy(plain(2), stack);
      await other.run('stack:rollback', [stack]);
      assert.equal((await containerNamed(`${stack}_web`)).image, 'web:1');
    });
  }

  longTest(
    '[RLS7] --atomic also returns the services that did not fail, and removes new ones',
    async () => {
      await using project = await openProject(socket);
      const broken = `services:
      web: { image: "web:2", ${QUICK} }
      new: { image: new, ${CRASH}, deploy: { restart_policy: { delay: 10ms } } }`;
      await assert.rejects(project.deploy(broken, '--atomic', 'atomic'), {
        exitCode: 1,
        message: /\n\nNow: .*\n.*no successful release to go back to\nNext: .*$/,
      });
      await project.deploy(plain(1), '--prune', 'atomic');
      await assert.rejects(project.deploy(broken, '--atomic', 'atomic'), {
        exitCode: 5,
        message:
          /atomic_new has failed[^]*release 3 of stack atomic was rolled back\n\nNow: nothing is down\n.*release 2 is live again\nNext: .*$/,
      });
      assert.equal((await containerNamed('atomic_web')).image, 'web:1');
      await assert.rejects(containerNamed('atomic_new'), /not found/);
      assert.deepEqual(await outcomes('atomic'), ['failed', 'succeeded', 'failed']);
      await project.deploy(plain(3), 'atomic');
      await assert.rejects(project.deploy(broken, '--atomic', 'atomic'), { exitCode: 5 });
      await assert.rejects(
        project.run('stack:rollback', ['atomic']),
        /release 5 failed.*already runs/,
      );
    },
  );

  test('[RLS13] [RLS16] the leader checks a detached release, undoes it, and reports that', async () => {
    await using project = await openProject(socket);
    const isEnded = async (): Promise<boolean> =>
      (await listReleases(cluster, 'alone'))[0]?.checking === false;
    await project.deploy(plain(1), '--detach', 'alone');
    await until('the first release is checked', TIMEOUT_MS, isEnded);
    const broken = `services:
      web: { image: "web:2", ${QUICK} }
      new: { image: new, ${CRASH}, restart: "no" }`;
    await project.deploy(broken, '--detach', 'alone');
    await until('the second release is checked', TIMEOUT_MS, isEnded);
    assert.deepEqual(await outcomes('alone'), ['succeeded', 'failed']);
    assert.equal((await containerNamed('alone_web')).image, 'web:1');
    const { problems } = await cluster.problems.ListProblems({ stack: 'alone' });
    const { reason = '' } = problems.find(({ code }) => code === 'release-failed') ?? {};
    assert.match(reason, /^release 2 failed and was rolled back: service alone_new /);
  });

  test('[RLS150] [OPT15] an automatic rollback keeps a new allow, and names the sign-on that it undoes', async () => {
    await using project = await openProject(socket);
    await project.deploy(routed('undone.test:80,auth-forward=http://web/old', '200ms'), 'undone');
    const terminal = new FakeTerminal();
    const file = await project.write(
      'compose.yaml',
      routed('undone.test:80,auth-forward=http://web/new,allow=::1', '30s', CRASH),
    );
    await assert.rejects(
      project.run('stack:deploy', ['-c', file, '--resolve-image=never', 'undone'], terminal),
      { exitCode: 5 },
    );
    assert.match(terminal.stderr, /route undone.test returns to its earlier auth/);
    await assert.rejects(
      project.run('stack:rollback', ['undone']),
      /route undone.test loses its allow/,
    );
  });

  longTest('after two bad releases, the suggested command returns to the good one', async () => {
    await using project = await openProject(socket);
    await project.deploy(plain(1), 'twice');
    await assert.rejects(project.deploy(plain(2, CRASH), 'twice'), { exitCode: 4 });
    const terminal = new FakeTerminal();
    const file = await project.write('compose.yaml', plain(3, CRASH));
    await assert.rejects(
      project.run('stack:deploy', ['-c', file, '--resolve-image=never', 'twice'], terminal),
      {
        exitCode: 4,
        message: /\nNext: go back with "skein stack rollback twice 1", or deploy a fix$/,
      },
    );
    assert.doesNotMatch(terminal.stderr, /skein \w+ rollback/);
    await project.run('stack:rollback', ['twice']);
    assert.equal((await containerNamed('twice_web')).image, 'web:1');
  });

  longTest(
    '[RLS5] a rollback passes over failed releases, runs no job, and does not wait for a failed one',
    async () => {
      await using project = await openProject(socket);
      for (const version of [1, 2]) await project.deploy(withMigration(version, 0), 'jobs');
      await assert.rejects(project.deploy(withMigration(3, 1), 'jobs'), /jobs_migrate/);
      assert.match(
        (await project.run('stack:rollback', ['--dry-run', 'jobs'])).stderr,
        /^Rollback to release 2 /,
      );
      const { jobStatus } = await findService(control, 'jobs_migrate');
      const { stderr } = await project.run('stack:rollback', ['jobs', '1']);
      assert.match(stderr, /jobs have run since release 1 \(jobs_migrate\)/);
      assert.equal((await containerNamed('jobs_web')).image, 'web:1');
      assert.deepEqual((await findService(control, 'jobs_migrate')).jobStatus, jobStatus);
    },
  );

  test('[RLS5] a service whose completion is awaited counts as a job, also after a rollback', async () => {
    await using project = await openProject(socket);
    for (const version of [1, 2, 3]) {
      const file = withMigration(version, 0).replace(/deploy: . mode.*/, 'restart: "no"');
      await project.deploy(file, '--detach', 'once');
      if (version === 1) continue;
      const { labels } = (await findService(control, 'once_web')).spec.annotations;
      assert.equal(labels['com.skein.skipped-jobs'], undefined);
      // Release 3 is the first rollback.
      const target = version === 2 ? '1' : '3';
      const { stderr } = await project.run('stack:rollback', ['--detach', 'once', target]);
      assert.match(stderr, /jobs have run since release . \(once_migrate\)/);
      assert.equal((await containerNamed('once_web')).image, 'web:1');
      assert.equal((await containerNamed('once_migrate')).image, `web:${version}`);
      assert.equal((await listReleases(cluster, 'once')).at(-1)?.current, true);
    }
  });

  longTest(
    '[RLS5] a rollback does not run a failed migration that has left the files',
    async () => {
      await using project = await openProject(socket);
      await project.deploy(plain(1), 'left');
      const failing = withMigration(2, 1).replace(/deploy: . mode.*/, 'restart: "no"');
      await assert.rejects(project.deploy(failing, 'left'), /left_migrate/);
      for (const version of [3, 4]) await project.deploy(plain(version), 'left');
      const { specVersion } = await findService(control, 'left_migrate');
      await project.run('stack:rollback', ['left']);
      assert.equal((await containerNamed('left_web')).image, 'web:3');
      assert.deepEqual((await findService(control, 'left_migrate')).specVersion, specVersion);

      await project.deploy(plain(5), '--prune', 'left');
      await project.run('stack:rollback', ['left', '3']);
      await assert.rejects(findService(control, 'left_migrate'), /not found/);
    },
  );

  test('[RLS4] [RLS6] other commands wait for a deploy and name it, unless they break its lock', async () => {
    await using project = await openProject(socket);
    await project.deploy(plain(1), '--detach', 'busy');
    const filters = { serviceIds: [(await findService(control, 'busy_web')).id] };
    await until(
      'the task runs',
      TIMEOUT_MS,
      async () =>
        (await control.ListTasks({ filters })).tasks[0]?.status.state === TaskState.RUNNING,
    );
    const stuck = assert.rejects(
      project.deploy(plain(2, 'labels: { skein.sim.prepare-ms: "600000" }'), 'busy'),
      /has taken over its lock/,
    );
    await until(
      'it is stored',
      TIMEOUT_MS,
      async () => (await containerNamed('busy_web')).image === 'web:2',
    );
    assert.deepEqual(await outcomes('busy'), ['succeeded', 'deploying']);
    await assert.rejects(project.deploy(plain(3), '--timeout=1ms', 'busy'), {
      code: 'timeout',
      message: /the deploy that \S+@\S+ started at/,
    });
    const terminal = new FakeTerminal();
    const removal = project.run('stack:rm', ['busy'], terminal);
    await until('the removal waits', TIMEOUT_MS, () =>
      terminal.stderr.includes('waiting for the deploy'),
    );
    assert.match(
      (await project.run('stack:rollback', ['--break-lock', 'busy'])).stderr,
      /web:2 -> web:1/,
    );
    await Promise.all([stuck, removal]);
    await assert.rejects(containerNamed('busy_web'), /not found/);
  });

  test('[RLS2] a token gets only the releases of its stack, and specs only if it may deploy', async () => {
    await using project = await openProject(socket);
    for (const stack of ['own', 'other'])
      await project.deploy(plain(1, 'environment: [PW=hunter2]'), '-d', stack);
    const [viewer, deployer] = [await client('viewer'), await client('deployer')];
    const listed = await viewer.call('Releases/ListReleases', { stack: 'own' });
    assert.deepEqual([listed.json.releases.length, listed.text.includes('hunter2')], [1, false]);
    const first = { stack: 'own', number: 1 };
    assert.equal((await viewer.call('Releases/GetRelease', first)).status, 403);
    assert.match((await deployer.call('Releases/GetRelease', first)).text, /PW=hunter2/);
    for (const call of Object.keys(cluster.releases)) {
      assert.equal((await deployer.call(`Releases/${call}`, { stack: 'other' })).status, 403, call);
    }
    assert.equal((await deployer.call('Releases/ListReleases', { stack: 'staging' })).status, 200);
    assert.equal(
      (await deployer.call('Releases/GetRelease', { stack: 'staging', number: 1 })).status,
      403,
    );
    const { json } = await deployer.call('Releases/LockStack', {
      stack: 'own',
      lockId: 'a',
      action: 'deploy',
      author: 'root',
    });
    assert.equal(json.holder.author, 'token deployer');
    const failure = {
      stack: 'own',
      lockId: 'b',
      action: 'deploy',
      renew: true,
      deployFailed: true,
    };
    assert.equal((await viewer.call('Releases/LockStack', failure)).status, 403);
    assert.ok((await deployer.call('Releases/LockStack', failure)).json.deployFailedAt);
  });
});
