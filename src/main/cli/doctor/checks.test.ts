import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { clock, descriptors, diskSync, kernelModules, port, stateDirectory } from './checks.ts';

test('a clock before all certificates is bad', () => {
  assert.equal(clock(0).state, 'bad');
  assert.notEqual(clock(Date.UTC(2027, 0, 1)).state, 'bad');
});

test('a port that is in use, or of another machine, is told', async () => {
  const server = createServer();
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  assert.equal(port('127.0.0.1', address.port).state, 'weak');
  assert.equal(port('127.0.0.1', address.port, `10.0.0.1:${address.port}`).state, 'good');
  await new Promise((resolve) => void server.close(resolve));
  assert.equal(port('127.0.0.1', address.port).state, 'good');
  assert.equal(port('192.0.2.1', 2377).state, 'bad');
});

test('a missing kernel module is named, with its purpose and the command that loads it', () => {
  assert.equal(kernelModules(() => true).state, 'good');
  const { text, advice } = kernelModules((name) => name !== 'ip_vs');
  assert.equal(text, 'missing: ip_vs');
  assert.match(advice, /^modprobe -a ip_vs \(.*virtual IPs/);
});

test('a slow disk is told, and the look at it leaves nothing behind', () => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-doctor-'));
  try {
    for (const [tookMs, state] of [
      [1, 'good'],
      [50, 'weak'],
      [500, 'bad'],
    ] as const) {
      let nowMs = 0;
      assert.equal(diskSync(join(folder, 'new'), () => (nowMs += tookMs)).state, state);
    }
    assert.notEqual(stateDirectory(join(folder, 'new')).state, 'bad');
    assert.deepEqual(readdirSync(folder), []);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test('few file descriptors are told', () => {
  assert.equal(descriptors(1024).state, 'weak');
  assert.equal(descriptors(1 << 20).state, 'good');
});
