import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import manifest from '../../../../package.json' with { type: 'json' };
import { fc } from '../../../../test/support/fast-check.ts';
import { addBuilds } from '../../../../tools/packages/npm.ts';
import { httpRequest } from '../../../shared/host/http.ts';
import { Builds, type BuildSources } from './builds.ts';
import { ARCHITECTURES, archiveName, checksumsIn, debName } from './release-files.ts';

const ARM = { arch: 'arm64' };
const OTHER = { arch: process.arch === 'x64' ? 'arm64' : 'x64' };

const FILES = ARCHITECTURES.flatMap((arch) => [archiveName(arch), debName(arch)]);

function writeChecksums(root: string): void {
  const lines = FILES.map((name) => `${hash('sha256', readFileSync(join(root, name)))}  ${name}\n`);
  writeFileSync(join(root, 'SHA256SUMS'), lines.join(''));
}

/** The start of a Linux program for this processor. */
function elfHeader(): Buffer {
  if (process.platform === 'linux') return readFileSync('/bin/sh').subarray(0, 64);
  const header = Buffer.alloc(64);
  header.write('\x7FELF');
  header.writeUInt16LE(process.arch === 'x64' ? 62 : 183, 18);
  return header;
}

/** A release whose files contain their names, on a server that redirects to them. */
async function openRelease(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'skein-builds-'));
  t.after(() => rmSync(root, { recursive: true }));
  const sh = (script: string): void => void execFileSync('sh', ['-ec', script], { cwd: root });
  for (const name of FILES) writeFileSync(join(root, name), name);
  writeChecksums(root);
  const served: string[] = [];
  const server = createServer(({ url = '' }, response) => {
    const name = basename(url);
    if (url === '/silent') response.write('a');
    else if (url.startsWith('/loop/')) response.writeHead(302, { location: url }).end();
    else if (url.startsWith('/large/')) response.end(Buffer.alloc(2 << 20));
    else if (url.startsWith(`/v${manifest.version}/`))
      response.writeHead(302, { location: `/${name}` }).end();
    else if (url === `/${name}`) {
      served.push(name);
      response.end(readFileSync(join(root, name)));
    } else response.writeHead(404).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void server.close());
  const bound = server.address();
  assert(typeof bound === 'object' && bound !== null);
  const origin = `http://127.0.0.1:${bound.port}`;
  const cache = join(root, 'cache');
  const builds = (sources: Partial<BuildSources> = {}, given?: string): Builds =>
    new Builds(given, () => undefined, {
      binary: undefined,
      bundled: undefined,
      downloadUrl: `${origin}/v{version}`,
      cache,
      ...sources,
    });
  async function npmPackage(hasDownloadUrl: boolean): Promise<string> {
    mkdirSync(join(root, 'package/dist'), { recursive: true });
    sh('tar -czf npm.tgz package');
    await addBuilds(join(root, 'npm.tgz'), root, hasDownloadUrl);
    sh('tar -xzf npm.tgz');
    return join(root, 'package/dist/builds');
  }
  return { root, sh, origin, cache, served, builds, npmPackage };
}

test("[SET40] the host's build is downloaded once, and again if the copy is damaged", async (t) => {
  const { builds, served } = await openRelease(t);
  const { path } = await builds().for(ARM);
  await builds().for(ARM);
  assert.deepEqual(served, ['SHA256SUMS', archiveName('arm64'), 'SHA256SUMS']);
  writeFileSync(path, 'damaged');
  await builds().for(ARM);
  assert.equal(readFileSync(path, 'utf8'), archiveName('arm64'));
  const deb = await builds().for({ arch: 'x64', isDeb: true });
  assert.deepEqual([deb.kind, readFileSync(deb.path, 'utf8')], ['deb', debName('x64')]);
});

test('[SET40] the running binary is used only for its own architecture', async (t) => {
  const { builds, root } = await openRelease(t);
  const binary = join(root, 'binary');
  writeFileSync(binary, elfHeader());
  assert.equal((await builds({ binary }).for({ arch: process.arch })).path, binary);
  assert.equal(basename((await builds({ binary }).for(OTHER)).path), archiveName(OTHER.arch));
  await assert.rejects(builds({}, binary).for(OTHER), /it is for \w+, and the host is/);
  await assert.rejects(builds({}, join(root, debName('x64'))).for(ARM), /it is for x64/);
});

test('[SET40] without a download address, the npm package has both builds', async (t) => {
  const { builds, npmPackage } = await openRelease(t);
  const bundled = builds({ bundled: await npmPackage(false), downloadUrl: '' });
  for (const arch of ARCHITECTURES) {
    const { path } = await bundled.for({ arch, isDeb: true });
    assert.equal(readFileSync(path, 'utf8'), archiveName(arch));
  }
});

test('[SET40] a changed file is refused, by the npm package also with changed checksums', async (t) => {
  const { builds, npmPackage, sh, root, cache } = await openRelease(t);
  const bundled = await npmPackage(true);
  assert.equal((await builds({}, root).for(ARM)).kind, 'archive');
  sh(`echo >>${archiveName('arm64')}`);
  await assert.rejects(builds().for(ARM), /checksum differs/);
  await assert.rejects(builds({}, root).for(ARM), /checksum differs/);
  writeChecksums(root);
  await assert.rejects(builds({ bundled }).for(ARM), /checksum differs .*dist\/builds/);
  assert.equal(existsSync(cache), false);
  assert.equal((await builds({ bundled }).for({ arch: 'x64' })).kind, 'archive');
});

test('[SET40] a failed download names its cause', async (t) => {
  const { builds, origin, sh } = await openRelease(t);
  sh('echo "<html>" >SHA256SUMS');
  for (const [downloadUrl, expected] of [
    ['', /use --package .* linux-arm64, or set SKEIN_DOWNLOAD_URL/],
    ['releases', /invalid SKEIN_DOWNLOAD_URL/],
    [origin.replace('//', '//ana:secret@'), /^(?!.*secret).*without a login/],
    // The same server, by an address that does not count as loopback.
    [origin.replace('127.0.0.1', '[::ffff:127.0.0.1]'), /checksums need HTTPS/],
    [`${origin}/none`, /HTTP status 404/],
    [`${origin}/loop`, /more than 5 redirects/],
    [`${origin}/large`, /larger than 1 MiB/],
    [origin, /does not list skein-.*-linux-arm64/],
  ] as const)
    await assert.rejects(builds({ downloadUrl }).for(ARM), expected);
  const options = {
    signal: t.signal,
    timeoutMs: 60_000,
    idleMs: 100,
    bodyBytesMax: 9,
    proxyEnv: {},
  };
  await assert.rejects(
    httpRequest(new URL('/silent', origin), { method: 'GET', headers: {} }, options),
    /no data for/,
  );
});

test('checksums are read as editors save them, among other lines', async () => {
  const sum = 'aB'.repeat(32);
  await fc.assert(
    fc.property(
      fc.string({ unit: 'binary-ascii' }).filter((other) => !other.includes('\0')),
      fc.constantFrom('  ', ' *', '  ./'),
      fc.constantFrom('\n', ' \r\n'),
      (other, gap, end) => {
        const content = Buffer.from(`\uFEFF${sum}${gap}a.deb${end}${other}`);
        assert.deepEqual([...checksumsIn(content)], [['a.deb', sum.toLowerCase()]]);
      },
    ),
  );
  assert.throws(() => checksumsIn(Buffer.from(`${sum}  a.deb`, 'utf16le')), /save it as UTF-8/);
});
