/** `tools/test.ts` on a small repository of its own: its exit code and its summary. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { ROOT } from '../tools/test-runner/stages.ts';
import { longTest } from './support/long.ts';

/** Passes only if its hooks run around its own tests and no others, and it sees no other file's variable. */
const SHARES = `
  const { pid } = await import('./pid.ts');
  if (process.env.LEFT) throw new Error('another file has left a variable');
  process.env.LEFT = '1';
  const calls = [];
  test.before(() => new Promise((resolve) => setTimeout(resolve, 20)).then(() => calls.push('before')));
  test.beforeEach(() => calls.push('each'));
  test.after(() => { if (calls.join() !== 'before,each,test,each,test') throw new Error(calls.join()); });
  test('shared in ' + pid, () => calls.push('test'));
  await new Promise((resolve) => setTimeout(resolve, 100));
  describe('a suite', () => test('a test', () => calls.push('test')));`;

const PASSES = `test('unremarkable', (t) => { t.diagnostic('unremarkable'); console.log('unremarkable'); });`;
const FAILS = `test('earlier', () => { console.log('to stdout'); console.error('to stderr'); });
test('wrong', (t) => { t.diagnostic('seed 42'); throw new Error('a bug'); });
test('later', () => {});`;

const root = mkdtempSync(join(tmpdir(), 'skein-runner-'));
after(() => rmSync(root, { recursive: true }));
for (const part of [
  'package.json',
  'tools/test.ts',
  'tools/test-times.ts',
  'tools/test-runner',
  'test/support/long.ts',
  'src/workers/tasks/executors/docker/testing/engine-versions.ts',
]) {
  cpSync(join(ROOT, part), join(root, part), { recursive: true });
}
for (const [path, code] of Object.entries({
  'skips/a.test.ts': "describe('a suite', { skip: 'needs root' }, () => {});",
  'skips/b.test.ts': "test('a test', (t) => t.skip('needs root')); test.todo('later');",
  'crashes/a.test.ts': "throw new Error('on load');",
  'src/shares/pid.ts': 'export const { pid } = process;',
  'src/shares/a.test.ts': SHARES,
  'src/shares/b.test.ts': SHARES,
  'src/shares/c.test.ts': 'test(`alone in ${process.pid}`, () => void process.memoryUsage());',
  'src/fails/loads.test.ts': "throw new Error('on load');",
  'src/fails/hook.test.ts': "test.after(() => { throw new Error('after'); }); test('a', () => {});",
  'src/fails/late.test.ts': "test('a', () => new Promise((_, fail) => setTimeout(fail, 20)));",
  'src/fails/skips.test.ts': "test('a test', (t) => t.skip('needs root'));",
  'prints/passes.test.ts': PASSES,
  'prints/fails.test.ts': FAILS,
  'prints/killed.test.ts': `test('a', () => { console.error('last words'); process.kill(process.pid, 'SIGKILL'); });`,
  'src/prints/a.test.ts': "test('unremarkable', () => {});",
  'src/prints/b.test.ts': FAILS,
  'src/prints/c.test.ts': "test('unremarkable', () => {});",
  'chance/a.test.ts': "test('a', () => { if (process.env.FAILS) throw new Error('a race'); });",
  'test/sim/a.test.ts': "test('a seed', () => { throw new Error('a bug'); });",
  'test/e2e/overload.test.ts': `import { longTest } from '../support/long.ts'; longTest('a long file', () => {});`,
  'test/e2e/b.test.ts': `import { longTest } from '../support/long.ts'; longTest('a long test', {}, () => {});`,
  'test/e2e/a.test.ts': "test('a cluster', () => {});",
})) {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), `import { describe, test } from 'node:test';\n${code}`);
}

const git = (...args: readonly string[]) =>
  execFileSync('git', ['-c', 'user.name=Test', '-c', 'user.email=test@example.com', ...args], {
    cwd: root,
    env: { PATH: process.env['PATH'] },
  });
