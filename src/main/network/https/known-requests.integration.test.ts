/** The saved requests on their way from the file to a real edge thread, and back. */
import assert from 'node:assert/strict';
import { mkdtempDisposable, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { identityMessage } from '../../../shared/lanes/common.ts';
import { EdgeUpdate } from '../../../shared/wire/gen/edge.ts';
import { ResponseSampler } from '../../../workers/edge/response-sampler.ts';
import { CacheFile } from '../../orchestration/agent/cache-file.ts';
import { readIdentity } from '../../cluster/ca/security-context.ts';
import { testCluster } from '../../cluster/ca/testing/identities.ts';
import { silentLog } from '../../log.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { TrafficThreads } from '../traffic/threads.ts';
import { NodeEdge } from './node.ts';

const nothing = (): void => undefined;

function savedFor(serviceIds: readonly string[]): Uint8Array {
  const sampler = new ResponseSampler();
  const request = { method: 'GET', headers: {}, hasBody: false, upgradeTo: undefined };
  for (const serviceId of serviceIds) {
    const trace = { serviceId, status: 200, isOwn: false, startMs: 0 };
    sampler.add({ ...request, trace, target: `/${serviceId}` }, '10.0.0.1', 0);
  }
  return sampler.save({ monotonicMs: 0, wallMs: Date.now() }) ?? assert.fail();
}

test('[EDG92] a restart keeps the requests of routed services, and survives a damaged file', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-known-'));
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
  const openFile = (name: string, content: string, encode: () => Uint8Array) =>
    new CacheFile({ directory: directory.path, name, content, key: Buffer.alloc(32), encode, log });
  const write = async (name: string, bytes: Uint8Array) => {
    const file = openFile(name, name, () => bytes);
    file.changed(true);
    await file.close();
    return file;
  };
  const identity = readIdentity(await (await testCluster()).member('a', Role.WORKER), Date.now());
  const startAndStop = async () => {
    const listen = { host: '127.0.0.1', port: 0 };
    const traffic = new TrafficThreads({ publish: [], listen }, log);
    traffic.send(identityMessage(identity));
    const edge = new NodeEdge({
      listen: { http: [], https: [] },
      traffic,
      onNodes: nothing,
      openFile,
      onRequests: nothing,
      onCounted: nothing,
      log,
    });
    await edge.start();
    await traffic.start();
    await traffic.stop(undefined);
    await edge.stop();
  };
  const routes = [{ host: 'shop.test', path: '/', serviceId: 'web', port: 80 }];
  await write('edge.bin', EdgeUpdate.encode(EdgeUpdate.create({ table: { routes } })));
  const file = await write('known-requests.bin', savedFor(['web', 'removed']));
  await startAndStop();
  assert.match(String(await file.read()), /GET \/web/);
  assert.doesNotMatch(String(await file.read()), /removed/);
  assert.equal((await stat(file.path)).mode & 0o777, 0o600);

  await writeFile(file.path, 'damaged');
  await startAndStop();
  await write('known-requests.bin', Buffer.from('{}'));
  await startAndStop();
  assert.match(warnings.join('\n'), /^cannot read the saved list.*\ncannot use the saved list.*$/);
});
