import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { detectEngine, engineSockets, findEngine } from './engine.ts';

test('the engine is that of the flag, of DOCKER_HOST, of the context, or at a usual place', async () => {
  const home = mkdtempSync(join(tmpdir(), 'skein-engine-'));
  const socket = join(home, 'engine.sock');
  const server = createServer((_, response) => response.end('OK'));
  await new Promise<void>((resolve) => void server.listen(socket, resolve));
  try {
    const environment = { HOME: home, XDG_RUNTIME_DIR: '/run/user/7' };
    const desktop = join(home, '.docker', 'desktop', 'docker.sock');
    const usual = ['/var/run/docker.sock', '/run/user/7/docker.sock', desktop];
    assert.deepEqual(engineSockets(environment), usual);
    assert.deepEqual(engineSockets({ ...environment, DOCKER_HOST: 'tcp://10.0.0.1:2376' }), usual);
    assert.deepEqual(engineSockets({ ...environment, DOCKER_HOST: 'unix:///a' }), ['/a']);

    const id = createHash('sha256').update('rootless').digest('hex');
    const meta = join(home, '.docker', 'contexts', 'meta', id);
    mkdirSync(meta, { recursive: true });
    const endpoints = { docker: { Host: `unix://${socket}` } };
    writeFileSync(join(meta, 'meta.json'), JSON.stringify({ Endpoints: endpoints }));
    writeFileSync(join(home, '.docker', 'config.json'), '{"currentContext":"rootless"}');
    assert.deepEqual(engineSockets(environment), [socket, ...usual]);
    const found = await findEngine(undefined, { ...environment, DOCKER_HOST: 'ssh://there' });
    assert.deepEqual([found.socketPath, found.isThere], [socket, true]);
    assert.match(found.description, /is reachable at .*; DOCKER_HOST=ssh:\/\/there is ignored/);

    const silent = await findEngine('/nowhere.sock', environment);
    assert.deepEqual(silent, {
      socketPath: '/nowhere.sock',
      isThere: false,
      description: 'no Docker Engine is reachable at /nowhere.sock',
    });
    await assert.rejects(findEngine('tcp://x', environment), /^CommandError: --engine-addr tcp:/);
  } finally {
    server.close();
    rmSync(home, { recursive: true });
  }
});

test('an engine counts as installed if it is named by the flag, or hangs on its socket', async () => {
  const home = mkdtempSync(join(tmpdir(), 'skein-engine-'));
  const socket = join(home, 'engine.sock');
  const environment = { DOCKER_HOST: `unix://${socket}` };
  const server = createServer(() => undefined);
  try {
    const waited = { socketPath: socket, isThere: false, isInstalled: true, isNamed: true };
    assert.partialDeepStrictEqual(await detectEngine(socket, {}), waited);
    await new Promise<void>((resolve) => void server.listen(socket, resolve));
    assert.partialDeepStrictEqual(await detectEngine(undefined, environment), waited);
  } finally {
    server.close();
    rmSync(home, { recursive: true });
  }
});