git('init', '-qb', 'main');
git('add', '.');
git('commit', '-qm', 'Add tests');

function npmTest(
  args: readonly string[],
  CI = '',
  env = {},
): { status: number | null; stdout: string } {
  return spawnSync(process.execPath, ['tools/test.ts', ...args], {
    cwd: root,
    env: { CI, ...env },
    encoding: 'utf8',
  });
}

test('skips are listed by reason, and fail the run only in CI', () => {
  const { status, stdout } = npmTest(['skips']);
  assert.equal(status, 0, stdout);
  assert.match(
    stdout,
    /Skipped \(needs root\):\n(?: {2}skips\/[ab].test.ts: a (?:suite|test)\n){2}/,
  );
  assert.match(stdout, /Skipped \(no reason given\):\n {2}skips\/b.test.ts: later\n/);
  assert.match(stdout, /Slowest files:\n +[\d.]+ s {2}skips\//);
  const inCi = npmTest(['skips'], 'true');
  assert.equal(inCi.status, 1);
  assert.match(inCi.stdout, /FAILED: tests were skipped/);
  assert.equal(npmTest(['e2e'], 'true').status, 0);
});

test('only --ci leaves out long tests, without a skip, and a variable adds its file', () => {
  for (const [args, env, expected] of [
    [['--ci', 'e2e'], {}, 'cluster'],
    [['--ci', 'e2e'], { SKEIN_TEST_ALL_LOADS: '1' }, 'cluster,long file'],
    [['test/e2e'], { SKEIN_TEST_LONG: '0' }, 'cluster,long file,long test'],
  ] as const) {
    const { status, stdout } = npmTest([...args, '--verbose'], 'true', env);
    assert.equal(status, 0, stdout);
    assert.equal(
      stdout
        .match(/(?<=✔ a ).*(?= \()/g)
        ?.toSorted()
        .join(),
      expected,
    );
  }
});

test('a file that fails to load fails the run', () => {
  const { status, stdout } = npmTest(['crashes']);
  assert.equal(status, 1);
  assert.match(stdout, /Error: on load[^]*Failed:\n {2}crashes\/a.test.ts\n/);
});

longTest(
  "a passing run prints Node's counts and the seed, and its tests only with --verbose",
  () => {
    for (const flags of [[], ['--ci']]) {
      const { status, stdout } = npmTest([...flags, 'prints/passes.test.ts']);
      assert.equal(status, 0, stdout);
      assert.match(stdout, /^ℹ tests 1\n.*\nℹ pass 1\nℹ fail 0\n.*\nℹ skipped 0\n[^]*^Seed: 1$/m);
      assert.doesNotMatch(stdout, /unremarkable/);
    }
    assert.match(npmTest(['--verbose', 'prints/passes.test.ts']).stdout, /✔ unremarkable/);
  },
);

longTest(
  'only a file that fails or is killed is reported in full, also in a shared process',
  () => {
    for (const [folder, texts] of [
      ['prints', ['test at prints/fails.test.ts:3:1', 'last words', '✖ prints/killed.test.ts']],
      ['src/prints', ['test at src/prints/b.test.ts:3:1']],
    ] as const) {
      const { status, stdout } = npmTest([folder]);
      assert.equal(status, 1);
      for (const text of [
        ...texts,
        '✔ earlier',
        '✔ later',
        'to stdout',
        'to stderr',
        'ℹ seed 42',
        'Error: a bug',
      ])
        assert.ok(stdout.includes(text), `no "${text}" in:\n${stdout}`);
      assert.doesNotMatch(stdout, /unremarkable/);
    }
  },
);

longTest('progress counts files, also those of a shared process, and names a running one', () => {
  const fast = 'const every = setInterval; globalThis.setInterval = (call) => every(call, 1);';
  const { stdout } = spawnSync(
    process.execPath,
    [
      '--import',
      `data:text/javascript,${fast}`,
      'tools/test.ts',
      'src/shares',
      'test/e2e/a.test.ts',
    ],
    { cwd: root, env: {}, encoding: 'utf8' },
  );
  assert.match(stdout, /^after \d+ s: 3 of 4 files done, running test\/e2e\/a.test.ts$/m);
});

test('the output of a linter is printed only if it fails', (t) => {
  const bin = join(root, 'bin');
  mkdirSync(bin);
  t.after(() => rmSync(bin, { recursive: true }));
  for (const [name, code] of Object.entries({ oxfmt: 0, oxlint: 1, knip: 0 }))
    writeFileSync(
      join(bin, name),
      `#!/bin/sh\necho ${name} out; echo ${name} err >&2; exit ${code}`,
      { mode: 0o755 },
    );
  const { status, stdout } = npmTest(['lint'], '', { PATH: bin });
  assert.equal(status, 1);
  assert.deepEqual(stdout.match(/^\w+ (?:out|err)$/gm)?.toSorted(), ['oxlint err', 'oxlint out']);
});

longTest("an area's files share a process, unless they measure it", () => {
  const { status, stdout } = npmTest(['src/shares', '--verbose']);
  assert.equal(status, 0, stdout);
  const [first, ...others] = stdout.match(/(?<=✔ shared in )\d+/g) ?? [];
  assert.deepEqual(others, [first]);
  assert.match(stdout, new RegExp(`✔ alone in (?!${first} )`));
  assert.match(stdout, /Slowest files:\n(?: +[\d.]+ s {2}src\/shares\/[abc].test.ts\n){3}\n/);
  assert.match(stdout, /Stages .*CPU.*\n(?: +[\d.]+ s){3} {2}unit\n/);
});

test('failures and skips in a shared process are listed under their own files', () => {
  const { status, stdout } = npmTest(['src/fails']);
  assert.equal(status, 1);
  assert.match(stdout, /Failed:\n(?: {2}src\/fails\/(?:loads|hook|late).test.ts\n){3}\n/);
  assert.match(stdout, /Skipped \(needs root\):\n {2}src\/fails\/skips.test.ts: a test\n/);
});

test('a simulation that fails in the background fails the run', () => {
  const { status, stdout } = npmTest(['sim', 'e2e']);
  assert.equal(status, 1);
  assert.match(stdout, /a bug[^]*Failed:\n {2}test\/sim\/a.test.ts\n/);
});

longTest('an error is printed before the report of its test', () => {
  const { stdout } = npmTest(['sim']);
  assert.match(stdout, /Failure in test\/sim\/a.test.ts: a seed\n {2}Error: a bug\n[^]*✖ a seed/);
});

longTest(
  'only --keep-going runs the stages after a failure, and the summary has the errors of all',
  () => {
    const stopped = npmTest(['crashes', 'sim']);
    assert.equal(stopped.status, 1);
    assert.doesNotMatch(stopped.stdout, /== sim/);
    const { status, stdout } = npmTest(['--keep-going', '--verbose', 'crashes', 'sim', 'e2e']);
    assert.equal(status, 1);
    assert.match(stdout, /✔ a cluster/);
    assert.match(stdout, /First errors:\n.*crashes\/a.test.ts\n.*\n {2}a seed\n {4}a bug\n/);
    assert.match(stdout, /Failed:\n {2}crashes\/a.test.ts\n {2}test\/sim\/a.test.ts\n/);
    assert.equal(npmTest(['--keep-going', 'e2e']).status, 0);
  },
);

longTest('the seed is fixed, unless a flag selects another', () => {
  const seedOf = (...flags: string[]) =>
    /^Seed: (\d+)$/m.exec(npmTest(['skips', ...flags]).stdout)?.[1];
  assert.deepEqual([seedOf(), seedOf('--seed', '7')], ['1', '7']);
  assert.match(seedOf('--seed', 'random') ?? '', /^\d+$/);
  assert.equal(npmTest(['skips', '--seed', 'x']).status, 2);
});

longTest("the history has each file's result, time and load", () => {
  rmSync(join(root, 'test-results'), { recursive: true, force: true });
  npmTest(['crashes', 'src/fails', 'src/shares/c.test.ts']);
  const lines = readFileSync(join(root, 'test-results/history.jsonl'), 'utf8').trim().split('\n');
  const entries = lines.map((line) => JSON.parse(line));
  assert.deepEqual(
    entries.map(({ file, passed }) => `${file} ${passed}`).toSorted((a, b) => a.localeCompare(b)),
    [
      'crashes/a.test.ts false',
      'src/fails/hook.test.ts false',
      'src/fails/late.test.ts false',
      'src/fails/loads.test.ts false',
      'src/fails/skips.test.ts true',
      'src/shares/c.test.ts true',
    ],
  );
  assert.ok(entries.every(({ ms, load }) => Number.isInteger(ms) && Number.isFinite(load)));
});

test('test-times records the median of passing runs, and the longest file then starts first', (t) => {
  t.after(() => git('checkout', '-q', 'tools'));
  const runs = [
    { file: 'chance/a.test.ts', ms: 1000 },
    ...[9000, 2040, 500].map((ms) => ({ file: 'prints/passes.test.ts', ms })),
    { file: 'chance/a.test.ts', ms: 60_000, passed: false },
    { file: 'chance/a.test.ts', ms: 60_000, long: true },
    { file: 'removed.test.ts', ms: 1000 },
  ];
  mkdirSync(join(root, 'test-results'), { recursive: true });
  writeFileSync(
    join(root, 'test-results/history.jsonl'),
    runs.map((run) => `${JSON.stringify({ passed: true, ...run })}\n`).join(''),
  );
  execFileSync(process.execPath, ['tools/test-times.ts'], { cwd: root });
  const table = JSON.parse(readFileSync(join(root, 'tools/test-runner/times.json'), 'utf8'));
  assert.equal(table['chance/a.test.ts'], 1);
  assert.equal(table['prints/passes.test.ts'], 2);
  assert.ok(!('removed.test.ts' in table));
  const { stdout } = npmTest(['--verbose', 'chance', 'prints/passes.test.ts']);
  assert.match(stdout, /✔ unremarkable[^]*✔ a /);
});

longTest('a file that passes and fails on one commit is listed with its rate', (t) => {
  t.after(() => rmSync(join(root, 'test-results'), { recursive: true }));
  assert.doesNotMatch(npmTest(['chance'], '', { FAILS: '1' }).stdout, /by chance/);
  assert.match(npmTest(['chance']).stdout, /by chance.*\n {2}chance\/a.test.ts: 1 of 2 runs/);
});

longTest("--changed runs the tests of a branch's commits and of its new files", (t) => {
  git('switch', '-qc', 'branch');
  t.after(() => git('switch', '-q', 'main'));
  writeFileSync(join(root, 'src/shares/committed.ts'), '');
  git('add', 'src');
  git('commit', '-qm', 'Add a file');
  writeFileSync(join(root, 'src/fails/new.ts'), '');
  t.after(() => rmSync(join(root, 'src/fails/new.ts')));
  const { stdout } = npmTest(['--changed', '--keep-going', '--verbose']);
  assert.match(stdout, /== types[^]*✔ shared in[^]*Failed:\n(?: {2}src\/fails\/.*\n){3}\n/);
  assert.doesNotMatch(stdout, /a cluster|a seed/);
});

longTest("a release's run allows the skips of programs that are not pinned", () => {
  assert.equal(npmTest(['skips'], 'true').status, 1);
  assert.equal(npmTest(['skips'], 'true', { SKEIN_TEST_PINNED: '1' }).status, 0);
});
