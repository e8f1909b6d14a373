/** `x-skein.stacks`: one project's directory, and several stacks. */
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { basename } from 'node:path';
import { test, type TestContext } from 'node:test';
import { tryRun } from '../../../../test/support/run.ts';
import { SKEIN } from '../../../../test/support/skein-command.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { readComposeFiles } from '../../../shared/stack/compose/compose-file.ts';
import { keyFilesOf } from '../../cli/key-files/key-files.ts';
import { machine } from '../../cli/machine.ts';
import { fileSource, intendedProject } from '../../cli/project-sources.ts';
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

function choose(stack: string): Disposable {
  process.env['COMPOSE_PROJECT_NAME'] = stack;
  return { [Symbol.dispose]: () => void delete process.env['COMPOSE_PROJECT_NAME'] };
}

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
  return { ...project, running };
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
  await write('named.env', 'COMPOSE_PROJECT_NAME=shop-staging');
  const files = ['-c', 'compose.yaml', '-c', './staging.yaml', '--env-file', 'named.env'];
  assert.equal(await config(...files), byName);
  assert.match(await config(...files, '-c', 'compose.override.yaml'), /DEV/);
  assert.equal(await config('-c', await write('printed.yaml', byName)), byName);
});

test('[MNG230] a list that is invalid, or that has not chosen the files, is refused', async (t) => {
  const { run, write } = await enter(t);
  await assert.rejects(
    run('stack:config', ['-c', 'staging.yaml', '-c', 'compose.yaml']),
    /compose.yaml:3:3: x-skein.stacks belongs in the first file/,
  );
  assert.throws(
    () => readComposeFiles([fileSource('compose.yaml')], machine, { profiles: [] }),
    /x-skein.stacks cannot be read here/,
  );
  for (const [stacks, message] of [
    ['{ shop: {}, shop-pr-*: {} }', /"shop-pr-\*" is not a valid stack name/],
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
    }
  }
  await write('.env', 'TAG=production\nPASSWORD=secret');
  await write('part.yaml', 'services: { web: { image: "web:${PASSWORD:-none}" } }');
  await write('compose.yaml', composeFile({ more: 'include: [part.yaml]' }));
  assert.match(await config('shop'), /web:secret/);
  assert.match(await config('shop-staging'), /web:none/);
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
  await write('compose.yaml', composeFile({ more: 'broken: [' }));
  assert.equal(intendedProject({}, 'shop-staging')?.context, 'test');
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

test('the shell completes the listed names', async (t) => {
  await enter(t);
  const { stdout } = await tryRun(SKEIN, 'complete', '--', 'deploy', 'sh');
  assert.equal(stdout, 'shop\nshop-staging\n');
});
