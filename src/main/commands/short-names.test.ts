/** Short names of a project's objects, in every command. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Command } from '@oclif/core';
import { containerOf } from '../../shared/spec/edit.ts';
import { Node } from '../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../shared/wire/gen/types.ts';
import { openControlSocket } from '../cli/testing/control-socket.ts';
import { COMMANDS } from './index.ts';
import { openProject } from './testing/stack-project.ts';

const file = (site: string): string => `
name: blog
services:
  web: { image: web, volumes: ['data:/data'], configs: [site] }
  db: { image: db, networks: [back] }
networks: { back: { name: private } }
volumes: { data: { x-skein: { mode: pinned } } }
configs: { site: { content: ${site} } }`;

async function enter(t: TestContext) {
  const undo = new AsyncDisposableStack();
  t.after(() => undo.disposeAsync());
  const nodes = [Node.create({ id: 'one', status: { state: NodeStatusState.READY } })];
  const { path, store } = undo.use(await openControlSocket({ nodes }));
  const project = undo.use(await openProject(path));
  undo.adopt(process.cwd(), (before) => process.chdir(before));
  process.chdir(project.path);
  await project.deploy(file('one'), '--detach');
  const specOf = (name: string) =>
    store.view((view) => view.services.byName(name))?.spec ?? assert.fail(name);
  const out = async (...words: Parameters<typeof project.run>) =>
    (await project.run(...words)).stdout;
  return { ...project, specOf, out };
}

const KINDS = 'service|task|target|volume|network|secret|config';

/** The arguments and flags that, by their names or help texts, name an object. */
function namingKeys(id: string, command: typeof Command): readonly string[] {
  const flag = new RegExp(`^(?:(?:backup-)?(?:${KINDS})|depends-on)(?:-add|-rm)?$`);
  const list = new RegExp(`\\b(?:${KINDS})(?:=\\w+)?\\.\\.\\.`, 'i');
  const argument = new RegExp(`\\b(?:${KINDS})\\b`, 'i');
  const isOwnKind = new RegExp(`^(?:${KINDS}):create$`).test(id) || id.startsWith('backup:target');
  const args = Object.entries(command.args ?? {}).filter(([name, { description }]) =>
    argument.test(`${name} ${description}`),
  );
  return [
    ...(isOwnKind ? [] : args.map(([name]) => name)),
    ...(!isOwnKind && list.test(String(command.usage)) ? ['...'] : []),
    ...Object.entries(command.flags ?? {}).flatMap(([name, { type }]) =>
      type === 'option' && name !== 'target' && flag.test(name) ? `--${name}` : [],
    ),
    ...(/Filters:.*\bservice\b/.test(command.description ?? '') ? ['--filter'] : []),
  ];
}

const WITHOUT_DECLARATION = [
  // These call `withTargets`, as `exec` does, because they have flags that name the files.
  'logs service',
  'run --volume',
  // These select among the services of the files that they read.
  'build ...',
  'deploy --service',
  'stack:deploy --service',
  'stack:diff --service',
  // It is for a node without managers, so it cannot ask which volumes exist.
  'volume:unfence volume',
];

test('every argument and flag that names an object takes a short name', async () => {
  const missing: string[] = [];
  for (const [id, load] of Object.entries(COMMANDS)) {
    const command: typeof Command & { readonly names?: object } = await load();
    for (const key of namingKeys(id, command))
      if (!(key in (command.names ?? {}))) missing.push(`${id} ${key}`);
    const needsStack = command.args?.['stack']?.required === true;
    if (needsStack) missing.push(`${id} stack`);
  }
  assert.deepEqual(missing.toSorted(), WITHOUT_DECLARATION.toSorted());
});

test('short names mean the objects of the project, and output has the full names', async (t) => {
  const { run, out, specOf } = await enter(t);
  assert.equal(await out('service:scale', ['-d', 'db=2']), 'blog_db scaled to 2\n');
  assert.equal(await out('service:restart', ['-d', 'web', 'db']), 'blog_web\nblog_db\n');
  await run('service:ps', ['web']);
  await run('task:ls', ['--filter', 'service=web']);
  assert.match(await out('network:inspect', ['back', 'default']), /private[^]*blog_default/);
  assert.match(await out('volume:inspect', ['data']), /blog_data/);
  await assert.rejects(run('volume:rm', ['data']), /volume blog_data/);
  await assert.rejects(
    run('run', ['-v', 'data.skein-a:/old', 'db']),
    /"blog_data\.skein-a" not found/,
  );
  await assert.rejects(run('cp', ['db', 'web.1:/db']), /cannot copy db to blog_web\.1:\/db/);
  await run('service:update', ['-d', '--config-add=site', '--network-rm=back', 'db']);
  const [config] = containerOf(specOf('blog_db')).configs;
  assert.partialDeepStrictEqual(config, {
    configName: 'blog_site',
    target: { value: { name: 'site' } },
  });
  assert.deepEqual(specOf('blog_db').task.networks, []);
  assert.equal(await out('service:rm', ['db']), 'blog_db\n');
});

test('a short name means the version of a config that is in use', async (t) => {
  const { run, out, deploy } = await enter(t);
  await deploy(file('two'), '--detach');
  assert.match(await out('config:inspect', ['site']), /name: blog_site-\w{8}\n/);
  await run('stack:rollback', ['--detach', '1']);
  assert.doesNotMatch(await out('config:inspect', ['site']), /blog_site-/);
});

test('a full name wins, and needs no valid files', async (t) => {
  const { run, out, write } = await enter(t);
  await run('service:create', ['-d', '--resolve-image=never', '--name=web', 'other']);
  await write('compose.yaml', 'services: { web: [');
  assert.equal((await run('service:restart', ['-d', 'blog_db'])).stderr, '');
  assert.match((await run('service:ps', ['web'])).stderr, /the Compose files are ignored/);
  await run('stack:ps', ['blog']);
  await write('compose.yaml', file('one'));
  assert.equal(await out('service:rm', ['web']), 'web\n');
});

test('the stack is the default of the commands that list, but not of its removal', async (t) => {
  const { run, out } = await enter(t);
  await run('stack:ps');
  assert.match(await out('stack:services'), /blog_db[^]*blog_web/);
  await assert.rejects(run('stack:rm'), { exitCode: 2 });
});

test('[MNG22] a name with dots is a short name too', async (t) => {
  const { deploy, out } = await enter(t);
  await deploy('{ name: blog, services: { web: { image: a }, web.v2: { image: b } } }', '--detach');
  assert.match(await out('service:inspect', ['web.v2']), /name: blog_web-v2-[\da-f]{8}$/m);
  assert.match(await out('service:inspect', ['web']), /name: blog_web$/m);
});
