import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { ContainerWatch } from './container-watch.ts';

for (const [version, line, directory] of [
  [1, '5:pids:/docker/abc', 'pids/docker/abc'],
  [2, '0::/system.slice/docker-abc.scope', 'system.slice/docker-abc.scope'],
] as const) {
  test(`[AWAY5] a container has ended until it runs at its address again, with cgroups v${version}`, (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    using root = mkdtempDisposableSync(join(tmpdir(), 'skein-watch-'));
    const write = (path: string, text: string): void => {
      mkdirSync(dirname(join(root.path, path)), { recursive: true });
      writeFileSync(join(root.path, path), `${text}\n`);
    };
    const events: unknown[] = [];
    const watch = new ContainerWatch((...event) => events.push(event), root.path);
    const poll = (): unknown[] => (t.mock.timers.tick(1000), events.splice(0));
    const address = { host: '172.17.0.2', mapped: [] };
    write('proc/7/cgroup', line);
    watch.add('task', { ...address, container: { id: 'abc', pid: 7 } });
    watch.add('in another PID namespace', { ...address, container: { id: 'def', pid: 7 } });
    assert.deepEqual(poll(), []);
    rmSync(join(root.path, 'proc/7'), { recursive: true });
    assert.deepEqual(poll(), [['task', true]]);
    write(`sys/fs/cgroup/${directory}/cgroup.procs`, '8');
    write('proc/8/net/fib_trie', '  |-- 172.17.0.20');
    assert.deepEqual(poll(), []);
    write('proc/8/net/fib_trie', '  |-- 172.17.0.2');
    assert.deepEqual(poll(), [['task', false]]);
    watch.close();
  });
}
