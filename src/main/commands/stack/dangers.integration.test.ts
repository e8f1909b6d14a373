/** Dangerous deploys as users type them, on a manager with simulated tasks. */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, mkdtempDisposable, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startWithConsole } from '../../../../test/support/http-api.ts';
import { longTest } from '../../../../test/support/long.ts';
import { Nodes } from '../../../../test/support/nodes.ts';
import { missingCommands } from '../../../../test/support/run.ts';
import { skeinCommand } from '../../../../test/support/skein-command.ts';
import { until } from '../../../../test/support/until.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { routesIn } from '../../../shared/model/routes/route-matching.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { connect, listReleases } from '../../api.ts';
import { FakeDocker } from '../../cli/images/testing/fake-docker.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { openProject } from '../testing/stack-project.ts';

const directory = await mkdtempDisposable(join(tmpdir(), 'skein-dangers-'));
process.env['XDG_CACHE_HOME'] = directory.path;
const nodes = new Nodes(directory.path);
await startWithConsole(nodes, 'a');
const socket = nodes.socket('a');
const cluster = connect(socket);
after(async () => {
  cluster[Symbol.dispose]();
  await nodes.stop('a');
  await directory.remove();
});

const site = (route: string): string =>
  `services: { web: { image: web, deploy: { replicas: 0 }, x-skein: { routes: ["${route}"] } } }`;
const allowOf = async (name: string) =>
  routesIn([(await findService(cluster.control, name)).spec])[0]?.allow;
const commits = async () => (await listReleases(cluster, 'shop')).map((each) => each.commit);
const REFUSED = { message: /^cannot apply the plan: it has a dangerous change/ };

test('[CHG6] [CHG21] --refuse-dangerous changes nothing, and a script needs --yes', async () => {
  await using project = await openProject(socket);
  const flags = ['--refuse-dangerous', '--detach', 'site'];
  await project.deploy(site('a.test:80'), ...flags);
  await project.deploy(site('a.test:80,allow=::1'), ...flags);
  const file = await project.write('open.yaml', site('a.test:80'));
  for (const attempt of [
    () => project.deploy(site('a.test:80'), '--yes', ...flags),
    () => project.deploy(site('a.test:80'), '--dry-run', ...flags),
    () => project.run('stack:diff', ['-c', file, '--resolve-image=never', flags[0] ?? '', 'site']),
    () => project.run('stack:rollback', [...flags, '1']),
    () => project.run('stack:rollback', ['--dry-run', ...flags, '1']),
  ])
    await assert.rejects(attempt(), REFUSED);
  const listed = { exitCode: 1, message: /\n {2}route a.test loses its allow.*\n.* with --yes$/ };
  await assert.rejects(project.deploy(site('a.test:80'), '--detach', 'site'), listed);
  await assert.rejects(project.run('stack:rollback', ['--detach', 'site', '1']), listed);
  await project.deploy(site('a.test:80'), '--dry-run', 'site');
  assert.deepEqual(await allowOf('site_web'), ['::1/128']);
  assert.equal((await listReleases(cluster, 'site')).length, 2);
  const { stderr } = await project.deploy(site('a.test:80'), '--yes', '--detach', 'site');
  assert.equal(stderr.match(/^Warning: route a.test loses its allow/gm)?.length, 1, stderr);
  assert.equal(await allowOf('site_web'), undefined);
});

test('[CHG9] starting a service that a command scaled to 0 is a danger, and an edit of the files is none', async () => {
  await using project = await openProject(socket);
  const deploy = (replicas: number, web: number, ...flags: string[]) =>
    project.deploy(
      `services: { web: { image: "web:${web}", deploy: { replicas: 0 } }, worker: { image: w, deploy: { replicas: ${replicas} } } }`,
      '--detach',
      '--refuse-dangerous',
      ...flags,
      'scaled',
    );
  await deploy(0, 1);
  await deploy(1, 1);
  await project.run('service:scale', ['--detach', 'scaled_worker=0']);
  await assert.rejects(deploy(1, 1), REFUSED);
  await deploy(1, 2, '--service=web');
  await assert.rejects(deploy(1, 2), REFUSED);
});

const withWorker = (route: string, labels: string): string => `
services:
  web: { image: web, deploy: { replicas: 0 }, x-skein: { routes: ["${route}"] } }
  worker: { image: worker, labels: { ${labels} }, deploy: { update_config: { monitor: 200ms } } }`;

