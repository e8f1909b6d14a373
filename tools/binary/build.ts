/**
 * `npm run build:binary` makes `out/skein`: Skein and the Node that it runs on as one file. With
 * `-- --arch arm64` it makes the file for such a machine; it then starts slower, since V8's caches are
 * made where they are used. The file is always for Linux, so on macOS every build is of that kind.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, existsSync, globSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { zstdCompressSync } from 'node:zlib';
import { PACK_NAME } from '../../src/workers/http/console/pack.ts';
import { buildConsole } from '../console/build.ts';
import { bundleAll } from './bundle.ts';
import { CACHED } from './carrier.ts';
import { checkSegments, padLastSegment } from './page-size.ts';

const ROOT = join(import.meta.dirname, '..', '..');
const OUT = join(ROOT, 'out');
const PARTS = join(OUT, 'parts');
const START_TIMEOUT_MS = 60_000;

function run(program: string, args: readonly string[], cwd = ROOT): string {
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd, encoding: 'utf8' });
  if (error !== undefined) throw error;
  assert.equal(status, 0, `${program} ${args.join(' ')}\n${stdout}${stderr}`);
  return stdout;
}

const runsHere = (arch: string): boolean => process.platform === 'linux' && arch === process.arch;

/** The folder of an installed package; one for another machine is fetched, in the version of the lock file. */
function packageFolder(name: string, arch: string): string {
  const installed = join(ROOT, 'node_modules', name);
  if (runsHere(arch)) return installed;
  const lock: { packages: Record<string, { version: string }> } = JSON.parse(
    readFileSync(join(ROOT, 'package-lock.json'), 'utf8'),
  );
  const version = lock.packages[`node_modules/${name}`]?.version;
  assert(version !== undefined, `${name} is not in package-lock.json`);
  const folder = join(PARTS, name.replace('/', '-'));
  mkdirSync(folder, { recursive: true });
  const archive = run('npm', ['pack', '--loglevel=error', `${name}@${version}`], folder).trim();
  run('tar', ['-xzf', archive, '--strip-components=1'], folder);
  return folder;
}

/** Without what only a debugger reads: a fifth of Node. Another machine's file needs that machine's `strip`. */
function copyStripped(from: string, to: string, arch: string): void {
  copyFileSync(from, join(PARTS, to));
  const strip = runsHere(arch)
    ? 'strip'
    : `${arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux-gnu-strip`;
  const { error, status } = spawnSync(strip, [join(PARTS, to)]);
  if (error !== undefined || status !== 0) {
    process.stderr.write(`${to} is larger than it could be: there is no working ${strip}\n`);
  }
}

/** Runs the parts on a plain Node, which records the code that V8 compiles. */
function recorded(socket: string, ...words: readonly string[]): ChildProcess {
  const record = join(import.meta.dirname, 'record.ts');
  const node = ['--disable-warning=ExperimentalWarning', '--require', record];
  return spawn(process.execPath, [...node, join(PARTS, 'boot.cjs'), ...words], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { PATH: process.env['PATH'], HOME: PARTS, SKEIN_SOCKET: socket },
  });
}

async function ends(child: ChildProcess, what: string): Promise<void> {
  let printed = '';
  child.stderr?.on('data', (chunk) => (printed += String(chunk)));
  const [code]: unknown[] = await once(child, 'close');
  assert.equal(code, 0, `${what}: ${printed}`);
}

/** What V8 compiles in the commands that ask a manager. */
async function makeCaches(): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'skein-build-'));
  const socket = join(directory, 'control.sock');
  const options = ['--listen-control-api', socket, '--listen-remote-api', '127.0.0.1:0'];
  const state = join(directory, 'state');
  const manager = recorded(
    socket,
    'manager',
    ...options,
    '--state-dir',
    state,
    '--executor=process',
    '--publish-addr=none',
  );
  const stopped = ends(manager, 'the manager that was to be recorded');
  try {
    for (let waitedMs = 0; !existsSync(socket); waitedMs += 100) {
      assert(
        manager.exitCode === null && waitedMs < START_TIMEOUT_MS,
        'the manager does not start',
      );
      await sleep(100);
    }
    const service = ['--name=recorded', '--publish=80', 'none', 'sleep', '60'];
    await ends(recorded(socket, 'service', 'create', ...service), 'service create');
    const stack = join(directory, 'stack.yaml');
    await writeFile(
      stack,
      'services: { web: { image: none, command: [sleep, "60"], deploy: { replicas: 0 } } }',
    );
    for (const words of [
      ['service', 'scale', '--detach', 'recorded=0'],
      ['service', 'update', '--detach', '--label-add=recorded=yes', 'recorded'],
      ['stack', 'deploy', '--detach', '--resolve-image=never', '-c', stack, 'stack'],
      ['stack', 'diff', '--resolve-image=never', '-c', stack, 'stack'],
      ['service', 'inspect', 'recorded'],
      ['network', 'ls'],
      ['service', 'ls'],
      ['service', 'ps', 'recorded'],
      ['node', 'ls'],
      ['service', 'rm', 'recorded'],
    ]) {
      await ends(recorded(socket, ...words), words.join(' '));
    }
  } finally {
    manager.kill('SIGTERM');
    await stopped;
    await rm(directory, { recursive: true });
  }
}

