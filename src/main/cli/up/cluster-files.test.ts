import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, test } from 'node:test';
import { clusterFiles, desiredCluster, refuseOtherFile } from './cluster-files.ts';
import { type ClusterRecord, writeRecord } from './state.ts';

const EITHER = 'name: shop\nservices: { web: { image: a } }\n';
const before = process.cwd();
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'skein-files-'));
  process.chdir(folder);
});
afterEach(() => {
  process.chdir(before);
  rmSync(folder, { recursive: true });
});

const recordOf = (file: string): ClusterRecord => ({
  name: 'shop',
  file,
  socket: '/none',
  address: '127.0.0.1:1',
  workers: [],
});

test('without a file name, cluster.yaml is read, or else compose.yaml with its override file', async () => {
  await assert.rejects(
    clusterFiles(undefined, undefined),
    /cannot find cluster\.yaml or compose\.yaml/,
  );
  writeFileSync('compose.yaml', 'services: { web: { image: a, ports: ["80:80"] } }\n');
  writeFileSync('compose.override.yaml', 'services: { web: { hostname: here } }\n');
  const files = await clusterFiles(undefined, undefined);
  assert.deepEqual([files.path, files.kind, files.sources.length], ['compose.yaml', 'compose', 2]);
  assert.equal((await clusterFiles('compose.yaml', undefined)).sources.length, 1);
  const [web] = desiredCluster(files).services;
  assert.match(web?.annotations.name ?? '', /_web$/);
  writeFileSync('cluster.yaml', EITHER);
  assert.equal((await clusterFiles(undefined, undefined)).path, 'cluster.yaml');
});

const kind = async (): Promise<string> => (await clusterFiles('shop.yaml', undefined)).kind;

test('a file that says nothing of its kind stays what its cluster has taken it for', async () => {
  writeFileSync('shop.yaml', EITHER);
  assert.equal(await kind(), 'compose');
  const { stateDir } = await clusterFiles('shop.yaml', undefined);
  await writeRecord(stateDir, recordOf('shop.yaml'));
  assert.equal(await kind(), 'cluster', 'a record of before has no kind');
  await writeRecord(stateDir, { ...recordOf('shop.yaml'), kind: 'compose' });
  assert.equal(await kind(), 'compose');
});

test('two files of one folder cannot make one cluster, while both are there and say so', async () => {
  writeFileSync('a.yaml', EITHER);
  writeFileSync('b.yaml', EITHER);
  const files = await clusterFiles('b.yaml', undefined);
  refuseOtherFile(files, undefined);
  refuseOtherFile(files, recordOf('b.yaml'));
  assert.throws(
    () => refuseOtherFile(files, recordOf('a.yaml')),
    /b\.yaml and a\.yaml both define the cluster "shop"/,
  );
  writeFileSync('a.yaml', EITHER.replace('shop', 'other'));
  refuseOtherFile(files, recordOf('a.yaml'));
  rmSync('a.yaml');
  refuseOtherFile(files, recordOf('a.yaml'));
});
