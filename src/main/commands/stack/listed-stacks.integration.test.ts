/** `x-skein.stacks`: one project's directory, and several stacks. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { test, type TestContext } from 'node:test';
import { tryRun } from '../../../../test/support/run.ts';
import { SKEIN } from '../../../../test/support/skein-command.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { readComposeFiles } from '../../../shared/stack/compose/compose-file.ts';
import { keyFilesOf } from '../../cli/key-files/key-files.ts';
import { machine } from '../../cli/machine.ts';
import { fileSource, intendedProject } from '../../cli/project-sources.ts';
import { contextsFile } from '../../cli/remote/contexts.ts';
import { ShortNames, type Word } from '../../cli/short-names.ts';
import { desiredStack } from '../../cli/stack-files.ts';
import { FakeTerminal, openControlSocket } from '../../cli/testing/control-socket.ts';
import { clusterFiles, desiredCluster } from '../../cli/up/cluster-files.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import { openProject } from '../testing/stack-project.ts';

const DEPLOY = ['--detach', '--resolve-image=never', '--yes'];
const STACKS = '{ shop: {}, shop-staging: { files: [staging.yaml], env_file: staging.env } }';
const DB = 'image: "db:${TAG}", environment: ["STACK=${COMPOSE_PROJECT_NAME}"]';

const composeFile = ({ stacks = STACKS, db = DB, more = '' } = {}): string =>
  `name: shop\nx-skein:\n  stacks: ${stacks}\nservices: { db: { ${db} } }\nvolumes: { data: {} }\n${more}`;

function inShell(name: string, value: string | undefined): Disposable {
  const set = (to: string | undefined): void => {
    if (to === undefined) Reflect.deleteProperty(process.env, name);
    else process.env[name] = to;
  };
  const before = process.env[name];
  set(value);
  return { [Symbol.dispose]: () => set(before) };
}

/** The test runner chooses a context. Without that, the contexts of this machine's user must stay out of reach. */
function withoutContext(configHome: string): Disposable {
  const shell = new DisposableStack();
  shell.use(inShell('SKEIN_CONTEXT', undefined));
  shell.use(inShell('XDG_CONFIG_HOME', configHome));
  return shell;
}

const choose = (stack: string): Disposable => inShell('COMPOSE_PROJECT_NAME', stack);

async function enter(t: TestContext, services: readonly Implementation[] = []) {
  const undo = new AsyncDisposableStack();
  t.after(() => undo.disposeAsync());
  const { path, store } = undo.use(await openControlSocket({ services }));
  const project = undo.use(await openProject(path));
  undo.adopt(process.cwd(), (before) => process.chdir(before));
  process.chdir(project.path);
  await project.write('compose.yaml', composeFile());
  await project.write('compose.override.yaml', 'services: { db: { environment: [DEV=1] } }');
  await project.write(
    'staging.yaml',
    'services: { db: { environment: [STAGING=1], dns: [192.0.2.1] } }',
  );
  await project.write('.env', 'TAG=production\nCOMPOSE_PROJECT_NAME=shop\nCOMPOSE_FILE=dev.yaml');
  await project.write('staging.env', 'TAG=staging');
  const running = (name: string): string => {
    const { image, env } = containerOf(
      store.view((view) => view.services.byName(name))?.spec ?? assert.fail(name),
    );
    return [image, ...env.toSorted()].join(' ');
  };
  return { ...project, running, socket: path };
}

test('[MNG230] [MNG231] [MNG232] staging and production deploy by name, beside an override for development', async (t) => {
  const { run, write, running } = await enter(t);
  const message =
    'cannot choose a stack: compose.yaml has shop and shop-staging. Name one, or set COMPOSE_PROJECT_NAME';
  for (const name of [
    'deploy',
    'stack:diff',
    'stack:config',
    'build',
    'rollback',
    'env:ls',
  ] as const)
    await assert.rejects(run(name), { exitCode: 2, message });
  for (const [name, ...words] of [
    ['deploy'],
    ['stack:diff'],
    ['stack:config', '--stack'],
    ['build', '--stack'],
  ] as const)
    await assert.rejects(run(name, [...words, 'shop-stagin']), /cannot find stack shop-stagin in/);
  const { stderr } = await run('deploy', [...DEPLOY, 'shop-staging']);
  assert.match(stderr, /^Stack: shop-staging \(compose.yaml, staging.yaml\)$/m);
  await run('deploy', [...DEPLOY, 'shop']);
  assert.equal(running('shop_db'), 'db:production STACK=shop');
  assert.equal(running('shop-staging_db'), 'db:staging STACK=shop-staging STAGING=1');

  await assert.rejects(
    run('service:update', ['-d', '--env-add', 'A=1', 'db']),
    /shop_db, shop-staging_db/,
  );
  {
    using _ = choose('shop-staging');
    await run('service:update', ['-d', '--env-add', 'A=1', 'db']);
    assert.match(running('shop-staging_db'), /A=1/);
    await run('deploy', [...DEPLOY, 'shop']);
    assert.equal(running('shop_db'), 'db:production STACK=shop');
  }

  await write('compose.yaml', composeFile({ stacks: '{ shop: }' }));
  assert.match((await run('deploy', DEPLOY)).stderr, /^Stack: shop \(compose.yaml\)$/m);
  assert.match((await run('stack:services', ['shop-staging'])).stdout, /shop-staging_db/);
  await run('stack:rm', ['shop-staging']);
  assert.throws(() => running('shop-staging_db'));
});

