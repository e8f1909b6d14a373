import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MockEngine } from '../../../../../../test/support/mock-engine.ts';
import { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { engineClient } from '../../../../../shared/host/docker/client.ts';
import { KnownNetworks } from './known-networks.ts';

test('[DOC173] a bridge is inspected again if its interface is missing or the engine has restarted', async () => {
  await using engine = await MockEngine.start(({ url = '' }, response) => {
    const Options = { 'com.docker.network.bridge.name': url.split('/').at(-1) };
    response.end(JSON.stringify({ Id: 'abc', Options }));
  });
  let connection = {};
  const known = new KnownNetworks(engineClient({ socketPath: engine.socketPath }), {
    connection: () => Promise.resolve(connection),
  });
  const callsAfter = async (device: string): Promise<number> => {
    assert.equal((await known.inspect(device, new Cancellation()))?.Id, 'abc');
    return engine.requests.filter((request) => request.endsWith(`/networks/${device}`)).length;
  };
  assert.deepEqual([await callsAfter('lo'), await callsAfter('lo')], [1, 1]);
  assert.deepEqual([await callsAfter('not-a-device'), await callsAfter('not-a-device')], [1, 2]);
  connection = {};
  assert.equal(await callsAfter('lo'), 2);
});
