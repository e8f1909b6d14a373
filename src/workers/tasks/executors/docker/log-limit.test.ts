import assert from 'node:assert/strict';
import { test } from 'node:test';
import type Docker from 'dockerode';
import { MockEngine } from '../../../../../test/support/mock-engine.ts';
import { engineClient } from '../../../../shared/host/docker/client.ts';
import { LogLimit } from './log-limit.ts';

const BOUNDED = { Type: 'json-file', Config: { 'max-size': '10m', 'max-file': '3' } };

test("[DOC60] only an unbounded default is replaced, and it is checked again after the engine's restart", async () => {
  let [engineDefault, connection]: [object, object] = [{ Type: 'json-file', Config: {} }, {}];
  await using engine = await MockEngine.start((_request, response) =>
    response.end(JSON.stringify({ HostConfig: { LogConfig: engineDefault } })),
  );
  const docker = engineClient({ socketPath: engine.socketPath });
  const limit = new LogLimit({ connection: () => Promise.resolve(connection) });
  /** The log settings of each container that was created. */
  const create = async (settings: Docker.ContainerCreateOptions = {}): Promise<unknown[]> => {
    const created: unknown[] = [];
    await limit.create(settings, ({ HostConfig }) => {
      created.push(HostConfig?.LogConfig);
      return Promise.resolve(docker.getContainer('a'));
    });
    return created;
  };
  await assert.rejects(limit.create({}, () => Promise.reject(new Error('no such image'))));
  assert.deepEqual(await Promise.all([create(), create()]), [[undefined, BOUNDED], [BOUNDED]]);
  const own = { Type: 'json-file', Config: {} };
  assert.deepEqual(await create({ HostConfig: { LogConfig: own } }), [own, BOUNDED]);
  const other = { Type: 'syslog', Config: {} };
  assert.deepEqual(await create({ HostConfig: { LogConfig: other } }), [other]);
  const sized = { Type: '', Config: { 'max-size': '1g' } };
  assert.deepEqual(await create({ HostConfig: { LogConfig: sized } }), [sized]);
  const tagged = { Type: '', Config: { tag: 'web' } };
  assert.deepEqual(await create({ HostConfig: { LogConfig: tagged } }), [
    { ...BOUNDED, Config: { ...BOUNDED.Config, tag: 'web' } },
  ]);
  for (engineDefault of [{ Type: 'json-file', Config: { 'max-size': '1g' } }, { Type: 'local' }]) {
    connection = {};
    assert.deepEqual([await create(), await create()], [[undefined], [undefined]]);
  }
  assert.equal(engine.requests.filter((line) => line.startsWith('DELETE')).length, 2);
});