longTest('[CHG22] the undo of --atomic warns, and is never refused', async () => {
  await using project = await openProject(socket);
  await project.deploy(withWorker('c.test:80,auth-forward=http://web/old', ''), 'atomic');
  const crash = 'skein.sim.run-ms: "0", skein.sim.exit-code: "1"';
  const route = 'c.test:80,auth-forward=http://web/new,allow=::1';
  const file = await project.write('compose.yaml', withWorker(route, crash));
  const terminal = new FakeTerminal();
  const words = ['-c', file, '--resolve-image=never', '--atomic', '--refuse-dangerous', 'atomic'];
  await assert.rejects(project.run('stack:deploy', words, terminal), { exitCode: 5 });
  assert.match(terminal.stderr, /^Warning: route c.test returns to its earlier auth/m);
  assert.deepEqual(await allowOf('atomic_web'), ['::1/128']);
});

test('[CHG11] [CHG12] a release has the commit of its image, and an older one is refused', async () => {
  using docker = new FakeDocker(directory.path);
  await using project = await openProject(socket);
  const git = (date: string, ...args: string[]): string =>
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args], {
      cwd: project.path,
      encoding: 'utf8',
      env: { ...process.env, GIT_CONFIG_GLOBAL: '/dev/null', GIT_COMMITTER_DATE: date },
    }).trim();
  const commit = (day: number): string => {
    git(`2020-01-0${day}T00:00:00Z`, 'commit', '-q', '--allow-empty', '-m', 'A change');
    return git('', 'rev-parse', 'HEAD');
  };
  const code = (text: string) =>
    docker.prepare([Buffer.from(text)], process.arch === 'x64' ? 'amd64' : process.arch);
  const none = 'deploy: { replicas: 0 }';
  const deploy = (db: number, ...flags: string[]) =>
    project.deploy(
      `services: { web: { build: ., ${none} }, db: { image: "db:${db}", ${none} } }`,
      '--detach',
      ...flags,
      'shop',
    );
  await project.write('Dockerfile', 'FROM scratch\n');
  git('', 'init', '-q');
  const first = commit(1);
  await code('one');
  await deploy(1, '--refuse-dangerous');

  // Another machine deploys the next commit, so the local image stays the old one.
  const second = commit(2);
  await code('two');
  process.env['XDG_CACHE_HOME'] = join(directory.path, 'other');
  const quiet = await deploy(1, '--refuse-dangerous', '--quiet');
  assert.match(
    quiet.stderr,
    /^update service shop_web\n {4}image: build \w{12} -> build \w{12}\n$/,
  );
  process.env['XDG_CACHE_HOME'] = directory.path;
  await code('one');
  execFileSync(
    'docker',
    [
      'build',
      '--tag=unused',
      '--tag=shop-web:latest',
      `--platform=linux/${process.arch === 'x64' ? 'amd64' : process.arch}`,
    ],
    { input: '' },
  );
  for (const more of [[], ['--dry-run']])
    await assert.rejects(deploy(1, '--no-build', '--refuse-dangerous', ...more), REFUSED);
  assert.match(
    (await deploy(1, '--no-build', '--yes')).stderr,
    /^Warning: service shop_web gets an older/m,
  );
  assert.deepEqual(await commits(), [first, second, first]);

  docker.takeCalls(/./);
  await deploy(2, '--service=db');
  assert.deepEqual(docker.takeCalls(/./), []);
  assert.equal((await commits())[0], first);
  await assert.rejects(deploy(2, '--service=db', '--prune'), /--prune/);

  await project.run('stack:rollback', ['--detach', '--refuse-dangerous', 'shop', '2']);
  git('', 'checkout', '-q', first);
  await assert.rejects(deploy(1, '--refuse-dangerous'), REFUSED);
  await project.run('stack:rollback', ['--detach', '--refuse-dangerous', 'shop', '4']);
  assert.equal((await commits())[0], first);

  // A newer commit, in a repository that has never seen the running one.
  await rm(join(project.path, '.git'), { recursive: true });
  git('', 'init', '-q');
  commit(3);
  await code('three');
  await assert.rejects(deploy(1, '--refuse-dangerous'), REFUSED);
  assert.match(
    (await deploy(1, '--yes')).stderr,
    /shop_web runs commit \w{7}, which this checkout lacks/,
  );
});

