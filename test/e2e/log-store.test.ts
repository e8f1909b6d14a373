/** The log store of a worker whose tasks run on a real Docker Engine. */
import assert from 'node:assert/strict';
import { readdirSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { searchLogs } from '../../src/shared/client/log-search/search.ts';
import { readUsage, readUsageHistory } from '../../src/shared/client/monitoring/usage.ts';
import type { Daemon } from '../support/daemon.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 60_000;

describe('the log store on a Docker Engine', { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;
  let engine: DockerEngine;
  let worker: Daemon;

  before(async () => {
    lab = new Lab();
    [{ engine }] = await Promise.all([lab.startEngine('engine'), lab.startManager()]);
    const address = `--engine-addr=unix://${engine.socketPath}`;
    worker = await lab.startWorker('w1', '--executor=docker', address, '--log-store=4m');
    await lab.swarm.readyNode('w1', TIMEOUT_MS);
  });

  after(() => lab[Symbol.dispose]());

  async function skein(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await lab.skein(...words);
    assert.equal(code, 0, stderr);
    return stdout;
  }

  const create = (name: string, script: string, ...flags: string[]): Promise<string> =>
    skein('service', 'create', '-d', `--name=${name}`, ...flags, 'busybox', 'sh', '-c', script);

  const shows = (name: string, text: string) =>
    until(`${name} logs ${text}`, TIMEOUT_MS, async () =>
      (await lab.skein('logs', '--raw', '--tail=1', `--grep=${text}`, name)).stdout.includes(text),
    );

  async function remove(...names: string[]): Promise<void> {
    await skein('service', 'rm', ...names);
    await until('no container is left', TIMEOUT_MS, async () => {
      return (await engine.docker('ps', '-aq')).trim() === '';
    });
  }

  test('[DOC60] [USG6] a flood and a reader that never reads cost bounded disk, and stop no other task', async () => {
    // 14 MB that rotate the engine's log once and are within the burst, then 60 MB more.
    const noisy =
      'pad=$(printf %0900d 0); seq 14000 | sed "s/$/ $pad/"; until [ -e /tmp/go ]; do sleep 0.1; done; ' +
      'yes $pad$pad$pad$pad | head -n 17000; echo done; sleep 999';
    const grace = '--stop-grace-period=1s';
    await create('noisy', noisy, grace);
    await create('calm', 'x=$(printf %020000000d 0); echo calm; sleep 999; echo $x', grace);
    await Promise.all([shows('noisy', '14000 '), shows('calm', 'calm')]);
    const { client } = lab.swarm;
    const numbers: number[] = [];
    for await (const lines of searchLogs(client, { references: ['noisy'] })) {
      numbers.push(
        ...lines.map(({ data }) => Number(Buffer.from(data).toString().split(' ')[0]) - 1),
      );
    }
    assert.deepEqual(numbers, [...Array.from({ length: 14_000 }).keys()]);

    const stalled = searchLogs(client, { references: ['noisy'], follow: true, tail: 1 });
    await stalled.next();
    const container = await engine.docker('ps', '-q', '--filter=name=noisy');
    await engine.inside(container, 'touch', '/tmp/go');
    await shows('noisy', 'done');
    await stalled.return();
    const directory = dirname(await engine.docker('inspect', '-f', '{{.LogPath}}', container));
    const sizes = readdirSync(directory)
      .filter((name) => name.includes('-json.log'))
      .map((name) => statSync(join(directory, name)).size);
    assert.ok(sizes.length === 3 && sizes.every((size) => size < 10.1e6), sizes.join());
    assert.equal(await skein('logs', '--raw', 'calm'), 'calm\n');

    await until('the history has the memory of the task', TIMEOUT_MS, async () => {
      const { series } = await readUsageHistory(client, { of: 'services', service: 'calm' });
      return series[0]?.points.some(({ memoryBytes }) => memoryBytes > 20e6 && memoryBytes < 200e6);
    });
    const { nodes } = await readUsage(client, { node: 'w1', nodes: true });
    assert.partialDeepStrictEqual(nodes, [{ runningTasks: 2, disks: [{ kind: 'docker' }] }]);
    await remove('noisy', 'calm');
  });

  test('[REC4] a killed worker continues the log without loss or repetition', async () => {
    const count =
      'i=0; while :; do echo out $i; echo err $i >&2; i=$((i + 1)); [ $((i % 10)) = 0 ] && sleep 0.1; done';
    await create('count', count, '--stop-grace-period=1s');
    await shows('count', 'err 100');
    await worker.kill();
    worker.start();
    await shows('count', 'err 700');
    await remove('count');
    const lines = (await skein('logs', 'count')).trim().split('\n');
    const all = lines.map((line) => line.split(' '));
    assert.equal(new Set(all.map(([task]) => task)).size, 1);
    for (const stream of ['out', 'err']) {
      const numbers = all.filter((words) => words[2] === stream).map((words) => Number(words[3]));
      assert.ok(numbers.length >= 700);
      assert.deepEqual(numbers, [...numbers.keys()]);
    }
  });
});
