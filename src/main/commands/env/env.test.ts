/** The commands of `skein env`. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { VARIABLES_BYTES_MAX } from '../../../shared/model/variables.ts';
import { expanded } from '../../../shared/stack/variable-references.ts';
import { connect } from '../../api.ts';
import {
  type ControlSocketOptions,
  FakeTerminal,
  openControlSocket,
} from '../../cli/testing/control-socket.ts';
import { variablesOf } from '../../workloads/variables/stored.ts';
import { openProject } from '../testing/stack-project.ts';

async function open(t: TestContext, options?: ControlSocketOptions) {
  const undo = new AsyncDisposableStack();
  t.after(() => undo.disposeAsync());
  const { path, store } = undo.use(await openControlSocket(options));
  const project = undo.use(await openProject(path));
  const env = (verb: 'import' | 'set' | 'rm' | 'ls' | 'export', words: string[], input = '') =>
    project.run(`env:${verb}`, ['--stack', 'shop', ...words], new FakeTerminal({ input }));
  const stored = (stack = 'shop') =>
    Object.fromEntries(
      expanded(
        stack,
        store.view((view) => variablesOf(view, stack)),
      ).map(({ name, value }) => [name, value]),
    );
  return { ...project, socket: path, store, env, stored };
}

test('[ENV6] a file as people save it gives the values that Compose reads', async (t) => {
  const { env, write, stored } = await open(t);
  const lines = [
    '\uFEFFexport A=one # comment',
    'COMPOSE_BAKE=true',
    'B="${A}\\ttwo"',
    "C='$A #",
    "'",
    'D=cut${UNSET_IN_THIS_TEST:-}',
    'EMPTY=',
  ];
  const { stdout, stderr } = await env('import', [await write('saved.env', lines.join('\r\n'))]);
  assert.deepEqual(stored(), { A: 'one', B: 'one\ttwo', C: '$A #\n', D: 'cut', EMPTY: '' });
  assert.equal(stdout, 'Stored 5 variables for stack shop: A, B, C, D, EMPTY\n');
  assert.match(stderr, /not stored, .*env_file.*: COMPOSE_BAKE/);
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

test('[ENV29] a file whose settings select services or Compose files stores nothing', async (t) => {
  const { env, run, write, stored } = await open(t);
  for (const line of [
    'COMPOSE_PROFILES=queue',
    'COMPOSE_PROFILES=$A',
    'COMPOSE_FILE=a.yaml:b.yaml',
  ])
    await assert.rejects(env('import', ['-'], `A=1\n${line}`), /its COMPOSE_\w+ cannot be stored/);
  await assert.rejects(env('set', ['COMPOSE_PROFILES'], 'queue'), /cannot be stored/);
  assert.deepEqual(stored(), {});
  const list = await write('compose.yaml', 'x-skein: { stacks: { shop: {} } }\nservices: {}');
  const input = 'A=1\nCOMPOSE_PROFILES=\nCOMPOSE_FILE=dev.yaml';
  await run('env:import', ['-c', list, '-'], new FakeTerminal({ input }));
  assert.deepEqual(stored(), { A: '1' });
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
  const { stderr } = await run('stack:rm', ['--volumes', '--yes', 'shop']);
  assert.match(stderr, /the stored variables of stack shop stay, because a restore needs them/);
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

const YES = ['--yes', '-'];

test('[ENV21] a variable follows the variables that it refers to, and commands name the values that a change affects', async (t) => {
  const { env, stored } = await open(t);
  await env('import', YES, 'HOST=a\nPORT=1\nURL=${HOST}:${PORT:-80}/${COMPOSE_PROJECT_NAME}');
  await assert.rejects(env('set', ['HOST'], 'b'), /replaces HOST .* this also changes URL\./);
  await env('set', ['--yes', 'HOST'], '$PORT');
  assert.match((await env('rm', ['--yes', 'PORT'])).stderr, /this also changes URL\./);
  assert.deepEqual(stored(), { HOST: '$PORT', URL: '$PORT:80/shop' });
  const { stderr } = await env('import', YES, 'OTHER=$HOST');
  assert.match(stderr, /stdin lacks these stored variables, which stay: HOST, URL\./);
  // The same value as a literal is a change, because it no longer follows.
  await env('set', ['--yes', 'OTHER'], '$PORT');
  await env('set', ['--yes', 'HOST'], 'c');
  assert.deepEqual(stored(), { HOST: 'c', OTHER: '$PORT', URL: 'c:80/shop' });
});

test('[ENV6] a name that is not stored is taken from earlier lines', async (t) => {
  const { env } = await open(t);
  const lines = 'COMPOSE_OTHER=dev\nB=b\nA=$B\nA=${A}/$$/${COMPOSE_OTHER}\nC=${C:-c}';
  await env('import', YES, lines);
  assert.equal((await env('export', [])).stdout, 'B=b\nA=${A+}${B}/$$/dev\nC=${C+}c\n');
  for (const text of ['A=$B\nA=${A:-x}', 'A=}\nA=${D:-$A}', 'A="\\n"\nA=${D:-$A}'])
    await assert.rejects(env('import', YES, text), /stdin:2:1: cannot join A with the earlier/);
});

test('[ENV28] an import is refused if a line uses a variable that a later line changes', async (t) => {
  const { env, stored } = await open(t);
  for (const text of ['A=1\nB=$A\nA=2', 'A=1\nB=${C:-$A}\nA=${A}2', 'A=1\nB=$A\nA=2\nB=${B}x'])
    await assert.rejects(env('import', YES, text), /stdin:\d:1: B uses A, which a later line/);
  await assert.rejects(env('import', YES, 'A=1\nB=$A\nC=$B\nA=2\nB=$A'), /:3:1: C uses B/);
  await env('import', YES, 'A=1\nB=$A\nA=2\nB=$A\nC=$B\nA=2\nB=$A');
  assert.deepEqual(stored(), { A: '2', B: '2', C: '2' });
});

test('[ENV28] an import is refused if a line uses a variable that only a later line sets', async (t) => {
  const { env, stored } = await open(t);
  for (const text of [
    'B=${A:-1}\nA=2',
    'B=$A\nA=2',
    'C=\nB=${C:-${A+1}}\nA=',
    'B=$A\nA=2\nB=${B}x',
  ])
    await assert.rejects(env('import', YES, text), /B uses A before the line that sets it/);
  await env('import', YES, 'B=${A:-1}\nC=${B:-$A}\nA=1');
  assert.deepEqual(stored(), { A: '1', B: '1', C: '1' });
});

const refuses = (change: Promise<unknown>, message: RegExp) =>
  assert.rejects(
    change,
    ({ message: text }: Error) => message.test(text) && !text.includes('hunter2'),
  );

test('[ENV23] a change that breaks a reference is refused, without a part of a value', async (t) => {
  const { env, socket, stored } = await open(t);
  await env('import', YES, 'HOST=hunter2\nURL=db://${HOST:?hunter2}');
  const before = stored();
  for (const [text, message] of [
    ['PW=a$hunter2', /PW refers to a variable that has no value/],
    ['PW="a${hunter2:?hunter2}"', /PW refers to a variable that has no value/],
    ['PW=$PATH', /your shell is not read/],
    ['PW=hunter2$PW', /PW refers to a variable that no earlier line sets/],
    ['PW=a${hunter2', /no closing brace/],
    ['A=1\rPW=hunter2\r', /stdin:1:4: its lines end with a lone CR/],
    ['A=1\nhunter2', /stdin:2:1: a line has no "="/],
    ['HOST=', /URL refers to a variable that has no value/],
    ['HOST=hunter2$URL', /the references of \w+ lead back to it/],
  ] as const)
    await refuses(env('import', YES, text), message);
  await refuses(env('rm', ['--yes', 'HOST']), /cannot delete HOST .* Change or delete URL too/);
  // The manager decides, because an older client checks nothing.
  using cluster = connect(socket);
  await refuses(cluster.variables.RemoveVariables({ stack: 'shop', names: ['HOST'] }), /URL would/);
  const variables = [{ name: 'HOST', value: '' }];
  await refuses(
    cluster.variables.SetVariables({ stack: 'shop', variables, replaces: ['HOST'] }),
    /URL refers/,
  );
  assert.deepEqual(stored(), before);
  await env('rm', ['--yes', 'HOST', 'URL']);
});

const repeated = (count: number, line: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => `${line(at)}\n`).join('');

test('[ENV5] references that expand too far are refused', async (t) => {
  const { env, stored } = await open(t);
  for (const text of [
    `V0=x\n${repeated(80, (at) => `V${at + 1}=$V${at}$V${at}`)}`,
    `A=x\n${repeated(80, () => 'A=$A$A')}`,
    `A=${'x'.repeat(100_000)}\nB=${'$A'.repeat(50_000)}`,
  ])
    await assert.rejects(env('import', YES, text), /the limit of 256KiB/);
  assert.deepEqual(stored(), {});
  // The manager expands the variables in the order in which they were first stored.
  await env(
    'import',
    YES,
    repeated(101, (at) => `V${100 - at}=`),
  );
  const chain = `V0=x\n${repeated(100, (at) => `V${at + 1}=$V${at}`)}`;
  await assert.rejects(env('import', YES, chain), /a chain of more than 30 references/);
  assert.equal(stored()['V0'], '');
});

test('[ENV24] the formats raw and json keep every character', async (t) => {
  const { env, stored } = await open(t);
  const values = { A: 'Xk7$mQ2p', B: 'a9$$Lw #c ', C: '"${A}\\n\'', D: '' };
  const lines = Object.entries(values).map((pair) => pair.join('='));
  await env('import', ['--format=raw', '-'], `# note\n${lines.join('\r\n')}\r\n`);
  assert.deepEqual(stored(), values);
  const json = JSON.stringify({ ...values, D: 'two\r\nlines\n' }).replace('{', '{"E":1.10,');
  await env('import', ['--format=json', ...YES], json);
  assert.deepEqual(stored(), { ...values, D: 'two\r\nlines\n', E: '1.10' });
  for (const [format, text] of [
    ['raw', 'KEY=-----BEGIN\nhunter2\n'],
    ['json', 'A=hunter2'],
    ['json', '{"A":{"B":"hunter2"}}'],
    ['json', '["hunter2"]'],
  ])
    await assert.rejects(
      env('import', [`--format=${format}`, ...YES], text),
      /^(?![^]*hunter2).*stdin is invalid/,
    );
});

test('[ENV26] a line of a key is not taken for a name', async (t) => {
  const { env, stored } = await open(t);
  for (const format of ['--format=raw', '--format=env']) {
    await refuses(env('import', [format, '-'], 'K=a\nhunter2/x+y==\n'), /stdin:2:1: this line/);
    assert.deepEqual(stored(), {});
  }
  await env('import', ['--format=raw', '-'], 'a.b-c[0]=1\nLogging:Level=2\nÄ_1=3');
  assert.deepEqual(stored(), { 'a.b-c[0]': '1', 'Logging:Level': '2', Ä_1: '3' });
});

test('a list of variables has neither values nor references', async (t) => {
  const { env, socket } = await open(t);
  await env('import', YES, "A='$B'\nB=$A");
  using cluster = connect(socket);
  const { variables } = await cluster.variables.ListVariables({ stack: 'shop' });
  assert.deepEqual(
    variables.map(({ value, template }) => value + template),
    ['', ''],
  );
});