test('[CHG25] a tracked file does not excuse the loss of a variable that came from this machine too', async (t) => {
  await using project = await openProject(socket);
  const web = 'image: web, deploy: { replicas: 0 }, env_file: [app.env, local.env, link.env]';
  const deploy = () => project.deploy(`services: { web: { ${web} } }`, '--detach', 'mixed');
  const files = { app: 'BOTH=1\nOF_SHELL=1\nTRACKED=1', local: 'BOTH=2', target: 'LINKED=1' };
  for (const [name, text] of Object.entries(files)) await project.write(`${name}.env`, text);
  await symlink('target.env', join(project.path, 'link.env'));
  for (const words of [['init'], ['add', 'app.env', 'link.env']])
    execFileSync('git', words, { cwd: project.path, stdio: 'pipe' });
  t.after(() => delete process.env['OF_SHELL']);
  process.env['OF_SHELL'] = '2';
  await deploy();
  for (const name of Object.keys(files)) await project.write(`${name}.env`, 'KEPT=1');
  await assert.rejects(deploy(), /loses BOTH, LINKED, OF_SHELL, [a-z]/);
});

test('[CHG25] a variable that a tracked file or the cluster has lost is no danger, unlike one of an untracked file', async () => {
  await using project = await openProject(socket);
  const git = (...args: string[]) => execFileSync('git', args, { cwd: project.path });
  const deploy = (files: string, top = '') =>
    project.deploy(
      `${top}\nservices: { web: { image: web, deploy: { replicas: 0 }, env_file: [${files}], environment: { MODE: "\${MODE:-x}" } } }`,
      '--detach',
      'lines',
    );
  const all = 'app.env, .env, { path: absent.env, required: false }';
  await project.write('app.env', 'A=1\nB=1\nC=1');
  await project.write('.env', 'COMPOSE_PROFILES=a\nMODE=y\nD=1\nE=1\nF=1');
  git('init', '-q');
  git('add', 'app.env');
  await deploy(all);
  await project.write('app.env', 'A=1\nB=1');
  await deploy(all);
  await assert.rejects(deploy('.env'), /loses A, B,/);
  await project.write('.env', 'COMPOSE_PROFILES=a\nMODE=y\nD=1\nE=1');
  await assert.rejects(deploy(all), /loses F,/);

  const stored = 'x-skein: { variables: cluster }';
  const input = new FakeTerminal({ input: 'MODE=y\nD=1\nE=1\nF=1' });
  await project.run('env:import', ['--stack=lines', '-'], input);
  await deploy('app.env, .env', stored);
  await project.run('env:rm', ['--stack=lines', '--yes', 'MODE', 'F']);
  await deploy('app.env, .env', stored);
  const { env } = containerOf((await findService(cluster.control, 'lines_web')).spec);
  assert.deepEqual(env.toSorted(), ['A=1', 'B=1', 'D=1', 'E=1', 'MODE=x']);
});

test('[CHG25] "env rm" is consent also after a switch to stored variables that has changed nothing', async () => {
  await using project = await openProject(socket);
  const deploy = (top = '') =>
    project.deploy(
      `${top}\nservices: { web: { image: web, deploy: { replicas: 0 }, env_file: .env, environment: { F: "\${FEATURE:-off}" } } }`,
      '--detach',
      'switched',
    );
  const stored = 'x-skein: { variables: cluster }';
  const store = (input: string) =>
    project.run('env:import', ['--stack=switched', '-'], new FakeTerminal({ input }));
  await project.write('.env', 'KEEP=1\nOLD=2\nFEATURE=on');
  await deploy();
  await store('KEEP=1');
  await assert.rejects(deploy(stored), /FEATURE has no stored value/);
  await store('FEATURE=on');
  await assert.rejects(deploy(stored), /loses OLD, .*skein env import/);
  await store('OLD=2');
  await deploy(stored);
  for (const name of ['OLD', 'FEATURE'])
    await project.run('env:rm', ['--stack=switched', '--yes', name]);
  await deploy(stored);
  const { env } = containerOf((await findService(cluster.control, 'switched_web')).spec);
  assert.deepEqual(env.toSorted(), ['F=off', 'KEEP=1']);
});