test('[MNG232] run takes the chosen stack', async (t) => {
  const { run, write } = await enter(t);
  await write('staging.yaml', 'services: { mail: { image: mail, env_file: absent.env } }');
  await assert.rejects(run('run', ['-d', 'mail']), /Use a full name \(shop-staging_mail\)/);
  await assert.rejects(run('run', ['-d', 'shop-staging_mail']), /staging.yaml.*absent.env/);
  await assert.rejects(run('run', ['-d', 'shop_mail']), /not found/);
  using _ = choose('shop-staging');
  await assert.rejects(run('run', ['-d', 'mail']), /staging.yaml.*absent.env/);
});

test('[MNG232] logs shows the chosen stack, or all if none is chosen', async (t) => {
  const searched: (string | undefined)[] = [];
  const logs = implement('StoredLogs', {
    SearchLogs: ({ selector }) => void searched.push(selector?.stack),
  });
  const { run } = await enter(t, [logs]);
  for (const stack of ['shop', 'shop-staging']) await run('deploy', [...DEPLOY, stack]);
  await run('logs');
  using _ = choose('shop-staging');
  await run('logs');
  await run('logs', ['--stack', 'shop']);
  await run('logs', ['shop_db']);
  assert.deepEqual(searched, ['', 'shop-staging', 'shop', '']);
});

test('[MNG230] flags add to an entry, and the printed file is that stack alone', async (t) => {
  const { run, write } = await enter(t);
  const config = async (...words: string[]) => (await run('stack:config', words)).stdout;
  const byName = await config('--stack', 'shop-staging');
  assert.match(byName, /^name: shop-staging$/m);
  assert.doesNotMatch(byName, /stacks|DEV/);
  const named = ['-c', 'compose.yaml', '-c', './staging.yaml', '--env-file', 'staging.env'];
  const files = ['--stack', 'shop-staging', ...named];
  assert.equal(await config(...files), byName);
  assert.match(await config(...files, '-c', 'compose.override.yaml'), /DEV/);
  assert.equal(await config('-c', await write('printed.yaml', byName)), byName);
});

test("[MNG232] the directory's name does not choose the stack for an unlisted file", async (t) => {
  const { run, write } = await enter(t);
  await mkdir('shop');
  await write('shop/compose.yaml', composeFile());
  await write('shop/extra.yaml', 'services: { web: { image: web } }');
  process.chdir('shop');
  for (const name of ['env:ls', 'rollback'] as const)
    await assert.rejects(run(name, ['-c', 'extra.yaml']), /cannot choose a stack/);
  await run('env:ls', ['-c', 'extra.yaml', '--stack', 'shop']);
  await write('shop/extra.yaml', 'name: other\nservices: { web: { image: web } }');
  await run('env:ls', ['-c', 'extra.yaml']);
});

test('[MNG232] no env file chooses the stack', async (t) => {
  const { run } = await enter(t);
  await assert.rejects(run('deploy', ['--env-file', '.env']), /cannot choose a stack/);
  using _ = inShell('COMPOSE_ENV_FILES', '.env');
  await assert.rejects(run('deploy'), /cannot choose a stack/);
});

