/** `tools/mutate.ts` on a small repository of its own. */
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { promisify } from 'node:util';
import { parseSync } from 'oxc-parser';
import { mistakesIn } from '../tools/mutate/mistakes.ts';
import { ROOT } from '../tools/test-runner/stages.ts';
import { longTest } from './support/long.ts';
import { until } from './support/until.ts';

const directory = mkdtempSync(join(tmpdir(), 'skein-mutate-'));
after(() => rmSync(directory, { recursive: true }));
const [root, temporary, pidFile] = [
  join(directory, 'repository'),
  join(directory, 'tmp'),
  join(directory, 'pid'),
];

function write(files: Record<string, string>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

const git = (...args: readonly string[]): string =>
  execFileSync('git', ['-c', 'user.name=Test', '-c', 'user.email=test@example.com', ...args], {
    cwd: root,
    env: { PATH: process.env['PATH'] },
    encoding: 'utf8',
  });

const testOf = (body: string): string => `import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as code from "./code.ts";
test('the code', async () => { ${body} });`;

const OLD = 'export const old = (a: number) => a + 1;\n';

mkdirSync(temporary);
for (const part of ['package.json', 'tools/mutate.ts', 'tools/mutate', 'tools/test-runner'])
  cpSync(join(ROOT, part), join(root, part), { recursive: true });
symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));
write({ 'src/plain/code.ts': OLD, 'src/plain/before.ts': OLD.replace('old', 'moved') });
git('init', '-qb', 'main');
git('add', '.');
git('commit', '-qm', 'Add old code');
git('switch', '-qc', 'branch');
git('mv', 'src/plain/before.ts', 'src/plain/moved.ts');
write({
  'src/plain/code.ts': `${OLD}export const sum = (größe: number, b: 'ä' | 1) => größe + b;
export const isBig = (a: number) => a > 9;
export const unused = (a: number) => a - 1;
export const always = () => true;
`,
  'src/plain/a.test.ts': testOf('assert.equal(code.sum(2, 1), 3); assert(code.isBig(20));'),
  'src/plain/b.test.ts': testOf('assert.equal(code.unused(1), 7);'),
  'src/plain/c.integration.test.ts': testOf('assert.equal(code.unused(1), 0);'),
  'src/plain/testing/helper.ts': OLD,
});
git('add', '.');
git('commit', '-qm', 'Add new code');
write({
  'src/thread/code.ts': 'export const two = 1 + 1;',
  'src/thread/a.test.ts': testOf(`
    const { Worker } = await import('node:worker_threads');
    const url = import.meta.resolve('./code.ts');
    new Worker(new URL('data:text/javascript,import { two } from "' + url + '"; if (two !== 2) throw two;'));`),
  'src/hangs/code.ts': 'export const isDone = () => true;',
  'src/hangs/a.test.ts': testOf(`
    if (code.isDone()) return;
    const { pid } = (await import('node:child_process')).spawn('/bin/sleep', ['60']);
    const { mkdtempSync, renameSync, writeFileSync } = await import('node:fs');
    const file = mkdtempSync(process.env.TMPDIR + '/left-') + '/pid';
    writeFileSync(file, String(pid));
    renameSync(file, '${pidFile}');`),
});

function mutate(...args: readonly string[]) {
  const env = {
    PATH: process.env['PATH'],
    TMPDIR: temporary,
    NODE_COMPILE_CACHE: join(directory, 'cache'),
  };
  return promisify(execFile)(process.execPath, ['tools/mutate.ts', ...args], { cwd: root, env });
}

async function assertNothingLeft(): Promise<void> {
  const stat = `/proc/${readFileSync(pidFile, 'utf8')}/stat`;
  rmSync(pidFile);
  const hasEnded = (): boolean => !existsSync(stat) || readFileSync(stat, 'utf8').includes(') Z ');
  await until("the test's child process has ended", 30_000, hasEnded);
  assert.deepEqual(readdirSync(temporary), []);
  assert.equal(git('status', '--short'), '?? src/hangs/\n?? src/thread/\n');
}

test("the report has the uncaught mistakes in a branch's lines, and the tests that fail anyway", async () => {
  const { stdout } = await mutate('src/plain');
  assert.equal(
    stdout,
    `Trying 4 mistakes for at most 300 s, with the seed 1
Not using src/plain/b.test.ts, which fails without a mistake

src/plain/code.ts:4: not reached
  - export const unused = (a: number) => a - 1;
  + export const unused = (a: number) => a + 1;

src/plain/code.ts:5: not reached
  - export const always = () => true;
  + export const always = () => false;

src/plain/code.ts:3: survived
  - export const isBig = (a: number) => a > 9;
  + export const isBig = (a: number) => a >= 9;

1 caught, 1 survived, 0 survived so far, 2 not reached, 0 not reached so far, 0 not tried
`,
  );
});

longTest('a named base leaves only the later changes, and a mistake reaches a thread', async () => {
  const { stdout } = await mutate('--base', 'HEAD', 'src/plain', 'src/thread');
  assert.match(stdout, /^Trying 1 mistakes.*\n\n1 caught, /);
});

longTest('a test that hangs catches the mistake, and leaves nothing behind', async () => {
  assert.match((await mutate('src/hangs')).stdout, /^1 caught, /m);
  await assertNothingLeft();
});

longTest('a mistake whose test is cut off by the time limit counts as not tried', async () => {
  assert.match((await mutate('--seconds', '2', 'src/hangs')).stdout, /^0 caught, .* 1 not tried$/m);
  rmSync(pidFile, { force: true });
  assert.deepEqual(readdirSync(temporary), []);
});

longTest('an interrupted run prints its report, and leaves nothing behind', async () => {
  const running = mutate('src/hangs');
  await until('the test hangs', 60_000, () => existsSync(pidFile));
  running.child.kill('SIGINT');
  await assert.rejects(running, { code: 130, stdout: /^0 caught, .* 1 not tried$/m });
  await assertNothingLeft();
});

longTest('a name may have spaces and any letters, and a syntax error names its file', async (t) => {
  write({ 'src/a é/code.ts': 'export const sum = (a: number) => a + 1;' });
  git('add', 'src/a é');
  t.after(() => git('rm', '-rfq', 'src/a é'));
  assert.match((await mutate('src/a é')).stdout, /^src\/a é\/code.ts:1: not reached$/m);
  write({ 'src/a é/code.ts': 'export function broken( {' });
  await assert.rejects(mutate('src/a é'), {
    code: 2,
    stderr: /^cannot mutate src\/a é\/code.ts: /,
  });
});

longTest('a wrong argument fails the run with its cause', async () => {
  await assert.rejects(mutate('--seconds', '5m'), { stderr: /cannot use "5m"/ });
  await assert.rejects(mutate('src/none'), { stderr: /cannot mutate .*none: it does not exist/ });
  await assert.rejects(mutate('--base', 'none'), { stderr: /cannot find the changed files/ });
});

longTest("every mistake and probe in a sample of Skein's source is valid code", () => {
  const folder = join(ROOT, 'src/main/orchestration/leader/volumes');
  const files = readdirSync(folder).filter((name) => /(?<!\.test)\.ts$/.test(name));
  assert.notEqual(files.length, 0);
  for (const file of files.map((name) => join(folder, name))) {
    const { mistakes, probed } = mistakesIn(file, [[1, Infinity]]);
    for (const code of [probed, ...mistakes.map((mistake) => mistake.code())])
      assert.deepEqual(parseSync(file, code, { lang: 'js', sourceType: 'module' }).errors, []);
  }
});
