/** The install script, with small stand-ins for the builds, and the workflow that publishes a release. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import manifest from '../package.json' with { type: 'json' };
import { ARCHITECTURES, archiveName } from '../src/main/cli/setup/release-files.ts';
import { installScript, releaseNotes } from '../tools/packages/release-texts.ts';
import { ACTIONLINT_DIRECTORY } from './support/actionlint.ts';
import { run, tryRunIn } from './support/run.ts';

const ROOT = join(import.meta.dirname, '..');
const { version } = manifest;

async function release(t: TestContext, start = '') {
  const directory = mkdtempSync(join(tmpdir(), "skein user's "));
  t.after(() => rmSync(directory, { recursive: true }));
  const at = (path: string): string => join(directory, path);
  function write(path: string, text: string): void {
    mkdirSync(dirname(at(path)), { recursive: true });
    writeFileSync(at(path), text, { mode: 0o755 });
  }
  const served = `v${version}`;
  function pack(file: string, folder: string, word: string): string {
    write(`${folder}/skein`, `#!/bin/sh\n${start}\necho ${word}\n`);
    write(`${folder}/docs/README.md`, 'manual');
    run('tar', '-C', directory, '-czf', at(`${served}/${file}`), folder);
    return `${hash('sha256', readFileSync(at(`${served}/${file}`)))}  ${file}\n`;
  }
  mkdirSync(at(served));
  write('package/package.json', JSON.stringify({ name: 'skein', version, bin: 'skein' }));
  const checksums = [
    ...ARCHITECTURES.map((arch) =>
      pack(archiveName(arch), basename(archiveName(arch), '.tar.gz'), arch),
    ),
    pack(`skein-${version}.tgz`, 'package', 'npm'),
  ];
  const server = createServer(({ url = '' }, response) => {
    if (existsSync(at(url))) response.end(readFileSync(at(url)));
    else response.writeHead(404).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  const origin = `http://127.0.0.1:${address.port}`;
  write(`${served}/install.sh`, installScript(checksums.join(''), `${origin}/v{version}`));
  function install(machine: string, line = 'cat "$1" | sh') {
    write('tools/uname', `#!/bin/sh\necho ${machine}\n`);
    const env = [
      `PATH=${at('tools')}:${process.env['PATH']}`,
      `HOME=${directory}`,
      `SKEIN_PREFIX=${at('prefix')}`,
      'npm_config_offline=true',
      'npm_config_update_notifier=false',
    ];
    return tryRunIn(
      directory,
      'env',
      '-i',
      ...env,
      'sh',
      '-c',
      line,
      'sh',
      at(`${served}/install.sh`),
    );
  }
  return {
    at,
    write,
    origin,
    served,
    install,
    installed: () => run(at('prefix/bin/skein')).trim(),
  };
}

test('the script installs the build for the machine, also over an earlier one', async (t) => {
  const { at, install, installed } = await release(t);
  for (const [machine, build] of [
    ['Darwin arm64', 'npm'],
    ['Linux x86_64', 'x64'],
    ['Linux aarch64', 'arm64'],
  ] as const) {
    const { code, stderr } = await install(machine);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /first on your PATH/);
    assert.equal(installed(), build);
  }
  assert.deepEqual(readdirSync(at('prefix/bin')), ['skein']);
  assert.deepEqual(readdirSync(at('prefix/share/doc/skein')), ['docs']);
});

test('a failure names its cause and keeps the installed version', async (t) => {
  const { at, write, origin, served, install, installed } = await release(t);
  const local = await install('Linux x86_64', 'SKEIN_DOWNLOAD_URL=none sh "$1"');
  assert.equal(local.code, 0, local.stderr);
  write(`${served}/${archiveName('arm64')}`, 'changed');
  for (const [machine, line, expected] of [
    ['Linux aarch64', 'cat "$1" | sh', /checksum of .* differs/],
    ['Linux aarch64', 'sh "$1"', /checksum of .* differs/],
    ['Linux aarch64', `cat "$1" | SKEIN_DOWNLOAD_URL=${origin}/none sh`, /download of .* failed/],
    ['Linux aarch64', 'cat "$1" | SKEIN_DOWNLOAD_URL=none sh', /set SKEIN_DOWNLOAD_URL/],
    ['Linux riscv64', 'sh "$1"', /no build for Linux riscv64/],
  ] as const) {
    const { code, stderr } = await install(machine, line);
    assert.match(stderr, expected);
    assert.deepEqual([code, installed(), readdirSync(at('prefix/bin'))], [1, 'x64', ['skein']]);
  }
});

test('a build that does not start is not installed', async (t) => {
  const { at, install } = await release(t, 'echo libatomic.so.1: cannot open >&2; exit 127');
  const { code, stderr } = await install('Linux x86_64');
  assert.match(stderr, /apt-get install libatomic1/);
  assert.deepEqual([code, readdirSync(at('prefix/bin'))], [1, []]);
});

test('the notes are the first section of the changelog, which needs the version and a date', () => {
  const dated = `## ${version} (2026-01-02)\n\nNew.\n### More\n`;
  assert.equal(
    releaseNotes(`# Changelog\n${dated}## 0.0.1 (2025-01-02)\nOld.\n`),
    'New.\n### More\n',
  );
  assert.equal(releaseNotes(`## Unreleased\nNewer.\n${dated}`), undefined);
  assert.equal(releaseNotes(`## ${version}\nNew.\n`), undefined);
});

test('a tag of another version is refused', async () => {
  const { code, stderr } = await tryRunIn(
    ROOT,
    process.execPath,
    'tools/packages/release.ts',
    '--tag=v0.0.1',
  );
  assert.match(stderr, /cannot release v0.0.1: package.json has the version/);
  assert.equal(code, 1);
});

test('with SKEIN_TEST_PINNED, the programs of Debian 11 and 14 are not found', async () => {
  const script = `
    import { DOCKER_28_DIRECTORY } from './src/workers/tasks/executors/docker/testing/engine-versions.ts';
    import { PEBBLE_DIRECTORY } from './test/support/pebble.ts';
    import { NEW_PROGRAMS, OLD_PROGRAMS } from './test/support/program-versions.ts';
    console.log([DOCKER_28_DIRECTORY, PEBBLE_DIRECTORY, NEW_PROGRAMS.directory, OLD_PROGRAMS.directory].filter(fs.existsSync));`;
  const node = ['SKEIN_TEST_PINNED=1', process.execPath];
  const { stdout, stderr } = await tryRunIn(ROOT, 'env', ...node, '-e', script);
  assert.equal(stdout + stderr, '[]\n');
});

const skip = !existsSync(ACTIONLINT_DIRECTORY) && 'needs actionlint';

test('the workflow passes actionlint', { skip }, async () => {
  const actionlint = join(ACTIONLINT_DIRECTORY, 'actionlint');
  const { code, stdout, stderr } = await tryRunIn(
    ROOT,
    actionlint,
    '.github/workflows/release.yml',
  );
  assert.equal(code, 0, stdout + stderr);
});