test("[MNG236] no flag or variable gives a stack another entry's file", async (t) => {
  const { run, write } = await enter(t);
  await symlink('staging.yaml', 'link.yaml');
  const message = /cannot use \S+ for stack shop: in x-skein.stacks it belongs to shop-staging\./;
  await assert.rejects(
    run('stack:config', ['--stack', 'shop-staging', '--env-file', '.env']),
    /cannot use .env for stack shop-staging: .* belongs to shop\./,
  );
  {
    using _ = inShell('COMPOSE_ENV_FILES', 'staging.env');
    await assert.rejects(run('deploy', ['shop']), message);
    await assert.rejects(run('env:ls', ['--stack', 'shop']), message);
  }
  using _ = choose('shop');
  for (const name of ['deploy', 'stack:config', 'rollback', 'env:ls'] as const) {
    for (const file of ['staging.yaml', 'link.yaml'])
      await assert.rejects(run(name, ['-c', 'compose.yaml', '-c', file]), message);
    await assert.rejects(run(name, ['--env-file', './staging.env']), message);
  }
  const stacks = '{ shop: {}, shop-dev: { files: compose.override.yaml } }';
  await write('compose.yaml', composeFile({ stacks }));
  assert.equal(await local(), 'db:production DEV=1 STACK=shop');
});

test("[MNG237] an entry's file is refused as the first file", async (t) => {
  const { run, write } = await enter(t);
  const message = /staging.yaml as the first Compose file: \S+ lists it for shop-staging/;
  for (const name of ['deploy', 'stack:config', 'rollback', 'stack:history', 'env:ls'] as const)
    await assert.rejects(run(name, ['-c', 'staging.yaml']), message);
  await write('other.yaml', 'name: other\nservices: { web: { image: web } }');
  assert.match((await run('stack:config', ['-c', 'other.yaml'])).stdout, /name: other/);
  await mkdir('app');
  process.chdir('app');
  await assert.rejects(run('env:set', ['-c', '../staging.yaml', 'A']), message);
});

test('[MNG237] a broken default file stops other files only if it may have the list', async (t) => {
  const { run, write } = await enter(t);
  await write('other.yaml', 'name: other\nservices: { web: { image: web } }');
  const config = () => run('stack:config', ['-c', 'other.yaml']);
  for (const text of ['services: { stacks: [', 'x-skein: {}\nv: [./stacks:/a, stacks:/b']) {
    await write('compose.yaml', text);
    assert.match((await config()).stdout, /name: other/);
  }
  await write('compose.yaml', composeFile({ more: 'broken: [' }));
  await assert.rejects(config(), /compose.yaml is invalid/);
});

test("[MNG234] doctor --production reads the cluster of the shell's stack", async (t) => {
  const { write, path } = await enter(t);
  await write('staging.yaml', 'x-skein: { context: no-such-context }');
  using shell = new DisposableStack();
  shell.use(withoutContext(path));
  shell.use(choose('shop-staging'));
  assert.match((await tryRun(SKEIN, 'doctor', '--production')).stderr, /no-such-context/);
});

test('[ENV27] variables are stored only for a stack that the list or the cluster has', async (t) => {
  const { run, write } = await enter(t);
  const set = (stack: string, name = 'A') =>
    run('env:set', ['--stack', stack, name], new FakeTerminal({ input: '1' }));
  await assert.rejects(set('shop-stagign'), /neither x-skein.stacks nor the cluster has it/);
  assert.equal((await run('env:ls', ['-q', '--stack', 'shop-stagign'])).stdout, '');
  await set('shop-staging');
  await run('deploy', [...DEPLOY, 'shop']);
  await write('compose.yaml', composeFile({ stacks: '{ other: {} }' }));
  for (const stack of ['shop', 'shop-staging'])
    assert.match((await set(stack, 'B')).stdout, /^Stored 1 variable/);
  await mkdir('app');
  process.chdir('app');
  await assert.rejects(set('shop-stagign'), /neither x-skein.stacks nor the cluster has it/);
  await write('compose.yaml', 'services: { stacks: { image: app } }');
  assert.match((await set('new')).stdout, /^Stored 1 variable/);
  await assert.rejects(run('env:ls'), /cannot find compose.yaml/);
});

