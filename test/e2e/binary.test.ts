/** `out/skein`, built here: alone in a root that has the C and C++ libraries, /proc and /dev, and nothing else. */
import assert from 'node:assert/strict';
import {
  cpSync,
  globSync,
  mkdirSync,
  readlinkSync,
  readFileSync,
  realpathSync,
  existsSync,
} from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { median } from '../../bench/kit/stats.ts';
import { archiveName, debName } from '../../src/main/cli/setup/release-files.ts';
import { manualFiles } from '../../tools/packages/manual.ts';
import { freePort } from '../support/cluster.ts';
import { longTest, RUNS_LONG } from '../support/long.ts';
import { endProcess, type Finished, missingCommands, run, tryRun } from '../support/run.ts';
import { timedRun } from '../support/timed-run.ts';
import { consoleScenario, whyNoConsole } from './console-scenario.ts';

const ROOT = join(import.meta.dirname, '..', '..');
const LIBRARIES = /^(?:ld-linux.*|lib(?:c|m|dl|pthread|stdc\+\+|gcc_s|atomic))\.so\.\d$/;

const PORT = await freePort();
const PAGE = 'alone, and well';
const page = async (): Promise<string> => (await fetch(`http://127.0.0.1:${PORT}/`)).text();

const FILE = (replicas: number): string => `
name: alone
workers: { count: 1, executor: process }
services:
  web:
    image: none
    command: [/busybox, sh, -c, 'exec /busybox httpd -f -p $SKEIN_ADDR_80 -h /www']
    ports: ['${PORT}:80']
    replicas: ${replicas}
`;

const whyNot =
  process.getuid?.() === 0
    ? missingCommands('unshare', 'chroot', 'ldd', 'busybox').map((name) => `there is no ${name}`)[0]
    : 'a root of its own needs root';

/** The packages are made of the same file, where there is what makes them. */
const hasPackages = missingCommands('dpkg', 'dpkg-deb').length === 0;

/** Processes that run in this root, by their ids. */
function processesIn(root: string, name: string): readonly number[] {
  return globSync('/proc/[0-9]*').flatMap((path) => {
    try {
      const isHere = realpathSync(readlinkSync(join(path, 'root'))) === root;
      const words = readFileSync(join(path, 'cmdline'), 'latin1').split('\0');
      return isHere && words.includes(name) ? [Number(path.slice('/proc/'.length))] : [];
    } catch {
      // It has ended meanwhile.
      return [];
    }
  });
}

/** Of `service ls`, whose processor time is two to three of an empty Node; with all of Skein loaded it is over five. */
const TIMES_MAX = 3.5;

/** How often the processor time of an empty Node a command takes. Two runs in a row meet the same machine. */
function timesAnEmptyNode(words: readonly string[]): number {
  const pair = (): number => timedRun(words).cpuMs / timedRun([process.execPath, '-e', '0']).cpuMs;
  return median(Array.from({ length: 31 }, pair));
}

