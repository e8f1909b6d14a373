import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { MockEngine } from '../../../../test/support/mock-engine.ts';
import { engineClient } from './client.ts';
import { attachTo, failureOfCommand } from './exec.ts';

const PAUSED = 'Container c1 is paused, unpause the container before exec';

for (const refused of ['/containers/c1/exec', '/exec/e1/start']) {
  test(`[ACC12] a command runs once although Docker refuses ${refused} just after a pause`, async (t) => {
    let [refusals, runs] = [0, 0];
    await using engine = await MockEngine.start(({ url = '' }, response) => {
      if (url.includes(refused) && (refusals += 1) <= 2) {
        response.writeHead(409).end(JSON.stringify({ message: PAUSED }));
      } else if (url.includes('/start')) {
        runs += 1;
        response.socket?.end('HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
      } else response.end(JSON.stringify({ Id: 'e1', Pid: 7, Running: false, ExitCode: 0 }));
    });
    const container = engineClient({ socketPath: engine.socketPath }).getContainer('c1');
    assert.equal(await failureOfCommand(container, ['true'], t.signal), undefined);
    assert.deepEqual([refusals, runs], [3, 1]);
  });
}

test('attaching to a container sends no body, and returns the upgraded connection', async () => {
  await using engine = await MockEngine.start(({ headers }, response) => {
    const output = `${headers.upgrade} ${headers['content-length']}`;
    response.socket?.end(`HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n${output}`);
  });
  const socket = await attachTo(engineClient({ socketPath: engine.socketPath }), 'c1', true);
  assert.equal(await text(socket), 'tcp 0');
  const query = 'stream=true&stdout=true&stderr=true&stdin=true';
  assert.equal(engine.requests.at(-1), `POST /v1.51/containers/c1/attach?${query}`);
});
