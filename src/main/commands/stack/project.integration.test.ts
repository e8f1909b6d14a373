/** Commands in a project's directory. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { longTest } from '../../../../test/support/long.ts';
import { containerOf, withContainer } from '../../../shared/spec/edit.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import {
  type ControlSocketOptions,
  FakeTerminal,
  openControlSocket,
} from '../../cli/testing/control-socket.ts';
import { requireChosenFiles } from '../../cli/exec/run-from-files.ts';
import { clusterFiles } from '../../cli/up/cluster-files.ts';
import { writeRecord } from '../../cli/up/state.ts';
import { openProject } from '../testing/stack-project.ts';

const FILE = 'name: blog\nservices: { db: { image: "db:${TAG:-0}", environment: [A, B] } }';
const DEPLOY = ['--detach', '--resolve-image=never'];

async function enter(t: TestContext, options?: ControlSocketOptions) {
  const undo = new AsyncDisposableStack();
  t.after(() => undo.disposeAsync());
  const { path, store } = undo.use(await openControlSocket(options));
  const project = undo.use(await openProject(path));
  undo.adopt(process.cwd(), (before) => process.chdir(before));
  process.chdir(project.path);
  await project.write('compose.yaml', FILE);
  const running = (name: string): string => {
    const { image, env } = containerOf(
      store.view((view) => view.services.byName(name))?.spec ?? assert.fail(name),
    );
    return [image, ...env].join(' ');
  };
  return { ...project, store, running, socket: path };
}

test('the stack commands need no arguments', async (t) => {
  const { run, write, running } = await enter(t);
  await run('stack:deploy', DEPLOY);
  await write('compose.yaml', 'name: blog\nservices: { db: { image: other } }');
  assert.match((await run('stack:diff', ['--resolve-image=never'])).stdout, /db:0 -> other/);
  assert.match((await run('stack:deploy', DEPLOY)).stderr, /^Stack: blog \(compose.yaml\)/);
  await run('stack:rollback', ['--detach', '1']);
  assert.equal(running('blog_db'), 'db:0 A B');
  assert.equal((await run('stack:history', ['-q'])).stdout, '3\n2\n1\n');
  process.chdir(import.meta.dirname);
  for (const name of ['stack:deploy', 'stack:history', 'stack:rollback', 'stack:logs'] as const) {
    await assert.rejects(run(name), { exitCode: 2, message: /cannot find compose.yaml/ });
  }
});

test('[MNG170] an override file reaches a cluster only by name', async (t) => {
  const { run, write, running, socket } = await enter(t);
  await run('stack:deploy', DEPLOY);
  await write('compose.override.yaml', 'services: { db: { image: other }, mail: { image: a } }');
  for (const [name, words, typed] of [
    ['deploy', ['-m', "it's $new", 'blog'], String.raw`-m 'it'\''s $new' blog`],
    ['stack:deploy', ['--dry-run'], '--dry-run'],
    ['stack:diff', ['--prune'], '--prune'],
    ['build', ['db'], 'db'],
  ] as const) {
    const line = (files: string) =>
      `skein ${name.replace(':', ' ')} -c ${files} --socket ${socket} ${typed}`;
    await assert.rejects(run(name, words), {
      exitCode: 2,
      lines: [
        'cannot choose the Compose files: compose.override.yaml may have settings for development, and no -c names it',
        `Without it: ${line('compose.yaml')}`,
        `With it:    ${line('compose.yaml -c compose.override.yaml')}`,
      ],
    });
  }
  for (const words of [['--build', 'db'], ['mail']]) {
    await assert.rejects(run('run', ['-d', ...words, '--', 'ls', '-c']), {
      message: /skein run -c compose.yaml --socket .* -- ls -c\n/,
    });
  }
  await run('stack:deploy', [...DEPLOY, '-c', 'compose.yaml']);
  assert.equal(running('blog_db'), 'db:0 A B');
  await write('.env', 'COMPOSE_FILE=compose.yaml:compose.override.yaml');
  await assert.rejects(run('stack:deploy', DEPLOY), /no -c names it/);
  await run('stack:deploy', [...DEPLOY, '-c', 'compose.yaml', '-c', 'compose.override.yaml']);
  assert.equal(running('blog_db'), 'other:latest A B');
});

test('[MNG170] a run in the cluster of "skein up" gets the override file, as that cluster did', async (t) => {
  const { write, socket } = await enter(t);
  await write('compose.override.yaml', 'services: { db: { image: other } }');
  const { stateDir } = await clusterFiles(undefined, undefined);
  await writeRecord(stateDir, {
    name: 'blog',
    file: 'compose.yaml',
    socket,
    address: '',
    workers: [],
  });
  await requireChosenFiles({}, [], socket);
  await assert.rejects(requireChosenFiles({}, [], 'ssh://other.invalid'), /no -c names it/);
});

longTest('deploy and rollback work without the word stack', async (t) => {
  const { run, write, running } = await enter(t);
  for (const image of ['db:1', 'db:2']) {
    const services = { db: { image, deploy: { replicas: 0 } } };
    await write('compose.yaml', JSON.stringify({ name: 'blog', services }));
    await run('deploy', ['--resolve-image=never']);
    assert.equal(running('blog_db'), image);
  }
  await run('rollback');
  assert.equal(running('blog_db'), 'db:1');
});

test('a deploy warns if the path of a file descriptor has named the stack', async (t) => {
  const { run, write } = await enter(t);
  const warns = async (text: string, ...argv: string[]): Promise<boolean> => {
    await write('piped.yaml', text);
    await using file = await open('piped.yaml');
    const { stderr } = await run('stack:deploy', [...DEPLOY, '-c', `/dev/fd/${file.fd}`, ...argv]);
    return stderr.includes('the stack is named "fd"');
  };
  const unnamed = 'services: { db: { image: db } }';
  assert.equal(await warns(unnamed), true);
  assert.equal(await warns(unnamed, 'fd'), false);
  assert.equal(await warns(`name: fd\n${unnamed}`), false);
});

test('stack rm names the volumes that stay', async (t) => {
  const { run, deploy } = await enter(t);
  await deploy(
    '{ services: { db: { image: db, volumes: ["d:/d"] } }, volumes: { d: {} } }',
    '-d',
    'blog',
  );
  const { stdout, stderr } = await run('stack:rm', ['blog']);
  assert.equal(stdout, 'blog\n');
  assert.match(stderr, /volumes stay, with their data: blog_d\. .*skein volume rm/);
  await deploy(FILE, '-d');
  assert.equal((await run('stack:rm', ['blog'])).stderr, '');
});

test('stack ps leaves out earlier tasks only in a terminal, and keeps a failure', async (t) => {
  const { run, store } = await enter(t);
  await run('deploy', DEPLOY);
  const { RUNNING, SHUTDOWN, FAILED } = TaskState;
  await store.update((tx) => {
    const serviceId = tx.services.byName('blog_db')?.id;
    for (const [at, state] of [SHUTDOWN, FAILED, SHUTDOWN, RUNNING].entries()) {
      const desiredState = state === RUNNING ? RUNNING : SHUTDOWN;
      tx.tasks.create(
        Task.create({ id: `task${at}`, serviceId, slot: 1, desiredState, status: { state } }),
      );
    }
  });
  const shown = (...words: string[]) => run('stack:ps', words, new FakeTerminal({ columns: 200 }));
  const brief = await shown();
  assert.deepEqual(brief.stdout.match(/^task\d/gm), ['task3', 'task1']);
  assert.match(brief.stderr, /2 of 4 tasks; --no-trunc/);
  for (const { stdout } of [
    await run('stack:ps'),
    await shown('--no-trunc'),
    await shown('--format=json'),
  ])
    assert.equal(new Set(stdout.match(/task\d/g)).size, 4);
});

test('[CHG17] the variables of a release return with its rollback', async (t) => {
  const { run, write } = await enter(t);
  const strictly = () => run('deploy', [...DEPLOY, '--refuse-dangerous']);
  await write('.env', 'TAG=7');
  await strictly();
  await write('.env', '');
  await assert.rejects(strictly(), /dangerous/);
  await run('deploy', [...DEPLOY, '--yes']);
  await strictly();
  await run('rollback', ['--detach', '1']);
  await assert.rejects(strictly(), /dangerous/);
});

const inGit = (...words: readonly string[]) =>
  execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.com', ...words]);

test("[CHG18] a promotion takes the checkout's commit, or refuses", async (t) => {
  const { run, write, running } = await enter(t);
  const deploy = (...words: string[]) => run('deploy', ['--resolve-image=never', ...words]);
  const stage = async (image: string) => {
    await write('staged.yaml', `services: { db: { image: "${image}", deploy: { replicas: 0 } } }`);
    await deploy('-c', 'staged.yaml', 'staging');
  };
  const promoted = async (source = 'staging') => {
    await deploy('--images-from', source, 'live');
    return running('live_db');
  };
  const commit = async (text: string) => {
    await write('README', text);
    inGit('add', 'README');
    inGit('commit', '-qm', text);
  };
  await write('compose.yaml', 'services: { db: { build: ., deploy: { replicas: 0 } } }');
  await stage('db:0');
  assert.equal(await promoted(), 'db:0', 'without Git');
  inGit('init', '-qb', 'main');
  await commit('one');
  await assert.rejects(promoted(), /no successful release of this checkout's .*staging:NUMBER/);
  await stage('db:1');
  inGit('checkout', '-qb', 'experiment');
  await commit('experiment');
  await stage('db:branch');
  inGit('checkout', '-q', 'main');
  assert.equal(await promoted(), 'db:1');

  await write('README', 'uncommitted');
  assert.equal(await promoted(), 'db:1');
  await stage('db:dirty');
  await assert.rejects(promoted(), /release 4 had uncommitted changes/);
  assert.equal(await promoted('staging:4'), 'db:dirty');
  inGit('checkout', '-q', 'README');
  assert.equal(await promoted(), 'db:1');

  await commit('this commit changes no service');
  await stage('db:dirty');
  assert.equal(await promoted(), 'db:dirty');
});

longTest('[RLS3] commits that change nothing leave a target for a rollback', async (t) => {
  const { run, deploy, running } = await enter(t);
  inGit('init', '-q');
  for (let count = 0; count < 13; count += 1) {
    inGit('commit', '--allow-empty', '-qm', String(count));
    await deploy(
      `services: { db: { image: "db:${Math.min(count, 1)}", deploy: { replicas: 0 } } }`,
      'blog',
    );
  }
  await run('rollback', ['blog']);
  assert.equal(running('blog_db'), 'db:0');
});

test('env files replace .env, override each other, and can name the stack', async (t) => {
  const { run, write, running } = await enter(t);
  await write('.env', 'A=dot\nTAG=dot');
  await write('base.env', '\uFEFFTAG=1\r\nB=base\r\n');
  await write(
    'live.env',
    'COMPOSE_PROJECT_NAME=live\nB=${B}-live\nNODE_OPTIONS=--require=/app/tracing.js',
  );
  t.after(() => delete process.env['COMPOSE_ENV_FILES']);
  process.env['COMPOSE_ENV_FILES'] = 'base.env,live.env';
  await run('stack:deploy', DEPLOY);
  assert.equal(running('live_db'), 'db:1 B=base-live A');
  await run('stack:deploy', [...DEPLOY, '--env-file', 'base.env']);
  assert.equal(running('blog_db'), 'db:1 B=base A');
  for (const name of ['stack:deploy', 'stack:rollback'] as const) {
    await assert.rejects(run(name, ['--env-file', 'typo.env']), {
      message: /^cannot read the env file typo.env: no such file[^\n]*$/,
    });
  }
  // Node has a flag of the same name, and must not take the application's NODE_OPTIONS for its own.
  const skein = join(import.meta.dirname, '../../../../bin/skein');
  assert.match(
    execFileSync(skein, ['stack', 'config', '--env-file', 'base.env', '--env-file', 'live.env'], {
      encoding: 'utf8',
    }),
    /B: base-live/,
  );
});

test('the default files are not used in place of those that COMPOSE_FILE names', async (t) => {
  const { run, write } = await enter(t);
  await write('.env', 'COMPOSE_FILE=compose.yaml:prod.yaml');
  for (const name of ['stack:deploy', 'stack:rollback'] as const) {
    await assert.rejects(run(name), { exitCode: 2, message: /-c compose.yaml -c prod.yaml/ });
  }
  await run('stack:deploy', [...DEPLOY, '-c', 'compose.yaml']);
  await write('.env', 'COMPOSE_FILE=./compose.yaml');
  await run('stack:deploy', DEPLOY);
});

test('a short name means the service of the project, but a full name wins', async (t) => {
  const { run, write, store } = await enter(t);
  await run('stack:deploy', DEPLOY);
  const exec = (target: string) => run('exec', [target, 'true']);
  await assert.rejects(exec('db'), /: blog_db has no running task/);
  await assert.rejects(exec('db.2'), /named blog_db.2$/);
  await write('compose.yaml', 'services: [');
  await assert.rejects(exec('blog_db'), /: blog_db has no running task/);
  await assert.rejects(exec('db'), /named db; did you mean blog_db\?/);
  await write('compose.yaml', FILE);
  await store.update((tx) =>
    tx.services.create(Service.create({ id: 'plain', spec: { annotations: { name: 'db' } } })),
  );
  await assert.rejects(exec('db'), /: db has no running task/);
});

test("the project's stack and short names select the file's context", async (t) => {
  const { write } = await enter(t);
  await write('compose.yaml', `${FILE}\nx-skein: { context: not-defined }`);
  // These variables would win over the file.
  t.mock.property(process, 'env', { ...process.env, SKEIN_CONTEXT: '', SKEIN_SOCKET: '' });
  await using withoutSocket = await openProject();
  const { run } = withoutSocket;
  await assert.rejects(run('stack:history'), /not-defined/);
  await assert.rejects(run('stack:history', ['blog']), /not-defined/);
  await assert.rejects(run('logs', ['db']), /not-defined/);
});

const version = (number: number): string => `
name: blog
services: { db: { image: db, configs: [site], networks: [net${number}] } }
networks: { net${number}: {} }
configs: { site: { content: "${number}" } }`;

test('[RLS3] versions leave with their releases; a rollback creates pruned networks and names what was removed', async (t) => {
  const { run, deploy, store } = await enter(t);
  for (let number = 1; number <= 13; number += 1)
    await deploy(version(number), '--detach', '--prune');
  const config = (content: string) =>
    store
      .view((view) => [...view.configs.all()])
      .find(({ spec }) => Buffer.from(spec.data).toString() === content);
  assert.equal(config('2'), undefined);
  assert.match(
    (await run('stack:rollback', ['--detach', '4'])).stderr,
    /create network blog_net4\nupdate service blog_db/,
  );
  await store.update((tx) => tx.configs.remove(config('6')?.id ?? ''));
  await assert.rejects(run('stack:rollback', ['6']), /were removed \(config blog_site-\w+\)/);
});

test('[RLS8] a manager without releases takes deploys and removals, and refuses --atomic', async (t) => {
  const { run, running } = await enter(t, { hasReleases: false });
  await assert.rejects(run('stack:deploy', ['--atomic']), /upgrade all managers/);
  await run('stack:deploy', DEPLOY);
  assert.equal(running('blog_db'), 'db:0 A B');
  assert.equal((await run('stack:rm', ['blog'])).stdout, 'blog\n');
});

test('neither a rollback nor a promotion sends a registry login to another registry', async (t) => {
  const { run, deploy, store } = await enter(t);
  for (const image of ['other.test/db', 'own.test/db:1', 'own.test/db:2'])
    await deploy(`services: { db: { image: "${image}" } }`, '-d', 'blog');
  const stored = () => store.view((view) => view.services.byName('blog_db')) ?? assert.fail();
  const service = {
    ...stored(),
    spec: withContainer(stored().spec, { pullOptions: { registryAuth: 'login' } }),
  };
  await store.update((tx) => tx.services.update(service));
  for (const [number, login] of [
    ['2', 'login'],
    ['1', ''],
  ] as const) {
    await run('stack:rollback', ['-d', 'blog', number]);
    assert.equal(containerOf(stored().spec).pullOptions?.registryAuth, login);
  }
  await assert.rejects(
    deploy('services: { db: { build: ., image: own.test/db } }', '--images-from=blog:1', 'live'),
    /in another registry/,
  );
});

test('[OPT14] a restriction that misses an entry node fails the command, and stays', async (t) => {
  const nodes = [Node.create({ id: 'far', status: { state: NodeStatusState.DOWN } })];
  const { run, write, running } = await enter(t, { nodes });
  const deploy = async (image: string, route: string) => {
    const web = { image, deploy: { replicas: 0 }, 'x-skein': { routes: [route] } };
    await write('compose.yaml', JSON.stringify({ name: 'blog', services: { web } }));
    return run('stack:deploy', ['--atomic', '--resolve-image=never']);
  };
  const failure = { message: /^cannot protect a.test\S* on far:/ };
  await deploy('web:1', 'a.test:80');
  await assert.rejects(deploy('web:2', 'a.test:80,allow=::1'), failure);
  assert.equal(running('blog_web'), 'web:2');
  await assert.rejects(deploy('web:2', 'a.test:80,allow=::1'), failure);
  assert.match((await deploy('web:3', 'a.test:80,allow=::1')).stderr, /far is not connected/);
  assert.match(
    (await run('stack:rollback', ['--yes', '1'])).stderr,
    /a.test loses its allow, and becomes public/,
  );
  await assert.rejects(
    run('service:create', ['--replicas=0', '--route=a.test/x:80,allow=::1', 'x']),
    failure,
  );
  await assert.rejects(
    run('service:update', ['--route-add=a.test/y:80,allow=::1', 'blog_web']),
    failure,
  );
  await assert.rejects(run('stack:rollback', ['2']), failure);
});