async function makeExecutable(output: string, arch: string): Promise<void> {
  const assets = [
    ...CACHED.map((name) => `${name}.cjs`),
    ...globSync('*.{zst,cache,node,pack}', { cwd: PARTS }),
  ];
  const settings = {
    main: join(PARTS, 'boot.cjs'),
    executable: join(PARTS, 'node'),
    output,
    disableExperimentalSEAWarning: true,
    execArgv: [
      // node:ffi, which opens the add-ons.
      '--disable-warning=ExperimentalWarning',
      // The machine's authorities, read when one is needed: Node parses all of its own in every command.
      '--use-openssl-ca',
      // Else 4 GB at most, whatever the machine has; nobody can say otherwise, see below.
      '--max-old-space-size-percentage=50',
      // Otherwise Node itself reads the file of an --env-file among the arguments, which empties a pipe.
      '--',
    ],
    // NODE_OPTIONS is for the user's own Node, and may hold what this one refuses.
    execArgvExtension: 'none',
    assets: Object.fromEntries(assets.map((name) => [name, join(PARTS, name)])),
  };
  await writeFile(join(PARTS, 'sea.json'), JSON.stringify(settings));
  const buildSea = (): void => void run(process.execPath, ['--build-sea', join(PARTS, 'sea.json')]);
  if (arch !== 'arm64') return buildSea();
  const node = readFileSync(settings.executable);
  const removePadding = padLastSegment(node);
  await writeFile(settings.executable, node);
  buildSea();
  const built = readFileSync(output);
  removePadding(built);
  checkSegments(built);
  await writeFile(output, built);
}

/** @throws AssertionError when V8 would compile everything anew at each start. */
function checkCaches(output: string): void {
  // One for each of the cached scripts.
  for (const [words, code] of [
    [['--help'], 0],
    [['stack', 'diff', '--no-such-flag'], 2],
    [['service', 'ls', '--no-such-flag'], 2],
    [['service', 'scale', '--no-such-flag'], 2],
    [['stack', 'deploy', '--no-such-flag'], 2],
  ] as const) {
    const env = { SKEIN_DEBUG: '1' };
    const { status, stderr } = spawnSync(output, words, { env, encoding: 'utf8' });
    assert.equal(status, code, stderr);
    assert.doesNotMatch(stderr, /code cache/, `${output} ${words.join(' ')}`);
  }
}

export type Binary = {
  readonly path: string;
  /** The files that are in it, by their paths from the project's root. */
  readonly inputs: readonly string[];
  /** The folders of the packages whose compiled files are in it. */
  readonly compiled: readonly string[];
};

export async function buildBinary(arch: string): Promise<Binary> {
  const isOwn = runsHere(arch);
  const output = join(OUT, isOwn ? 'skein' : `skein-${arch}`);
  rmSync(PARTS, { recursive: true, force: true });
  mkdirSync(PARTS, { recursive: true });
  const scripts = await bundleAll();
  for (const [name, { text }] of Object.entries(scripts)) {
    await writeFile(join(PARTS, `${name}.cjs`), text);
    if (!CACHED.includes(name)) await writeFile(join(PARTS, `${name}.zst`), zstdCompressSync(text));
  }
  const pages = await buildConsole();
  await writeFile(join(PARTS, PACK_NAME), pages.pack);
  for (const name of CACHED) await writeFile(join(PARTS, `${name}.cache`), '');
  const compiled: string[] = [];
  for (const [name, owner, file] of [
    ['node', `node-linux-${arch}`, 'bin/node'],
    ['lmdb.node', `@lmdb/lmdb-linux-${arch}`, 'node.napi.glibc.node'],
    ['msgpackr.node', `@msgpackr-extract/msgpackr-extract-linux-${arch}`, 'node.napi.glibc.node'],
  ] as const) {
    const folder = packageFolder(owner, arch);
    copyStripped(join(folder, file), name, arch);
    compiled.push(folder);
  }
  if (isOwn) await makeCaches();
  await makeExecutable(output, arch);
  if (isOwn) checkCaches(output);
  return {
    path: output,
    inputs: [
      ...Object.values(scripts).flatMap(({ inputs }) => Object.keys(inputs)),
      ...pages.inputs,
    ],
    compiled,
  };
}

if (import.meta.main) {
  const { values } = parseArgs({ options: { arch: { type: 'string', default: process.arch } } });
  process.stdout.write(`${(await buildBinary(values.arch)).path}\n`);
}
