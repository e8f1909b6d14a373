import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dockerApiSettingsOf, dockerApiSocketOf } from './docker-api-flags.ts';

const socketOf = (control: string, given?: string): string | undefined =>
  dockerApiSocketOf({ 'listen-control-api': control, 'listen-docker-api': given });

test('the socket of the Docker API is named after the control socket, unless the flag names it', () => {
  assert.equal(socketOf('/var/run/skein.sock'), '/var/run/skein-docker.sock');
  assert.equal(socketOf('/a/control'), '/a/control-docker.sock');
  assert.equal(socketOf('/a.sock', 'unix:///b.sock'), '/b.sock');
  assert.equal(socketOf('/a.sock', 'none'), undefined);
  for (const given of ['', 'tcp://0.0.0.0:2375', '/a.sock']) {
    assert.throws(() => socketOf('/a.sock', given), { exitCode: 2 }, given);
  }
});

test("[HTTP14] a DOCKER_HOST that names this node's socket, or a default one of Skein's, is ignored", () => {
  const flags = { 'listen-control-api': '/a.sock', 'listen-docker-api': '/own.sock' };
  const engines = (DOCKER_HOST: string): readonly string[] | undefined =>
    dockerApiSettingsOf(flags, { HOME: '/nowhere', DOCKER_HOST })?.engineSockets;
  assert.deepEqual(engines('unix:///engine.sock'), ['/engine.sock']);
  for (const path of ['/own.sock', '/run/skein-docker.sock', '/x/control-docker.sock']) {
    assert.deepEqual(engines(`unix://${path}`), engines(''), path);
  }
});
