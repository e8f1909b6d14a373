import assert from 'node:assert/strict';
import { test } from 'node:test';
import { refuseMemoryMount } from './memory-mounts.ts';

const container = {
  HostConfig: { Tmpfs: { '/run/': 'size=1m' } },
  Mounts: [
    { Type: 'tmpfs', Destination: '/tmp' },
    { Type: 'volume', Destination: '/tmp/kept' },
  ],
};

test('a copy is refused where the innermost mount is in memory', () => {
  for (const path of ['/tmp', 'tmp/a', '/tmp/kept/../b', '/run/x/.', '/dev/shm/y']) {
    assert.throws(() => refuseMemoryMount(container, path), /is a tmpfs mount/, path);
  }
  for (const path of ['/', '/tmpfile', '/tmp/kept/a', '/etc/hosts']) {
    assert.doesNotThrow(() => refuseMemoryMount(container, path), path);
  }
});
