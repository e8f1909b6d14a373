/** The arm64 binary under qemu-user: the file that SKEIN_TEST_ARM64 names, or else one that the test builds. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ARM64_DIRECTORY, EMULATOR } from '../support/arm64.ts';
import { Cluster, freePort } from '../support/cluster.ts';
import { run, tryRun } from '../support/run.ts';
import { Undo } from '../support/undo.ts';

const BUILD = join(import.meta.dirname, '../../tools/binary/build.ts');
const SERVER =
  "http.createServer((_, response) => response.end('hello')).listen(process.env.PORT, '127.0.0.1')";

const skip = !existsSync(ARM64_DIRECTORY) && 'needs qemu-user; run "npm test -- install"';

test('the arm64 binary runs a manager with a process task', { skip }, async () => {
  using undo = new Undo();
  const binary =
    process.env['SKEIN_TEST_ARM64'] ?? run(process.execPath, BUILD, '--arch=arm64').trim();
  const skein = async (...words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await tryRun(...EMULATOR, binary, ...words);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  assert.match(await skein('--version'), /^skein\/\S+ linux-arm64 /);

  const cluster = await Cluster.start({
    undo,
    binary,
    prefix: EMULATOR,
    executor: 'process',
    heartbeatPeriodMs: 30_000,
    // In the emulator, a manager needs about 30 s of CPU time to start.
    timeoutMs: 600_000,
  });
  const port = await freePort();
  const serviceId = await cluster.createService('web', 1, {
    task: cluster.program(process.execPath, '-e', SERVER),
    endpoint: { ports: [{ targetPort: 80, publishedPort: port }] },
  });
  await cluster.settles(serviceId, 1);
  const page = await cluster.until('the published port answers', async () =>
    (await fetch(`http://127.0.0.1:${port}`)).text(),
  );
  assert.equal(page, 'hello');
  assert.match(await skein('service', 'ls', `--socket=${cluster.socketPath}`), /web .* 1\/1/);
  assert.deepEqual(await cluster.manager.stop(), { code: 0, signal: null });
});
