import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { ConfigError } from '../../../shared/stack/problems.ts';
import { clusterFiles } from '../up/cluster-files.ts';
import { readServersFile } from './file.ts';

const FIRST =
  '  ssh://root@203.0.113.1: { role: manager, labels: { zone: 01 }, pool: { size: 1G } }\n';
const SECOND = '  ssh://root@203.0.113.2: { role: worker, advertise_addr: 10.0.0.2 }\n';
const FILE = `name: prod\nservers:\n${FIRST}${SECOND}`;

const read = (content: string | Buffer) => readServersFile(Buffer.from(content), 'cluster.yaml');

test('[CFL11] a file means the same however it is saved', () => {
  const clean = read(FILE);
  assert.deepEqual(clean.servers[0]?.labels, { zone: '01' });
  assert.deepEqual(clean.servers[0]?.pool, { case: 'fileBytes', value: 2 ** 30 });
  for (const saved of [`\uFEFF${FILE}`, FILE.replaceAll('\n', ' \r\n'), FILE.trimEnd()])
    assert.deepEqual(read(saved), clean);
  assert.throws(() => read(Buffer.from(FILE, 'utf16le')), /cluster\.yaml:1:2: .*as UTF-8/);
});

test('[CFL3] the order of the servers is not that of their lines', () => {
  const { servers } = read(`name: prod\nservers:\n${SECOND}${FIRST}`);
  assert.deepEqual(
    servers.map(({ address }) => address.host),
    ['203.0.113.1', '203.0.113.2'],
  );
});

test('[CFL11] an error names its line and its cause', () => {
  const cases: [string, RegExp][] = [
    ['', /:1:1: the file is empty/],
    ['# nothing\n', /the file is empty/],
    ['name: prod\nservers:\n', /:2:1: .*at least one server/],
    ['services:\n  web: { image: nginx }\n', /is for "skein deploy" or "skein up"/],
    [FILE.replace('servers', 'server'), /:2:1: unknown key "server"; did you mean "servers"/],
    [FILE.replace('advertise_', 'advertise-'), /:4:\d+: .*did you mean "advertise_addr"/],
    [FILE.replace('role: worker, ', ''), /:4:3: "role" is missing/],
    [FILE.replace('10.0.0.2', 'eth0'), /:4:\d+: "advertise_addr": eth0: expected an IP address/],
    [FILE.replace('ssh://', ''), /:3:3: .*expected ssh:/],
    [FILE.replace('root@203.0.113.2', 'ana@203.0.113.1:22'), /:4:3: host .* is named twice/],
    [FILE + SECOND, /:5:3: /],
    [FILE.replace('1G', '50'), /:3:\d+: "pool": the size must be at least 256M/],
    [FILE.replace('1G', '1G, device: /dev/sdb'), /exactly one of/],
    [FILE.replace('01', '“a”'), /:3:\d+: the typographic quotes/],
    [FILE.replace('prod', 'default'), /:1:1: .*reserved/],
    [`${FILE}skein: 0.0.1\n`, /:5:1: .*the file is for version 0.0.1/],
  ];
  for (const [text, message] of cases)
    assert.throws(() => read(text), { name: 'ConfigError', message }, text);
});

test('[CFL11] a damaged file is read or refused with a cause', async () => {
  await fc.assert(
    fc.property(fc.nat(FILE.length), fc.nat(20), fc.string({ maxLength: 3 }), (at, cut, text) => {
      try {
        const { servers } = read(FILE.slice(0, at) + text + FILE.slice(at + cut));
        assert.ok(servers.some(({ role }) => role === 'manager'));
      } catch (error) {
        if (!(error instanceof ConfigError)) throw error;
        assert.notEqual(error.problems.length, 0);
      }
    }),
  );
});

test('"skein up" takes the Compose file beside a file with servers, and otherwise names the command', async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-servers-'));
  const before = process.cwd();
  t.after(() => process.chdir(before));
  process.chdir(directory.path);
  writeFileSync('cluster.yaml', FILE);
  await assert.rejects(clusterFiles(undefined, 'state'), /use "skein cluster apply"/);
  writeFileSync('compose.yaml', 'services:\n  web: { image: nginx }\n');
  assert.equal((await clusterFiles(undefined, 'state')).path, 'compose.yaml');
});
