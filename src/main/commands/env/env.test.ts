/** The commands of `skein env`. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { VARIABLES_BYTES_MAX } from '../../../shared/model/variables.ts';
import { FakeTerminal, openControlSocket } from '../../cli/testing/control-socket.ts';
import { variablesOf } from '../../workloads/variables/stored.ts';
import { openProject } from '../testing/stack-project.ts';

async function open(t: TestContext) {
  const undo = new AsyncDisposableStack();
  t.after(() => undo.disposeAsync());
  const { path, store } = undo.use(await openControlSocket());
  const project = undo.use(await openProject(path));
  const env = (verb: 'import' | 'set' | 'rm' | 'ls' | 'export', words: string[], input = '') =>
    project.run(`env:${verb}`, ['--stack', 'shop', ...words], new FakeTerminal({ input }));
  const stored = (stack = 'shop') =>
    Object.fromEntries(
      store.view((view) => variablesOf(view, stack)).map(({ name, value }) => [name, value]),
    );
  return { ...project, env, stored };
}

test('[ENV6] a file as people save it gives the values that Compose reads', async (t) => {
  const { env, write, stored } = await open(t);
  const lines = [
    '\uFEFFexport A=one # comment',
    'COMPOSE_PROFILES=dev',
    'B="${A}\\ttwo"',
    "C='$A #",
    "'",
    'D=cut$UNSET_IN_THIS_TEST',
    'EMPTY=',
  ];
  const { stdout, stderr } = await env('import', [await write('saved.env', lines.join('\r\n'))]);
  assert.deepEqual(stored(), { A: 'one', B: 'one\ttwo', C: '$A #\n', D: 'cut', EMPTY: '' });
  assert.equal(stdout, 'Stored 5 variables for stack shop: A, B, C, D, EMPTY\n');
  assert.match(stderr, /saved.env:6:1: the variable UNSET_IN_THIS_TEST is not set/);
  assert.match(stderr, /not stored, .*env_file.*: COMPOSE_PROFILES/);
  assert.equal((await env('ls', ['-q'])).stdout, 'A\nB\nC\nD\nEMPTY\n');
});

test('[ENV6] a file that is broken, empty or for another stack stores nothing', async (t) => {
  const { env, run, write, stored } = await open(t);
  await assert.rejects(env('import', ['-'], 'A=1\nB="open'), /stdin:2:1: B: missing closing/);
  await assert.rejects(env('import', ['-'], 'A=1\nB="\\0000"'), /B contains a NUL/);
  await assert.rejects(env('import', ['-'], ''), /it has no variables/);
  const project = ['-c', await write('compose.yaml', 'name: shop\nservices: {}')];
  const staging = await write('staging.env', 'COMPOSE_PROJECT_NAME=staging\nA=1');
  await assert.rejects(run('env:import', [...project, staging]), /is staging; choose with --stack/);
  await assert.rejects(env('export', []), /stack shop has none stored/);
  const { stderr } = await run('env:import', [...project, '--stack', 'staging', staging]);
  assert.match(stderr, /once the Compose file has "x-skein/);
  assert.deepEqual([stored(), stored('staging')], [{}, { A: '1' }]);
});

test('[ENV7] set takes the value from standard input, as it is', async (t) => {
  const { env, stored } = await open(t);
  const PEM = '-----BEGIN KEY-----\nabc\n-----END KEY-----\n';
  const { stderr } = await env('set', ['LINE'], ' pa$$"word \r\n');
  assert.match(stderr, /in no backup until/);
  await env('set', ['PEM'], PEM);
  await assert.rejects(env('set', ['NONE'], '\n'), /no value was given/);
  await assert.rejects(env('set', ['COMPOSE_FILE'], 'a'), /a setting of Compose/);
  await assert.rejects(env('set', ['A=hunter']), /^(?!.*hunter).*give only its name/);
  assert.deepEqual(stored(), { LINE: ' pa$$"word ', PEM });
});

test('[ENV20] a name that no stack can have is refused', async (t) => {
  const { run, stored } = await open(t);
  const set = run('env:set', ['--stack', 'Bad Name', 'A'], new FakeTerminal({ input: '1' }));
  await assert.rejects(set, /"Bad Name" is not a valid stack name/);
  assert.deepEqual(stored('Bad Name'), {});
});

test('[ENV8] replacing and deleting ask first, and removing the stack deletes nothing', async (t) => {
  const { env, run, deploy, stored } = await open(t);
  await env('import', ['-'], 'A=1\nB=2');
  assert.match((await env('import', ['-'], 'A=1')).stdout, /nothing to change/);
  await assert.rejects(env('import', ['-'], 'A=1\nB=3\nC=4'), /This replaces B of stack shop/);
  await assert.rejects(env('set', ['A'], 'new'), /This replaces A of stack shop/);
  await assert.rejects(env('rm', ['A']), /This deletes A of stack shop/);
  await assert.rejects(env('rm', ['--yes', 'A', 'C']), /cannot delete C/);
  await deploy('services: { web: { image: app } }', '--detach', 'shop');
  await run('stack:rm', ['--volumes', '--yes', 'shop']);
  assert.deepEqual(stored(), { A: '1', B: '2' });
  await env('import', ['--yes', '-'], 'B=3\nC=4');
  await env('rm', ['--yes', 'C']);
  assert.deepEqual(stored(), { A: '1', B: '3' });
});

test('[ENV5] past the size limit nothing changes', async (t) => {
  const { env, stored } = await open(t);
  const half = 'x'.repeat(VARIABLES_BYTES_MAX / 2);
  await env('set', ['A'], half);
  await assert.rejects(env('import', ['-'], `SMALL=1\nB=${half}`), /the limit of 256KiB/);
  await assert.rejects(env('set', ['B'], half.repeat(3)), /the limit of 256KiB/);
  assert.deepEqual(Object.keys(stored()), ['A']);
});
