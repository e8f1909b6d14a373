/** The commands that read a project whose variables are stored. */
import assert from 'node:assert/strict';
import { rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { FEATURE_NAMES } from '../../../shared/model/features.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { readBuilds, readSummary } from '../../../shared/stack/compose/compose-file.ts';
import { readStack } from '../../../shared/stack/in-memory.ts';
import { ManagerFeatures } from '../../../shared/wire/gen/operations.ts';
import { connect } from '../../api.ts';
import { withCluster } from '../../cli/connection.ts';
import { FileRun } from '../../cli/exec/run-from-files.ts';
import { machine } from '../../cli/machine.ts';
import { readWithVariables } from '../../cli/project-variables.ts';
import {
  type ControlSocketOptions,
  FakeTerminal,
  openControlSocket,
} from '../../cli/testing/control-socket.ts';
import { clusterFiles, desiredCluster } from '../../cli/up/cluster-files.ts';
import { openProject } from '../testing/stack-project.ts';

process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';

const KEY = 'x-skein: { variables: cluster }';
const web = (keys: string, top = 'name: shop'): string =>
  `${top}\n${KEY}\nservices:\n  web: { image: app, ${keys} }\n`;
const FILE = web('env_file: .env, environment: { URL: "db://${SECRET_1}" }');
const DEPLOY = ['--detach', '--resolve-image=never'];

async function open(t: TestContext, text = FILE, options?: ControlSocketOptions) {
  const undo = new AsyncDisposableStack();
  t.after(() => undo.disposeAsync());
  const { path: socket, store } = undo.use(await openControlSocket(options));
  const project = undo.use(await openProject(socket));
  const file = await project.write('compose.yaml', text);
  const run = (name: Parameters<typeof project.run>[0], ...words: string[]) =>
    project.run(name, ['-c', file, ...words]);
  const importText = (input: string, stack = 'shop') =>
    project.run('env:import', ['--stack', stack, '--yes', '-'], new FakeTerminal({ input }));
  const envOf = (stack = 'shop'): string | undefined => {
    const service = store.view((view) => view.services.byName(`${stack}_web`));
    return service && containerOf(service.spec).env.join(' ');
  };
  const deploy = (...words: string[]) => run('stack:deploy', ...DEPLOY, ...words);
  return { ...project, socket, file, run, importText, envOf, deploy };
}

function setInShell(t: TestContext, name: string, value: string): void {
  process.env[name] = value;
  t.after(() => Reflect.deleteProperty(process.env, name));
}

test('[ENV9] two stacks of one checkout each get only their own values', async (t) => {
  const { run, write, importText, deploy, envOf } = await open(t);
  await write('.env', 'SECRET_1=laptop\nONLY_HERE=$NOT_SET');
  await importText('SECRET_1=live\nSTRIPE=live');
  await importText('SECRET_1=test', 'staging');
  const { stderr } = await deploy('--strict');
  assert.match(stderr, /^Variables: 2 from the cluster; .env is not used$/m);
  await deploy('staging');
  assert.equal(envOf(), 'SECRET_1=live STRIPE=live URL=db://live');
  assert.equal(envOf('staging'), 'SECRET_1=test URL=db://test');
  assert.match((await run('stack:diff', '--resolve-image=never')).stdout, /nothing to change/);
  const { stdout } = await run('stack:config', '--stack', 'staging');
  assert.match(stdout, /URL: db:\/\/test/);
  assert.doesNotMatch(stdout, /live|laptop/);

  await write('.env', 'COMPOSE_PROJECT_NAME=staging\nSECRET_1=laptop');
  await importText('SECRET_1=next', 'staging');
  assert.equal(envOf('staging'), 'SECRET_1=test URL=db://test');
  await deploy();
  assert.equal(envOf('staging'), 'SECRET_1=next URL=db://next');
  await run('stack:rollback', '--detach', '--yes', '1');
  assert.equal(envOf('staging'), 'SECRET_1=test URL=db://test');
  assert.equal((await run('env:export')).stdout, 'SECRET_1=next\n');
});

test('[ENV9] the file .env cannot reach a container in another way', async (t) => {
  const { write, importText, deploy } = await open(t);
  await write('.env', 'SECRET_1=laptop');
  await importText('SECRET_1=live');
  for (const text of [
    web('volumes: ["./.env:/app/.env"]'),
    web('build: { secrets: [env] }', 'name: shop\nsecrets: { env: { file: .env } }').replace(
      'image: app, ',
      '',
    ),
    web('secrets: [env]', 'name: shop\nsecrets: { env: { file: .env } }'),
  ]) {
    await write('compose.yaml', text);
    await assert.rejects(deploy(), /cannot use the file .env/);
  }
  await write('compose.yaml', web('env_file: [{ path: sub/.env, required: false }]'));
  assert.match((await deploy()).stderr, /another directory's .env go to web/);
  await write('other.yaml', FILE);
  await write('compose.yaml', 'name: shop\ninclude: [other.yaml]');
  await assert.rejects(deploy(), /other.yaml has "variables" under x-skein/);
  await write('compose.yaml', FILE.replace('cluster', 'clutser'));
  await assert.rejects(deploy(), /expected the word "cluster"/);
});

test('[ENV11] missing values are an error', async (t) => {
  const { run, write, importText, deploy, envOf } = await open(t);
  await write('.env', 'SECRET_1=laptop');
  const commands = [deploy, () => run('stack:diff'), () => run('stack:config')];
  for (const command of commands)
    await assert.rejects(command(), /stack shop: the cluster has none/);
  await importText('OTHER=1');
  for (const command of commands)
    await assert.rejects(command(), /compose.yaml:4:\d+: the variable SECRET_1 is neither stored/);
  assert.equal(envOf(), undefined);
});

test('[ENV9] the file .env is refused under another name', async (t) => {
  const { path, run, write, importText, deploy, envOf } = await open(t);
  await importText('SECRET_1=live');
  await write('other.yaml', 'services: { db: { image: db } }');
  const refusesAs = async (name: string): Promise<void> => {
    for (const text of [
      web(`env_file: ${name}`),
      web('command: run', `name: shop\ninclude: [{ path: other.yaml, env_file: ${name} }]`),
      web(`volumes: ["./${name}:/app/.env"]`),
      web('secrets: [env]', `name: shop\nsecrets: { env: { file: ${name} } }`),
    ]) {
      await write('compose.yaml', text);
      await assert.rejects(
        run('stack:diff'),
        /cannot use the file .*: it is the same file as .env/,
      );
    }
  };
  const dotEnv = await write('.env', 'SECRET_1=laptop');
  await symlink('.env', join(path, 'link.env'));
  await refusesAs('link.env');
  await write('compose.yaml', web('env_file: link.env'));
  await assert.rejects(run('stack:config'), /is invalid/);

  await rm(dotEnv);
  await symlink(await write('laptop.env', 'SECRET_1=laptop'), dotEnv);
  await refusesAs('laptop.env');
  await write('compose.yaml', FILE);
  await deploy();
  assert.equal(envOf(), 'SECRET_1=live URL=db://live');

  await write('compose.yaml', web('env_file: link.env').replace(KEY, ''));
  assert.match((await run('stack:config')).stdout, /SECRET_1: laptop/);
});

test('[ENV18] the hint for a missing value names the stack', async (t) => {
  const { write, importText, deploy } = await open(t);
  await importText('OTHER=1', 'shop-staging');
  const staging = ['--env-file', await write('staging.env', 'COMPOSE_PROJECT_NAME=shop-staging')];
  for (const use of ['$MAIL_KEY', '${MAIL_KEY:?}', '${MAIL_KEY?for mail}']) {
    await write('compose.yaml', web(`command: "${use}"`));
    await assert.rejects(deploy(...staging), /"skein env set --stack shop-staging MAIL_KEY"/, use);
  }
  // Storing these would not help.
  for (const text of [
    web('command: $COMPOSE_OTHER'),
    web('command: "${COMPOSE_OTHER:?}"'),
    web('command: run', 'name: $STAGE_NAME'),
  ]) {
    await write('compose.yaml', text);
    await assert.rejects(deploy(...staging), /; set it in the shell or with --env-file/, text);
  }
});

test('[ENV19] config prints the name of the stack whose values it shows', async (t) => {
  const { run, write, importText } = await open(t);
  await importText('SECRET_1=test', 'shop-staging');
  const staging = await write('staging.env', 'COMPOSE_PROJECT_NAME=shop-staging');
  for (const flag of ['--stack=shop-staging', `--env-file=${staging}`])
    assert.match((await run('stack:config', flag)).stdout, /^name: shop-staging$/m);
  await write('compose.yaml', web('command: run').replace(KEY, ''));
  assert.match((await run('stack:config', '--env-file', staging)).stdout, /^name: shop$/m);
  assert.match((await run('stack:config', '--stack=shop-staging')).stdout, /^name: shop-staging$/m);
});

test('[ENV11] under an older leader, deploying with stored variables and importing them are refused', async (t) => {
  const features = FEATURE_NAMES.filter((name) => name !== 'variables');
  const managers = [ManagerFeatures.create({ name: 'old', leader: true, features })];
  const operations = { ListFeatures: () => ({ managers }) };
  const { deploy, importText } = await open(t, FILE, { operations });
  for (const command of [deploy, () => importText('A=1')])
    await assert.rejects(command(), /cannot use stored variables: the leader, old, runs an older/);
});

test('[ENV12] a name has one value', async (t) => {
  const { write, importText, deploy, envOf } = await open(t);
  await importText('SECRET_1=live\nSECRET_2=live');
  setInShell(t, 'SECRET_1', 'live');
  setInShell(t, 'SECRET_2', 'shell');
  await deploy();
  assert.equal(envOf(), 'SECRET_1=live SECRET_2=live URL=db://live');
  const other = await write('other.env', 'SECRET_2=other');
  await assert.rejects(deploy('--env-file', other), /SECRET_2 is stored .* an --env-file has/);
  for (const keys of ['environment: [SECRET_2]', 'command: $SECRET_2']) {
    await write('compose.yaml', web(keys));
    await assert.rejects(deploy(), /SECRET_2 is stored for stack shop, and your shell has another/);
  }
  await write('compose.yaml', web('environment: [SECRET_1, RELEASE_TAG]'));
  await deploy('--yes', '--env-file', await write('more.env', 'RELEASE_TAG=7'));
  assert.equal(envOf(), 'RELEASE_TAG=7 SECRET_1=live');
  const derived = await write('more.env', 'RELEASE_TAG=$SECRET_3');
  await assert.rejects(deploy('--env-file', derived), /cannot use stored variables/);
});

test('[ENV12] a name behind a used reference has one value too', async (t) => {
  const { write, importText, deploy, envOf } = await open(t);
  await importText('SECRET_1=1\nSECRET_2=a$SECRET_1\nURL=$SECRET_2\nTAG=${SECRET_3:-new}');
  setInShell(t, 'SECRET_1', '2');
  setInShell(t, 'SECRET_3', 'new');
  for (const keys of ['env_file: .env', 'environment: [URL]', 'command: $URL']) {
    await write('compose.yaml', web(keys));
    await assert.rejects(
      deploy(),
      /SECRET_1 is used by the stored SECRET_2 of stack shop, and your shell/,
    );
  }
  await write('compose.yaml', web('environment: [TAG]'));
  await deploy();
  assert.equal(envOf(), 'TAG=new');
  setInShell(t, 'SECRET_3', 'old');
  await assert.rejects(deploy(), /SECRET_3 is used by the stored TAG/);
});

test("[ENV9] [ENV12] in env_file, a reference sees the service's variables, and the shell counts for a line that uses its own name", async (t) => {
  const { importText, deploy, envOf } = await open(
    t,
    web('env_file: .env, environment: { SECRET_1: db }'),
  );
  await importText(
    'SECRET_2=${SECRET_2:-1}\nSECRET_3=plain\nURL=${SECRET_1:-localhost}/$COMPOSE_PROJECT_NAME',
  );
  setInShell(t, 'SECRET_3', 'other');
  await deploy();
  assert.match(envOf() ?? '', /SECRET_2=1\b.*SECRET_3=plain\b.*URL=db\/shop/s);
  setInShell(t, 'SECRET_2', '2');
  await assert.rejects(deploy(), /SECRET_2 is stored for stack shop, and your shell/);
});

test("[ENV12] the stack's name depends only on the shell and --env-file", async (t) => {
  const text = web('env_file: .env', 'name: ${STAGE_NAME:-shop}');
  const { write, importText, deploy, envOf } = await open(t, text);
  const REFUSED = /name and context cannot depend on STAGE_NAME/;
  await importText('A=live');
  await importText('A=test\nSTAGE_NAME=staging', 'staging');
  await write('.env', 'STAGE_NAME=staging');
  await assert.rejects(deploy(), REFUSED);
  await write('.env', '');
  await deploy();
  await deploy('--env-file', await write('staging.env', 'STAGE_NAME=staging'));
  assert.deepEqual([envOf(), envOf('staging')], ['A=live', 'A=test STAGE_NAME=staging']);
  await importText('STAGE_NAME=staging');
  await assert.rejects(deploy(), REFUSED);
});

test('[ENV13] config and build connect only for a stored value', async (t) => {
  const { path, socket, write, importText } = await open(t);
  await importText('STORED=1\nBASE=base.yaml');
  await write('base.yaml', 'services: { base: { build: { args: { KEY: "1" } } } }');
  await using offline = await openProject(join(path, 'no-socket'));
  const config = async (text: string, ...words: string[]) =>
    offline.run('stack:config', ['-c', await write('compose.yaml', text), ...words]);
  await config(web('command: [run]'));
  await config(FILE, '--skip-interpolation');
  await config(web('command: $STORED'), '--env-file', await write('dev.env', 'STORED=2'));
  for (const keys of ['env_file: .env', 'environment: [STORED]', 'profiles: ["${P:-}"]'])
    await assert.rejects(config(web(keys)), /no-socket/);

  using cluster = connect(socket);
  const build = async (keys: string) => {
    const text = web(keys, 'name: shop\nsecrets: { key: { environment: STORED } }');
    const sources = [{ path: join(path, 'compose.yaml'), bytes: Buffer.from(text) }] as const;
    const { result, fetched } = await readWithVariables(
      { sources, around: machine, name: undefined, cluster, fetch: 'needed' },
      (around) => readBuilds(sources, around, { profiles: [] }),
    );
    const { args, secrets } = result.builds[0]?.recipe ?? assert.fail();
    return { hasConnected: fetched !== undefined, values: [...args, ...secrets] };
  };
  assert.deepEqual(await build('build: ., env_file: .env, command: $STORED'), {
    hasConnected: false,
    values: [],
  });
  for (const [keys, value] of [
    ['build: { args: [STORED] }', 'STORED=1'],
    ['build: { args: ["KEY=${STORED:-0}"] }', 'KEY=1'],
    ['build: { secrets: [key] }', { id: 'key', value: '1' }],
    ['extends: { file: "${BASE}", service: base }', 'KEY=1'],
  ] as const)
    assert.deepEqual(await build(keys), { hasConnected: true, values: [value] }, keys);
});

test('[ENV13] with "variables: cluster", "skein up" reads .env, the console refuses the file, and short names work', async (t) => {
  const { path, file, write } = await open(t);
  await write('.env', 'SECRET_1=laptop');
  const [spec] = desiredCluster(await clusterFiles(file, join(path, 'state'))).services;
  assert.deepEqual(containerOf(spec ?? assert.fail()).env, ['SECRET_1=laptop', 'URL=db://laptop']);
  assert.throws(
    () => readStack({ name: 'shop', files: { 'compose.yaml': FILE, '.env': 'SECRET_1=1' } }),
    /stored variables cannot be read here/,
  );
  const bytes = Buffer.from(`${FILE}volumes: { data: {}, files: { name: "\${NAME:-guess}" } }`);
  const { names } = readSummary([{ path: file, bytes }], machine);
  assert.deepEqual(
    [...names.services.values(), ...names.volumes.values()],
    ['shop_web', 'shop_data'],
  );
});

test('[ENV9] a run of a service that is not deployed gets the stored variables', async (t) => {
  const { socket, file, write, importText } = await open(t);
  await write('.env', 'SECRET_1=laptop');
  await importText('SECRET_1=live');
  const target = { name: 'shop_web', key: 'web', stack: undefined, stored: undefined };
  const flags = { 'compose-file': [file], build: false, 'no-deps': false, isRemote: false };
  const { spec } = await withCluster(socket, (cluster) =>
    new FileRun(cluster, target, flags, new FakeTerminal()).settings(),
  );
  assert.deepEqual(containerOf(spec ?? assert.fail()).env, ['SECRET_1=live', 'URL=db://live']);
});

for (const name of ['SECRET_1', 'ADDED']) {
  test(`[ENV14] a deploy that has waited for the lock notices a new value of ${name}`, async (t) => {
    const { socket, file, importText, envOf } = await open(t);
    await using project = await openProject(socket);
    await importText('SECRET_1=old');
    using cluster = connect(socket);
    const lock = { stack: 'shop', lockId: 'other', action: 'deploy', author: 'ana' };
    await cluster.releases.LockStack(lock);
    const terminal = new FakeTerminal();
    const refused = assert.rejects(
      project.run('stack:deploy', ['-c', file, ...DEPLOY], terminal),
      new RegExp(`someone has changed ${name} since`),
    );
    await until('the deploy waits', 30_000, () => terminal.stderr.includes('ana'));
    await importText(`${name}=new`);
    await cluster.releases.UnlockStack(lock);
    await refused;
    assert.equal(envOf(), undefined);
  });
}

test('[ENV9] the stored variables cannot be read as a raw file', async (t) => {
  const { importText, deploy } = await open(t, web('env_file: [{ path: .env, format: raw }]'));
  await importText('A="quoted"');
  await assert.rejects(deploy(), /cannot read .env with "format: raw"/);
});

/** The ways in which a service can get SECRET_1. */
const USES: readonly (readonly [keys: string, top?: string])[] = [
  ['env_file: .env'],
  ['environment: [SECRET_1]'],
  ['environment: { URL: "db://${SECRET_1}@db" }'],
  ['command: [run, "--key=${SECRET_1}"]'],
  ['secrets: [key]', 'secrets: { key: { environment: SECRET_1 } }'],
  ['secrets: [key]', 'secrets: { key: { content: "key=${SECRET_1}" } }'],
  ['configs: [key]', 'configs: { key: { content: "key=${SECRET_1}" } }'],
];

const versionOf = ([keys, top = '']: (typeof USES)[number], version: number): string =>
  web(`${keys}, user: "${version}"`, `name: shop\n${top}`);

const namesOnly = (message: RegExp) => (error: Error) =>
  message.test(error.message) && !/hunter/.test(error.message);

test('[CHG52] files without "variables: cluster" may not replace a stored value by this machine\'s', async (t) => {
  for (const use of USES) {
    const { write, importText, deploy } = await open(t, versionOf(use, 1));
    await importText('SECRET_1=hunter-live');
    await deploy();
    await write('compose.yaml', versionOf(use, 2).replace(KEY, ''));
    await write('.env', 'SECRET_1=hunter-live');
    await deploy('--refuse-dangerous');
    await write('.env', 'SECRET_1=hunter-laptop');
    await assert.rejects(
      deploy(),
      namesOnly(/shop_web does not get the stored value of SECRET_1/),
      use.join(),
    );
    await deploy('--yes');
    await write('compose.yaml', versionOf(use, 3).replace(KEY, ''));
    await deploy('--refuse-dangerous');
  }
});

test('[CHG53] a rollback to before a stored value was replaced is dangerous', async (t) => {
  for (const use of USES) {
    const { run, write, importText, deploy } = await open(t);
    for (const [version, value] of ['hunter-old', 'hunter-new', 'hunter-new'].entries()) {
      await write('compose.yaml', versionOf(use, version));
      await importText(`SECRET_1=${value}\nOTHER=1`);
      await deploy();
    }
    await run('stack:rollback', '--detach', '--refuse-dangerous', '2');
    await assert.rejects(
      run('stack:rollback', '--detach', '1'),
      namesOnly(/earlier value of the stored SECRET_1, .* revert the later commits/),
      use.join(),
    );
  }
});

test('[ENV17] without "variables: cluster", a plan says that --env-file leaves env_file alone', async (t) => {
  const { run, write } = await open(t, FILE.replace(KEY, ''));
  const dotEnv = await write('.env', 'SECRET_1=live');
  const staging = await write('staging.env', 'SECRET_1=test');
  const warns = async (...words: string[]): Promise<boolean> => {
    const { stderr } = await run('stack:diff', '--strict', '--resolve-image=never', ...words);
    return stderr.includes('the values of .env go to web');
  };
  assert.equal(await warns('--env-file', staging), true);
  assert.equal(await warns(), false);
  assert.equal(await warns('--env-file', dotEnv, '--env-file', staging), false);
  await write('compose.yaml', web('env_file: [{ path: ./.env }]').replace(KEY, ''));
  assert.equal(await warns('--env-file', staging), true);
  await write('compose.yaml', web('env_file: staging.env').replace(KEY, ''));
  assert.equal(await warns('--env-file', staging), false);
});