test('Ctrl-C ends the build of a deploy, and releases the lock', async () => {
  await using project = await openProject(socket);
  using docker = new FakeDocker(project.path);
  docker.write(
    'docker',
    '#!/bin/sh\ncase $* in *--tag*) touch "$0.started"; exec sleep 600;; esac\necho {}\n',
  );
  await project.write('Dockerfile', 'FROM scratch\n');
  const ended = assert.rejects(project.deploy('services: { web: { build: . } }', 'halted'), {
    code: 'interrupted',
    message: 'the deploy was interrupted; nothing was changed',
  });
  await until('the build runs', 60_000, () =>
    existsSync(join(project.path, 'docker/docker.started')),
  );
  process.emit('SIGINT');
  await ended;
  const { stderr } = await project.deploy(site('d.test:80'), '--detach', 'halted');
  assert.doesNotMatch(stderr, /is locked/);
  assert.equal(process.listenerCount('SIGINT'), 0);
});

const skip = missingCommands('script').length > 0 && 'needs script';

longTest('[CHG21] a terminal is asked, and the lock outlasts the question', { skip }, async () => {
  await using project = await openProject(socket);
  await project.deploy(site('b.test:80,allow=::1'), '--detach', 'asked');
  const file = await project.write('compose.yaml', site('b.test:80'));
  const words = [...skeinCommand(), 'stack deploy --detach --resolve-image=never'];
  async function answer(text: string, meanwhile = () => Promise.resolve()) {
    const line = [...words, '--socket', socket, '-c', file, 'asked'].join(' ');
    using child = spawn('script', ['-qec', line, '/dev/null']);
    let shown = '';
    child.stdout.on('data', (data) => (shown += String(data)));
    const closed = once(child, 'close');
    await until('the question is asked', 120_000, () => shown.includes('Continue? [y/N]'));
    assert.match(shown, /Warning: route b.test loses its allow[^\n]*\n[^\n]*Continue\?/);
    await meanwhile();
    child.stdin.write(text);
    return (await closed)[0];
  }
  assert.equal(await answer('n\n'), 1);
  assert.equal(await answer('\u0003'), 130);
  assert.deepEqual(await allowOf('asked_web'), ['::1/128']);
  const staysLocked = () =>
    assert.rejects(project.deploy(site('b.test:80'), '--timeout=25s', 'asked'), /cannot lock/);
  assert.equal(await answer('y\n', staysLocked), 0);
  assert.equal(await allowOf('asked_web'), undefined);
});

test('[CHG31] [CHG43] [REM33] a build needs the files of its context, and a repository that Git can read', async () => {
  await using project = await openProject(socket);
  const git = (...args: string[]) => execFileSync('git', args, { cwd: project.path });
  const deploy = (...flags: string[]) =>
    project.deploy('services: { web: { build: . } }', '--dry-run', ...flags, 'sparse');
  await project.write('Dockerfile', 'FROM scratch\n');
  await mkdir(join(project.path, 'docs'));
  await project.write('docs/a.txt', 'text');
  git('init', '-q');
  git('add', '.');
  git('update-index', '--skip-worktree', 'docs/a.txt');
  await rm(join(project.path, 'docs/a.txt'));
  for (const lines of ['', '*.txt', 'doc', '*\n!docs']) {
    await project.write('.dockerignore', lines);
    assert.match((await deploy()).stderr, /sparse checkout: docs\/a\.txt/, lines);
  }
  using docker = new FakeDocker(await mkdtemp(join(directory.path, 'sparse-')));
  const refused = project.deploy('services: { web: { build: . } }', 'sparse');
  await assert.rejects(refused, /sparse checkout: docs\/a\.txt[^]*--yes/);
  assert.deepEqual(docker.takeCalls(/build/), []);
  for (const lines of ['/docs/\r\n', '**/*.txt', '[a-d]oc?']) {
    await project.write('.dockerignore', lines);
    await deploy('--refuse-dangerous');
  }
  await mkdir(join(project.path, 'theme'));
  await project.write('.gitmodules', '[submodule "theme"]\npath = theme\nurl = ../theme\n');
  git('update-index', '--add', '--cacheinfo', `160000,${'1'.repeat(40)},theme`);
  await deploy('--refuse-dangerous');
  git('config', 'submodule.theme.active', 'true');
  assert.match((await deploy()).stderr, /context of \S+ has empty submodules: theme\./);
  await project.write('.git/config', '[');
  await assert.rejects(deploy(), /cannot read the Git repository/);
});