describe('the single file', { timeout: 1_200_000, skip: whyNot ?? false }, () => {
  let root: string;

  before(async () => {
    const tool = hasPackages ? 'tools/packages/build.ts' : 'tools/binary/build.ts';
    // The stage `build` sets the variable after it has run the same tool.
    if (process.env['SKEIN_TEST_BUILT'] !== '1') run(process.execPath, join(ROOT, tool));
    const file = join(ROOT, 'out/skein');
    root = realpathSync(await mkdtemp(join(tmpdir(), 'skein-alone-')));
    const libraries = run('ldd', file).match(/\/\S+/g) ?? [];
    for (const library of libraries) {
      const name = library.split('/').at(-1) ?? '';
      assert.match(name, LIBRARIES, 'a library that not every machine has');
      mkdirSync(dirname(join(root, library)), { recursive: true });
      cpSync(realpathSync(library), join(root, library));
    }
    cpSync(file, join(root, 'skein'));
    // What the service runs.
    cpSync(realpathSync(run('which', 'busybox').trim()), join(root, 'busybox'));
    for (const folder of ['proc', 'dev', 'www']) mkdirSync(join(root, folder));
    await writeFile(join(root, 'www/index.html'), PAGE);
    await writeFile(join(root, 'cluster.yaml'), FILE(3));
  });
  after(async () => {
    for (const name of ['/skein', '/busybox']) {
      for (const pid of processesIn(root, name)) endProcess(pid, 0);
    }
    await rm(root, { recursive: true, force: true });
  });

  /** As a user of that machine, without any environment. */
  const skein = (...words: readonly string[]): Promise<Finished> => {
    const enter =
      'mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && exec env -i "$(which chroot)" "$0" /skein "$@"';
    return tryRun('unshare', '--mount', 'sh', '-c', enter, root, ...words);
  };

  async function succeeds(...words: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await skein(...words);
    assert.equal(code, 0, `skein ${words.join(' ')}\n${stdout}${stderr}`);
    return stdout;
  }

  test('serves a page after up, scales it, restarts a killed manager, and goes down', async () => {
    const socket = ['--socket', '/.skein/alone/control.sock'];
    const up = await succeeds('up', '--detach');
    assert.match(up, /web +replicated +3\/3[^]*\/skein service ls/);
    assert.equal(await page(), PAGE);
    assert.match(await succeeds('service', 'scale', 'web=5', ...socket), /web scaled to 5/);
    if (RUNS_LONG) {
      const list = [
        join(ROOT, 'out/skein'),
        'service',
        'ls',
        '--socket',
        join(root, socket[1] ?? ''),
      ];
      const times = timesAnEmptyNode(list);
      assert.ok(times < TIMES_MAX, `service ls takes ${times} times an empty Node`);
    }
    const tasks = processesIn(root, '/busybox');
    const [manager = 0, ...others] = processesIn(root, 'manager');
    assert.deepEqual(others, []);
    process.kill(manager, 'SIGKILL');
    await writeFile(join(root, 'cluster.yaml'), FILE(5));
    const again = await skein('up', '--detach');
    assert.match(again.stderr, /nothing to change: the cluster is up to date/);
    assert.match(again.stdout, /web +replicated +5\/5/);
    assert.equal(tasks.length, 5);
    assert.deepEqual(processesIn(root, '/busybox'), tasks);
    assert.equal(await page(), PAGE);
    assert.deepEqual(await succeeds('down'), '');
    assert.deepEqual(processesIn(root, '/skein'), []);
    assert.deepEqual(processesIn(root, '/busybox'), []);
  });

  test('serves the web console', { skip: whyNoConsole() ?? false }, (t) =>
    consoleScenario(t, join(ROOT, 'out/skein')),
  );

  test('reads --env-file from a pipe', async () => {
    const project = join(root, 'piped');
    mkdirSync(project);
    await writeFile(join(project, 'compose.yaml'), 'services: { web: { image: "web:$TAG" } }');
    const script = 'cd "$1" && "$0" stack config --env-file <(echo TAG=piped)';
    assert.match(run('bash', '-c', script, join(root, 'skein'), project), /image: web:piped/);
  });

  longTest('has the same output and exit codes as the source', async () => {
    const { stdout, ...exit } = await skein('--version');
    const commit = / commit-[\da-f]{8}\S* \S+Z$/m;
    assert.equal(commit.test(stdout), existsSync(join(ROOT, '.git')), stdout);
    assert.deepEqual(
      { ...exit, stdout: stdout.replace(commit, '') },
      await tryRun(join(ROOT, 'bin/skein'), '--version'),
    );
    for (const words of [
      ['--help'],
      ['manager', '--help'],
      ['companion', '-h'],
      ['service', 'create', '-h'],
      ['service', 'ls', '--no-such-flag'],
      ['service', 'ls', '--socket', '/nowhere'],
      ['worker', '--state-dir', '/nowhere'],
      ['up', 'nothing.yaml'],
      ['help', 'service', 'create'],
      ['node'],
      ['cluster', 'restore', 'nothing.backup', '--state-dir', '/nothing'],
      ['takeover', '--check', '/nowhere'],
      ['no', 'such', 'command'],
    ]) {
      assert.deepEqual(await skein(...words), await tryRun(join(ROOT, 'bin/skein'), ...words));
    }
  });

  longTest(
    'the archive and the Debian package contain the manual',
    { skip: hasPackages ? false : 'there is no dpkg' },
    () => {
      const packages = join(ROOT, 'out/packages');
      const archive = join(packages, archiveName(process.arch));
      const debian = join(packages, debName(process.arch));
      const inArchive = run('tar', '-tzf', archive);
      const inDebian = run('dpkg-deb', '--contents', debian);
      for (const path of manualFiles()) {
        assert.ok(inArchive.includes(`-linux-${process.arch}/${path}\n`), `archive: ${path}`);
        assert.ok(inDebian.includes(`/usr/share/doc/skein/${path}\n`), `Debian: ${path}`);
      }
      assert.ok(
        inDebian.includes('/docs/reference/compose.md\n'),
        'error messages refer to this page',
      );
    },
  );

  test(
    'the Debian package leaves nothing behind',
    { skip: hasPackages ? false : 'there is no dpkg' },
    async () => {
      const target = join(root, 'debian');
      const admin = join(target, 'var/lib/dpkg');
      for (const folder of ['info', 'updates', 'triggers']) {
        mkdirSync(join(admin, folder), { recursive: true });
      }
      await writeFile(join(admin, 'status'), '');
      const installed = (): readonly string[] =>
        globSync('{usr,etc,lib,var/lib/skein}/**', { cwd: target, withFileTypes: true })
          .filter((entry) => entry.isFile())
          .map((entry) => join(entry.parentPath, entry.name).slice(target.length));
      // The libraries that it depends on are the machine's, not this folder's.
      const dpkg = ['--root', target, '--force-script-chrootless', '--force-depends'];
      const file = join(ROOT, 'out/packages', debName(process.arch));
      run('dpkg', ...dpkg, '--install', file);
      const files = installed();
      assert.ok(files.includes('/usr/lib/systemd/system/skein-worker.service'), files.join(' '));
      const version = await tryRun(join(target, 'usr/bin/skein'), '--version');
      assert.match(version.stdout, /^skein\/\d/);
      run('dpkg', ...dpkg, '--remove', 'skein');
      assert.deepEqual(installed().toSorted(), [
        '/etc/default/skein-manager',
        '/etc/default/skein-worker',
        '/etc/needrestart/conf.d/skein.conf',
      ]);
      run('dpkg', ...dpkg, '--purge', 'skein');
      assert.deepEqual(installed(), []);
    },
  );
});