test('[MNG230] a list that is invalid, or that has not chosen the files, is refused', async (t) => {
  const { run, write } = await enter(t);
  await assert.rejects(
    run('stack:config', ['-c', 'compose.override.yaml', '-c', 'compose.yaml']),
    /compose.yaml:3:3: x-skein.stacks belongs in the first file/,
  );
  assert.throws(
    () => readComposeFiles([fileSource('compose.yaml')], machine, { profiles: [] }),
    /x-skein.stacks cannot be read here/,
  );
  for (const [stacks, message] of [
    ['{ shop: {}, shop-*-pr: {} }', /"shop-\*-pr" is not a valid pattern/],
    ['{ shop: {}, shop/pr: {} }', /"shop\/pr" is not a valid stack name/],
    ['{ shop: { file: a.yaml } }', /did you mean "files"/],
    ['{ shop: { files: a.yaml } }', /cannot read the Compose file a.yaml/],
    ['{ shop: { env_file: [a.env] } }', /cannot read the env file a.env/],
    ['[shop]', /expected the names of stacks/],
    ['{}', /list a stack/],
  ] as const) {
    await write('compose.yaml', composeFile({ stacks }));
    await assert.rejects(run('stack:diff', ['shop']), message);
  }
});

test("[MNG233] [KEYF2] a stack gets no other stack's env file", async (t) => {
  const { run, write, path } = await enter(t);
  const config = async (stack: string) => (await run('stack:config', ['--stack', stack])).stdout;
  const flags = { profile: [], strict: false };
  const read = (stack: string) =>
    desiredStack(stack, flags, new FakeTerminal(), {
      cluster: () => assert.fail(),
      fetch: 'needed',
    });
  for (const [stack, foreign] of [
    ['shop', 'staging.env'],
    ['shop-staging', '.env'],
  ] as const) {
    await write('compose.yaml', composeFile());
    const keys = await keyFilesOf((await read(stack)).project, path);
    assert.deepEqual(
      keys.map((key) => basename(key.path)),
      [foreign],
    );
    for (const parts of [
      { db: `${DB}, env_file: ${foreign}` },
      { db: `${DB}, volumes: ["./${foreign}:/app/.env"]` },
      { db: `${DB}, secrets: [a]`, more: `secrets: { a: { file: ${foreign} } }` },
    ]) {
      await write('compose.yaml', composeFile(parts));
      await assert.rejects(read(stack), /it is not this stack's env_file/);
      await assert.rejects(config(stack), /is invalid/);
    }
  }
  await write('.env', 'TAG=production\nPASSWORD=secret');
  await write('part.yaml', 'services: { web: { image: "web:${PASSWORD:-none}" } }');
  await write('compose.yaml', composeFile({ more: 'include: [part.yaml]' }));
  assert.match(await config('shop'), /web:secret/);
  assert.match(await config('shop-staging'), /web:none/);

  const db = `${DB}, env_file: [{ path: .env, required: false }]`;
  await write('compose.yaml', composeFile({ db }));
  await assert.rejects(read('shop-staging'), /it is not this stack's env_file/);
  await rm('.env');
  assert.match(await config('shop-staging'), /db:staging/);
});

const contextOf = async (words: readonly Word[], ...stacks: string[]) =>
  (await ShortNames.among(words, {}, new FakeTerminal(), stacks)).context({}, (context) =>
    Promise.resolve({ socket: `${context}`, context, addresses: [], source: '' }),
  );

test("[MNG234] a listed stack's name, and the names of its objects, select its context", async (t) => {
  const { write } = await enter(t);
  await write('staging.yaml', 'x-skein: { context: test }');
  // A teammate may lack the file.
  await rm('staging.env');
  assert.equal(await contextOf([], 'shop-staging'), 'test');
  assert.equal(await contextOf([{ form: 'service', text: 'shop-staging_db.1' }]), 'test');
  assert.equal(await contextOf([{ form: 'backup', text: 'shop-staging' }]), 'test');
  assert.equal(await contextOf([{ form: 'volume', text: 'data' }], 'shop-staging'), 'test');
  assert.equal(await contextOf([{ form: 'service', text: 'shop_db' }], 'other'), undefined);
  await assert.rejects(contextOf([{ form: 'volume', text: 'data' }]), /cannot choose a stack/);
  await assert.rejects(contextOf([], 'shop', 'shop-staging'), /have different contexts/);
  assert.equal(await contextOf([]), undefined);
  {
    using _ = choose('shop-staging');
    assert.equal(await contextOf([]), 'test');
    assert.equal(await contextOf([], 'other'), 'test');
    assert.equal(await contextOf([], 'shop'), undefined);
  }
  await mkdir('app');
  process.chdir('app');
  assert.equal(await contextOf([], 'shop-staging'), 'test');
  process.chdir('..');
  await write('compose.yaml', composeFile({ more: 'broken: [' }));
  assert.equal(intendedProject({}, 'shop-staging')?.context, 'test');
});

test('[MNG234] invalid files stop a command, unless the user has chosen the cluster', async (t) => {
  const { run, write, socket, path } = await enter(t);
  await run('deploy', [...DEPLOY, 'shop-staging']);
  await using unchosen = await openProject();
  using _ = withoutContext(path);
  await mkdir(dirname(contextsFile()));
  await writeFile(contextsFile(), '[');
  const message = /choose the cluster with --context or --socket$/;
  for (const [file, text, cause] of [
    ['staging.env', 'TAG="open', /^stack shop-staging is invalid\n.*staging.env:1/],
    ['staging.yaml', 'services: [', /^stack shop-staging is invalid\nstaging.yaml:1/],
    ['staging.yaml', undefined, /^cannot read the Compose file staging.yaml/],
    ['compose.yaml', composeFile({ more: 'broken: [' }), /^compose.yaml is invalid/],
  ] as const) {
    await (text === undefined ? rm(file) : write(file, text));
    for (const [name, ...words] of [
      ['env:set', '--stack', 'shop-staging', 'A'],
      ['rollback', 'shop-staging'],
      ['service:scale', 'shop-staging_db=2'],
      ['stack:services', 'shop-staging'],
    ] as const)
      await assert.rejects(unchosen.run(name, words), { message });
    await assert.rejects(run('rollback', ['--env-file', 'staging.env', 'shop-staging']), {
      message: cause,
    });
    assert.match((await run('stack:history', ['shop-staging'])).stderr, /files are ignored/);
    using chosen = new DisposableStack();
    chosen.use(choose('shop-staging'));
    await assert.rejects(run('stack:config'), { message: cause });
    for (const name of ['service:ls', 'rollback', 'logs'] as const)
      await assert.rejects(unchosen.run(name), { message });
    chosen.use(inShell('SKEIN_SOCKET', socket));
    assert.match((await unchosen.run('service:ls')).stdout, /shop-staging_db/);
    await write('staging.env', 'TAG=staging');
  }
});

test("[MNG234] an absent env file does not leave the context to a variable's default", async (t) => {
  const { write } = await enter(t);
  await rm('staging.env');
  for (const context of ['${CLUSTER:-production}', 'production${CLUSTER}']) {
    await write('staging.yaml', `x-skein: { context: "${context}" }`);
    await assert.rejects(contextOf([], 'shop-staging'), /cannot read the env file staging.env/);
  }
  await write('staging.env', '');
  assert.equal(await contextOf([], 'shop-staging'), 'production');
});

test("[MNG236] env import refuses another entry's env file", async (t) => {
  const { run, write } = await enter(t);
  using _ = choose('shop');
  await assert.rejects(run('env:import', ['staging.env']), /it belongs to shop-staging\./);
  assert.equal((await run('env:ls', ['-q'])).stdout, '');
  await run('env:import', ['--stack', 'shop-staging', 'staging.env']);
  await run('env:import', [await write('other.env', 'A=1')]);
  assert.equal((await run('env:ls', ['-q'])).stdout, 'A\n');
});

test('[MNG233] an absent optional .env causes no warning', async (t) => {
  const { run, write } = await enter(t);
  const db = `${DB}, env_file: [{ path: .env, required: false }]`;
  await write('compose.yaml', composeFile({ db }));
  await rm('.env');
  assert.doesNotMatch((await run('deploy', [...DEPLOY, 'shop-staging'])).stderr, /values of .env/);
});

const local = async (): Promise<string> => {
  const [spec = assert.fail()] = desiredCluster(await clusterFiles(undefined, undefined)).services;
  const { image, env } = containerOf(spec);
  return [image, ...env.toSorted()].join(' ');
};

test('[MNG235] "skein up" merges the override file, and an entry only if the shell names it', async (t) => {
  await enter(t);
  assert.equal(await local(), 'db:production DEV=1 STACK=shop');
  using _ = choose('shop-staging');
  assert.equal(await local(), 'db:staging DEV=1 STACK=shop-staging STAGING=1');
});

const WITH_PREVIEWS = '{ shop: {}, shop-pr-*: { files: preview.yaml } }';

test('[MNG238] a name that matches a pattern gets its files, and the only other stack stays the default', async (t) => {
  const { run, write } = await enter(t);
  await write('compose.yaml', composeFile({ stacks: WITH_PREVIEWS }));
  await write('preview.yaml', 'x-skein: { context: test }\nservices: { db: { image: preview } }');
  const config = async (...words: string[]) => (await run('stack:config', words)).stdout;
  assert.match(await config(), /^name: shop$[^]*db:production/m);
  assert.match(await config('--stack', 'shop-pr-42'), /^name: shop-pr-42$[^]*image: preview/m);
  for (const name of ['shop-pr-', 'shop-pr-4-2', 'shop-pr-A', 'shop-42'])
    await assert.rejects(config('--stack', name), /compose.yaml has shop and shop-pr-\*\./);
  await assert.rejects(run('deploy', ['shop-pr-*']), /name one of its previews, such as shop-pr-1/);
  await assert.rejects(config('-c', 'compose.yaml', '-c', 'preview.yaml'), /belongs to shop-pr-\*/);
  await assert.rejects(config('-c', 'preview.yaml'), /lists it for shop-pr-\*/);
  for (const name of ['shop-pr-42', 'shop-pr-*']) assert.equal(await contextOf([], name), 'test');
  assert.equal(await contextOf([{ form: 'service', text: 'shop-pr-42_db.1' }]), 'test');
  assert.equal(await contextOf([{ form: 'service', text: 'db' }]), undefined);

  await write('compose.yaml', composeFile({ stacks: '{ shop-pr-*: {} }' }));
  await assert.rejects(config(), /cannot choose a stack: compose.yaml has shop-pr-\*\./);
});

test('[MNG239] a preview never reads .env', async (t) => {
  const { run, write } = await enter(t);
  const config = async (...words: string[]) =>
    (await run('stack:config', ['--stack', 'shop-pr-1', ...words])).stdout;
  const db = 'image: "db:${TAG:-none}"';
  await write('compose.yaml', composeFile({ stacks: '{ shop-pr-*: {} }', db }));
  assert.match(await config(), /db:none/);
  {
    using _ = inShell('COMPOSE_ENV_FILES', '.env');
    assert.match(await config(), /db:none/);
  }
  await assert.rejects(config('--env-file', '.env'), /a preview never reads it/);
  await write('compose.yaml', composeFile({ stacks: '{ shop-pr-*: { env_file: .env } }' }));
  await assert.rejects(config(), /a preview never reads it/);
  await write('compose.yaml', composeFile({ stacks: '{ shop-pr-*: { env_file: staging.env } }' }));
  assert.match(await config(), /db:staging/);
  await write(
    'compose.yaml',
    composeFile({ stacks: '{ shop-pr-*: {} }', db: `${db}, env_file: .env` }),
  );
  await assert.rejects(config(), /is invalid/);
  await assert.rejects(run('stack:diff', ['shop-pr-1']), /it is not this stack's env_file/);
});

const ALL_THREE =
  '{ shop-pr-*: { files: preview.yaml }, shop-staging: { files: staging.yaml }, shop: {} }';

/** A project with three entries, whose stacks are compared without a build. */
async function enterAll(t: TestContext) {
  const project = await enter(t);
  const { run, write } = project;
  for (const name of ['staging.yaml', 'preview.yaml']) await write(name, 'services: {}');
  for (const name of ['public.env', 'a.env', 'b.env']) await write(name, 'A=1');
  for (const words of [['init'], ['add', 'public.env']])
    execFileSync('git', words, { stdio: 'pipe' });
  const diff = (stack: string, ...words: string[]) =>
    run('stack:diff', [stack, '--resolve-image=never', ...words]);
  /** The stacks that are not refused this file. */
  async function usersOf(file: string): Promise<string> {
    const users: string[] = [];
    for (const stack of ['shop', 'shop-staging', 'shop-pr-1']) {
      await diff(stack).then(
        () => users.push(stack),
        (error: Error) => assert.match(error.message, new RegExp(`cannot .*${file}: .*x-skein`)),
      );
    }
    return users.join(' ');
  }
  const compose = (db: string, more = '', stacks = ALL_THREE) =>
    write('compose.yaml', composeFile({ stacks, db: `image: db, ${db}`, more }));
  return { ...project, diff, usersOf, compose };
}

test('[MNG260] an untracked file belongs to the stacks that name it, and the printed line ends the refusal', async (t) => {
  const { write, diff, usersOf, compose } = await enterAll(t);
  for (const [db, more] of [
    ['env_file: [public.env, a.env]', ''],
    ['env_file: [{ path: a.env, required: false }]', ''],
    ['label_file: a.env', ''],
    ['secrets: [key]', 'secrets: { key: { file: a.env } }'],
    ['configs: [key]', 'configs: { key: { file: ./a.env } }'],
  ] as const) {
    for (const name of ['staging.yaml', 'preview.yaml']) await write(name, 'services: {}');
    await compose(db, more);
    assert.equal(await usersOf('a.env'), 'shop', db);
    const message = await diff('shop-staging').then(
      () => assert.fail(db),
      (error: Error) => error.message,
    );
    const [, line = assert.fail(message)] =
      /to shop\. .* "(.*)" to staging.yaml/.exec(message) ?? [];
    await write('staging.yaml', line.replace('FILE', 'b.env'));
    assert.equal(await usersOf('a.env'), 'shop shop-staging', db);
    await write('preview.yaml', line.replace('FILE', 'a.env'));
    assert.equal(await usersOf('a.env'), 'shop-staging shop-pr-1', db);
    await write('staging.yaml', line.replace('FILE', 'a.env'));
    assert.equal(await usersOf('a.env'), 'shop-staging shop-pr-1', db);
  }
});

test("[MNG260] adding to a list, extending a service or a -c file does not make a file the stack's own", async (t) => {
  const { write, diff, usersOf, compose } = await enterAll(t);
  await compose('env_file: a.env');
  await write('preview.yaml', 'services: { db: { env_file: b.env } }');
  await write(
    'staging.yaml',
    'services: { db: { env_file: !reset [] }, job: { extends: { file: compose.yaml, service: db } } }',
  );
  assert.equal(await usersOf('a.env'), 'shop');
  await write('more.yaml', 'services: { job: { env_file: !override a.env } }');
  await assert.rejects(diff('shop-staging', '-c', 'compose.yaml', '-c', 'more.yaml'), /to shop\./);
});

test("[MNG260] no mount, link, include or build gives a stack another's file", async (t) => {
  const { path, write, diff, usersOf, compose } = await enterAll(t);
  using _ = inShell('PWD', process.cwd());
  await symlink('a.env', 'link');
  await write('staging.yaml', 'secrets: { key: { file: a.env } }');
  for (const source of ['./a.env', './link', '${PWD}/a.env']) {
    await compose(`volumes: ["${source}:/key:ro"]`);
    for (const stack of ['shop', 'shop-pr-1'])
      await assert.rejects(diff(stack), /belongs to shop-staging\./);
  }
  execFileSync('git', ['add', 'link']);
  await compose('env_file: link');
  await write('staging.yaml', 'services: {}');
  assert.equal(await usersOf('link'), 'shop');
  await write('staging.yaml', 'secrets: { key: { file: a.env } }');
  await compose('user: a');
  const options = { cluster: () => assert.fail(), fetch: 'needed' } as const;
  const flags = { profile: [], strict: false };
  for (const [stack, foreign] of [
    ['shop', ['a.env']],
    ['shop-staging', ['.env']],
    ['shop-pr-1', ['.env', 'a.env']],
  ] as const) {
    const { project } = await desiredStack(stack, flags, new FakeTerminal(), options);
    const keys = await keyFilesOf(project, path);
    assert.deepEqual(keys.map((key) => basename(key.path)).toSorted(), foreign);
  }
  await mkdir('mail');
  await write('mail/compose.yaml', 'services: { mail: { image: "mail:${A}" } }');
  await write('mail/.env', 'A=1');
  await compose('user: a', 'include: [mail/compose.yaml]');
  assert.equal(await usersOf('mail/.env'), 'shop');
});

test("[MNG260] a service of an inactive profile makes a file its stack's own", async (t) => {
  const { write, usersOf, compose } = await enterAll(t);
  await compose('env_file: a.env');
  await write('staging.yaml', 'services: { tool: { image: a, profiles: [x], env_file: a.env } }');
  assert.equal(await usersOf('a.env'), 'shop-staging');
});

test('[MNG260] a file that is tracked, empty, absent or named after its stack is no cause to refuse', async (t) => {
  const { write, usersOf, compose } = await enterAll(t);
  await compose('env_file: [public.env, /dev/null, { path: absent.env, required: false }]');
  assert.equal(await usersOf('none'), 'shop shop-staging shop-pr-1');
  for (const stack of ['shop', 'shop-staging', 'shop-pr-1']) await write(`${stack}.env`, 'A=1');
  await compose('env_file: "${COMPOSE_PROJECT_NAME}.env"');
  assert.equal(await usersOf('shop-pr-1.env'), 'shop shop-staging');
});

test("[MNG261] .env belongs to the entries that name it, or to the stack with the project's name, or to the first", async (t) => {
  const { run, write, diff, usersOf, compose } = await enterAll(t);
  await compose('user: a');
  assert.equal(await usersOf('.env'), 'shop shop-staging shop-pr-1');
  await assert.rejects(diff('shop-staging', '--env-file', '.env'), /belongs to shop\./);
  await assert.rejects(run('env:import', ['--stack', 'shop-staging', '.env']), /belongs to shop\./);
  await run('env:import', ['--stack', 'shop-staging', 'a.env']);
  await run('env:import', ['--stack', 'shop', '.env']);
  await write('part.yaml', 'services: { web: { image: "web:${TAG:-none}" } }');
  await write('staging.yaml', 'include: [part.yaml]');
  assert.equal(await usersOf('.env'), 'shop shop-pr-1');
  await write('staging.yaml', 'services: {}');
  for (const db of ['user: "${TAG:-none}"', 'environment: [TAG]']) {
    await compose(db);
    assert.equal(await usersOf('.env'), 'shop shop-pr-1');
  }
  await assert.rejects(diff('shop-staging'), /cannot take TAG from .env.* "env_file: FILE" to its/);
  {
    using _ = inShell('TAG', 'shell');
    await diff('shop-staging');
  }
  const db = 'image: db, env_file: .env';
  await write('compose.yaml', composeFile({ stacks: ALL_THREE, db }).replace('name: shop\n', ''));
  assert.equal(await usersOf('.env'), 'shop-staging');
  await write('preview.yaml', 'services: { db: { env_file: !override .env } }');
  assert.equal(await usersOf('.env'), 'shop-staging');
  for (const [ofStaging, users] of [
    ['{}', 'shop'],
    ['{ env_file: .env }', 'shop-staging shop'],
  ] as const) {
    const stacks = `{ shop-pr-*: {}, shop-staging: ${ofStaging}, shop: { env_file: .env } }`;
    await write('compose.yaml', composeFile({ stacks, db }).replace('name: shop\n', ''));
    assert.equal((await usersOf('.env')).split(' ').toReversed().join(' '), users);
  }
});

test('[MNG233] [MNG260] [KEYF2] a pipe has an owner, a preview inherits nothing, and a refused file is not taken from its owner', async (t) => {
  const { path, write, diff, usersOf, compose } = await enterAll(t);
  const db = 'image: db, env_file: a.env';
  await write('compose.yaml', composeFile({ stacks: ALL_THREE, db }).replace('name: shop\n', ''));
  assert.equal(await usersOf('a.env'), 'shop-staging');
  execFileSync('mkfifo', ['pipe']);
  await compose('volumes: ["./pipe:/key"]');
  await write('staging.yaml', 'secrets: { a: { file: pipe }, b: { file: absent.key } }');
  await assert.rejects(diff('shop'), /belongs to shop-staging\./);
  await compose('user: a');
  const options = { cluster: () => assert.fail(), fetch: 'needed' } as const;
  const flags = { profile: [], strict: false };
  const { project } = await desiredStack('shop', flags, new FakeTerminal(), options);
  const keys = await keyFilesOf(project, path);
  assert.deepEqual(
    keys.map((key) => basename(key.path)),
    ['pipe'],
  );
  await write('staging.yaml', 'services: { db: { env_file: .env } }');
  await compose('env_file: .env', '', STACKS);
  await diff('shop');
  await write('staging.yaml', 'services: {}');
  await write('.env', 'COMPOSE_PROFILES=a');
  await compose('env_file: .env');
  await diff('shop-staging');
});

test("[MNG260] another stack's files may be missing, but not invalid", async (t) => {
  const { write, diff, compose } = await enterAll(t);
  await compose('user: a', '', STACKS);
  await writeFile('staging.env', Buffer.from([0, 255, 254, 0]));
  await diff('shop');
  for (const name of ['staging.env', 'staging.yaml']) await rm(name);
  await diff('shop');
  await write('staging.yaml', 'secrets: [');
  await assert.rejects(diff('shop'), /cannot tell which files belong to stack shop-staging/);
});

const offered = async (...words: string[]) =>
  (await tryRun(SKEIN, 'complete', '--', ...words, 'sh')).stdout;

test('the shell completes patterns only for variables and tokens', async (t) => {
  const { write } = await enter(t);
  await write('compose.yaml', composeFile({ stacks: WITH_PREVIEWS }));
  assert.equal(await offered('deploy'), 'shop\n');
  assert.equal(await offered('env', 'ls', '--stack'), 'shop\nshop-pr-*\n');
});

test('the shell completes the listed names', async (t) => {
  await enter(t);
  assert.equal(await offered('deploy'), 'shop\nshop-staging\n');
});
