/** The npm package as a user gets it: packed, installed in an empty folder, run from there. */
import assert from 'node:assert/strict';
import { cpSync, existsSync, readFileSync, symlinkSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { manualFiles } from '../../tools/packages/manual.ts';
import { freePort } from '../support/cluster.ts';
import { processesOf } from '../support/processes.ts';
import { type Finished, run, tryRunIn } from '../support/run.ts';
import { until } from '../support/until.ts';

const ROOT = join(import.meta.dirname, '..', '..');

/** What a run, or a user, may have left in a checkout. None of it is Skein. */
const LEFT = [
  'examples/.skein/hello/manager/certificates/swarm-node.key',
  'examples/production.yaml',
  'dist/src/main/removed-long-ago.js',
  'dist/state/raft/data.mdb',
  'bin/notes.txt',
  'docs/notes.txt',
  'swarm-node.key',
];

/** A program that uses the package, with a mistake that only types show. */
const PROGRAM = `
import { Code, connect, RpcError } from 'skein';
using cluster = connect(process.argv[2] ?? '');
const { services } = await cluster.control.ListServices({});
const names: readonly string[] = services.map(({ spec }) => spec.annotations.name);
process.stdout.write(names.toSorted().join());
// @ts-expect-error there is no such filter
const unknown = () => cluster.control.ListServices({ filters: { colours: [] } });
export { Code, RpcError, unknown };
`;

/** The lines before the last tell of progress, which is never twice the same. */
const printed = ({ stderr, ...rest }: Finished): unknown => ({
  ...rest,
  lastWords: stderr.trimEnd().split('\n').at(-1),
});

/** A checkout of its own: the sources as they are here, committed; the packages by a link, and what was left. */
async function checkout(directory: string): Promise<void> {
  const listed = run(
    'git',
    '-C',
    ROOT,
    'ls-files',
    '-z',
    '--cached',
    '--others',
    '--exclude-standard',
  );
  for (const file of listed.split('\0')) {
    const from = join(ROOT, file);
    if (file !== '' && existsSync(from)) cpSync(from, join(directory, file));
  }
  const git = ['git', '-C', directory, '-c', 'user.name=test', '-c', 'user.email=test'] as const;
  run(...git, 'init', '--quiet');
  run(...git, 'add', '--all');
  run(...git, 'commit', '--quiet', '--message=as it is');
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  for (const file of LEFT) {
    await mkdir(join(directory, dirname(file)), { recursive: true });
    await writeFile(join(directory, file), 'left');
  }
}

/** The example that is in the package, on a port that nobody on this machine has. */
async function writeExample(home: string): Promise<string> {
  const example = await readFile(join(ROOT, 'examples/hello.yaml'), 'utf8');
  const port = String(await freePort());
  await writeFile(join(home, 'hello.yaml'), example.replace('${HELLO_PORT:-8080}', port));
  return `http://localhost:${port}`;
}

async function install(home: string, what: string, ...options: readonly string[]): Promise<string> {
  const quiet = ['--prefer-offline', '--no-audit', '--no-fund'];
  const installed = await tryRunIn(home, 'npm', 'install', ...quiet, ...options, what);
  assert.equal(installed.code, 0, installed.stderr);
  return join(home, 'node_modules', '.bin', 'skein');
}

describe('the npm package', { timeout: 1_500_000 }, () => {
  let directory: string;
  let source: string;
  let home: string;
  let archive: string;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'skein-package-'));
    source = join(directory, 'checkout');
    home = join(directory, 'home');
    await mkdir(home);
    await checkout(source);
    run('npm', 'pack', '--silent', '--prefix', source, '--pack-destination', directory, source);
    const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
    archive = join(directory, `skein-${version}.tgz`);
  });
  after(() => rm(directory, { recursive: true, force: true }));

  const inHome = (command: string, ...words: readonly string[]): Promise<Finished> =>
    tryRunIn(home, command, ...words);

  test('holds what was built from the sources, and nothing that was left beside them', () => {
    const files = run('tar', '-tzf', archive).trimEnd().split('\n');
    const compiled = /^package\/dist\/(.*)\.(?:js|d\.ts)$/;
    const expected = [
      'bin/skein',
      'dist/package.json',
      'dist/src/workers/http/console/console.pack',
      'package.json',
      ...manualFiles(),
    ];
    assert.deepEqual(
      files.filter((file) => !compiled.test(file)).toSorted(),
      expected.map((path) => `package/${path}`).toSorted(),
    );
    assert.ok(
      files.includes('package/docs/reference/compose.md'),
      'error messages refer to this page',
    );
    const sources = files.flatMap((file) => compiled.exec(file)?.[1] ?? []);
    assert.ok(sources.includes('bin/skein') && sources.includes('src/workers/tasks/entry'));
    assert.ok(sources.includes('src/workers/http/console/upload-entry'));
    assert.deepEqual(
      sources.filter((path) => !existsSync(join(ROOT, `${path}.ts`)) || path.endsWith('.test')),
      [],
    );
  });

  test('runs where it is installed, with the exit codes and the words of the source', async () => {
    // No package needs its install script, and npm may be told to run none.
    const skein = await install(home, archive, '--ignore-scripts');
    const address = await writeExample(home);
    try {
      const up = await inHome(skein, 'up', 'hello.yaml', '--detach', '--executor', 'process');
      assert.equal(up.code, 0, up.stderr);
      assert.match(up.stdout, /hello_web +replicated +3\/3[^]*npx skein down hello.yaml/);
      assert.match(await (await fetch(address)).text(), /Hello from Skein/);
      const socket = /SKEIN_SOCKET=(.*)/.exec(up.stdout)?.[1] ?? '';
      const nowhere = ['--detach', '--constraint', 'node.labels.zone==nowhere'];
      const stuck = ['create', '--name=stuck', ...nowhere, '--socket', socket, 'none', 'true'];
      assert.equal((await inHome(skein, 'service', ...stuck)).code, 0);
      // Both are to find the same: a task that nothing more happens to.
      await until('the reason why nothing runs', 60_000, async () => {
        const { stdout } = await inHome(skein, 'service', 'ps', 'stuck', '--socket', socket);
        return stdout.includes('no suitable node');
      });
      await until('the final state of the service', 60_000, async () => {
        const { stdout } = await inHome(skein, 'service', 'ls', '--socket', socket);
        return stdout.includes('down (unplaced)');
      });
      for (const words of [
        ['service', 'ls', '--socket', socket],
        ['service', 'ls', '--no-such-flag'],
        ['service', 'ps', 'nothing', '--socket', socket],
        ['service', 'create', '--socket', socket, '--name', 'a b', 'busybox'],
        ['service', 'scale', 'stuck=1', '--timeout', '10ms', '--socket', socket],
        ['no', 'such', 'command'],
        ['service', '--help'],
        ['--version'],
      ]) {
        const built = await inHome(skein, ...words);
        const unbuilt = await inHome(join(source, 'bin', 'skein'), ...words);
        assert.deepEqual(printed(built), printed(unbuilt));
      }
      await writeFile(join(home, 'program.mts'), PROGRAM);
      const names = await inHome(process.execPath, 'program.mts', socket);
      assert.equal(`${names.stdout}${names.stderr}`, 'hello_web,stuck');
      const types = ['--typeRoots', join(ROOT, 'node_modules/@types'), '--types', 'node'];
      const strict = ['--noEmit', '--strict', '--target', 'esnext', '--module', 'nodenext'];
      const tsc = join(ROOT, 'node_modules/.bin/tsc');
      const checked = await inHome(tsc, ...strict, ...types, 'program.mts');
      assert.equal(`${checked.stdout}${checked.stderr}`, '');
    } finally {
      const down = await inHome(skein, 'down', 'hello.yaml');
      assert.equal(down.code, 0, down.stderr);
    }
    assert.deepEqual(processesOf(home), []);
  });

  test('is installed from a git address too', async () => {
    const other = join(directory, 'other');
    await mkdir(other);
    const skein = await install(other, `git+file://${source}`, '--allow-git=all');
    const address = await writeExample(other);
    try {
      const up = await tryRunIn(other, skein, 'up', 'hello.yaml', '--detach', '--executor=process');
      assert.equal(up.code, 0, up.stderr);
      assert.match(await (await fetch(address)).text(), /Hello from Skein/);
    } finally {
      const down = await tryRunIn(other, skein, 'down', 'hello.yaml');
      assert.equal(down.code, 0, down.stderr);
    }
    assert.deepEqual(processesOf(other), []);
  });
});
