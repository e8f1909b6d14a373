/**
 * What people do to services that run, typed as commands, on a Skein worker and two stock Docker Engines:
 * each command ends with the right containers and the right exit code.
 */
import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import { until } from '../support/until.ts';

const FOREVER = "trap 'exit 0' TERM; while :; do sleep 1 & wait; done";
/** What no engine has, and none can fetch. */
const MISSING = 'skein.invalid/missing:1';

type Host = { readonly name: string; readonly engine: DockerEngine };
type Container = { readonly id: string; readonly version: string };

/** How many of these spans are open at the busiest moment. */
function mostAtOnce(spans: readonly (readonly [from: number, to: number])[]): number {
  return Math.max(
    ...spans.map(([moment]) => spans.filter(([from, to]) => from <= moment && moment < to).length),
  );
}

describe('services are changed while they run', { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;
  const hosts: Host[] = [];

  before(async () => {
    lab = new Lab();
    const names = ['one', 'two', 'three'];
    const [engines] = await Promise.all([
      Promise.all(names.map((name) => lab.startEngine(name))),
      lab.startManager(),
    ]);
    for (const [at, { engine }] of engines.entries()) {
      const name = names[at] ?? '';
      if (name === 'three') {
        const address = `--engine-addr=unix://${engine.socketPath}`;
        await lab.startWorker(name, '--executor=docker', address);
        hosts.push({ name: (await lab.swarm.readyNode(name, 60_000)).id, engine });
        continue;
      }
      const { worker } = (await lab.swarm.cluster()).rootCa.joinTokens;
      await engine.docker('swarm', 'join', '--token', worker, lab.address);
      const nodeId = await engine.docker('info', '--format={{.Swarm.NodeID}}');
      await lab.swarm.nodeIs(nodeId, NodeStatusState.READY, 60_000);
      hosts.push({ name: nodeId, engine });
    }
  });
  after(() => lab[Symbol.dispose]());

  beforeEach(async () => {
    const { services } = await lab.swarm.control.ListServices({});
    for (const service of services) await lab.swarm.remove(service);
  });

  async function skein(wanted: number, ...words: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await lab.skein(...words);
    assert.equal(code, wanted, `skein ${words.join(' ')}: ${stderr}`);
    return stdout;
  }

  const create = (name: string, ...flags: readonly string[]): Promise<string> => {
    const quick = ['--update-monitor=1s', '--rollback-monitor=1s', '--stop-grace-period=2s'];
    const words = ['--quiet', `--name=${name}`, ...quick, '--env=VERSION=1', ...flags];
    return skein(0, 'service', 'create', ...words, 'busybox', 'sh', '-c', FOREVER);
  };

  /** The service's containers that run, on each of the engines. */
  async function containers(service: string): Promise<readonly (readonly Container[])[]> {
    const label = `--filter=label=com.docker.swarm.service.name=${service}`;
    const format = '--format={{.Id}} {{range .Config.Env}}{{println .}}{{end}}';
    return await Promise.all(
      hosts.map(async ({ engine }) => {
        const ids = (await engine.docker('ps', '--quiet', label)).split('\n').filter(Boolean);
        return await Promise.all(
          ids.map(async (id) => {
            const [, version = ''] =
              /VERSION=(.*)/.exec(await engine.docker('inspect', format, id)) ?? [];
            return { id, version };
          }),
        );
      }),
    );
  }

  const versions = async (service: string): Promise<readonly string[]> =>
    (await containers(service)).map((here) => here.map(({ version }) => version).join());

  for (const order of ['stop-first', 'start-first']) {
    test(`${order}: every engine runs the new version, and no old one is left`, async () => {
      await create('web', '--replicas=3', `--update-order=${order}`);
      assert.deepEqual(await versions('web'), ['1', '1', '1']);
      await skein(0, 'service', 'update', '--env-add=VERSION=2', 'web');
      // The last old container may take its grace period.
      await until('only new ones run', 10_000, async () => {
        const seen = (await containers('web')).flat();
        return seen.length === 3 && seen.every(({ version }) => version === '2');
      });
    });
  }

  test('an image that is missing is rolled back, and start-first has touched nothing', async () => {
    await create(
      'web',
      '--replicas=3',
      '--update-order=start-first',
      '--update-failure-action=rollback',
    );
    const untouched = await containers('web');
    await skein(5, 'service', 'update', `--image=${MISSING}`, 'web');
    assert.deepEqual(await containers('web'), untouched);
    const image = await skein(
      0,
      'service',
      'inspect',
      '--format={{.Spec.TaskTemplate.ContainerSpec.Image}}',
      'web',
    );
    assert.equal(image.trim(), 'busybox');
  });

  test('a version that takes longer than the monitor time to prove unhealthy is rolled back', async () => {
    const health = ['--health-interval=1s', '--health-retries=3', '--health-cmd=test $VERSION = 1'];
    // A Docker Engine briefly reports an unhealthy container as running if it exits with 0 when it is stopped.
    const flags = ['--update-failure-action=rollback', '--stop-signal=SIGKILL', ...health];
    await create('web', '--replicas=3', ...flags);
    const first = new Set((await containers('web')).flat().map(({ id }) => id));
    await skein(5, 'service', 'update', '--env-add=VERSION=2', 'web');
    const now = (await containers('web')).flat();
    assert.deepEqual(
      now.map(({ version }) => version),
      ['1', '1', '1'],
    );
    assert.equal(now.filter(({ id }) => first.has(id)).length, 2, 'only one slot was tried');
  });

  test('a paused node keeps its task in a global update, and follows once it is active', async () => {
    await create('agent', '--mode=global');
    const [paused] = hosts;
    assert.ok(paused !== undefined);
    await skein(0, 'node', 'update', '--availability=pause', paused.name);
    await skein(0, 'service', 'update', '--env-add=VERSION=2', 'agent');
    assert.deepEqual(await versions('agent'), ['1', '2', '2']);
    await skein(0, 'node', 'update', '--availability=active', paused.name);
    await until('it follows', 20_000, async () => (await versions('agent')).join() === '2,2,2');
  });

  test('a node that was drained gets its global task again, and no replica is doubled', async () => {
    await create('agent', '--mode=global');
    await create('web', '--replicas=3');
    const drained = hosts.at(-1);
    assert.ok(drained !== undefined);
    await skein(0, 'node', 'update', '--availability=drain', drained.name);
    await until('the others have its tasks', 20_000, async () => {
      const replicas = await containers('web');
      const moved = replicas.at(-1)?.length === 0 && replicas.flat().length === 3;
      return moved && (await versions('agent')).join() === '1,1,';
    });
    await skein(0, 'node', 'update', '--availability=active', drained.name);
    await until(
      'it has its task again',
      20_000,
      async () => (await versions('agent')).join() === '1,1,1',
    );
    assert.equal((await containers('web')).flat().length, 3);
  });

  test('a job of twenty runs five at a time, each once', async () => {
    const job = [
      '--mode=replicated-job',
      '--replicas=20',
      '--max-concurrent=5',
      '--quiet',
      '--name=job',
    ];
    await skein(0, 'service', 'create', ...job, 'busybox', 'sleep', '1');
    const label = '--filter=label=com.docker.swarm.service.name=job';
    const spans: (readonly [number, number])[] = [];
    for (const { engine } of hosts) {
      const ids = (await engine.docker('ps', '--all', '--quiet', label))
        .split('\n')
        .filter(Boolean);
      if (ids.length === 0) continue;
      const format = '--format={{.State.StartedAt}} {{.State.FinishedAt}} {{.State.ExitCode}}';
      for (const line of (await engine.docker('inspect', format, ...ids)).split('\n')) {
        const [started = '', finished = '', code] = line.split(' ');
        assert.equal(code, '0');
        spans.push([Date.parse(started), Date.parse(finished)]);
      }
    }
    assert.equal(spans.length, 20);
    const most = mostAtOnce(spans);
    assert.ok(most <= 5 && most > 1, `${most} ran at once`);
  });

  test('rebalancing spreads a service without an update, and it can be stopped and started', async () => {
    const others = hosts.slice(1).map(({ name }) => name);
    for (const name of others) await skein(0, 'node', 'update', '--availability=pause', name);
    await create('lopsided', '--replicas=3', '--update-order=start-first');
    for (const name of others) await skein(0, 'node', 'update', '--availability=active', name);
    const [first = []] = await containers('lopsided');
    assert.equal((await skein(0, 'rebalance')).match(/^Moved lopsided\./gm)?.length, 2);
    assert.deepEqual(await versions('lopsided'), ['1', '1', '1']);
    const [[kept] = []] = await containers('lopsided');
    assert.ok(first.some(({ id }) => id === kept?.id));
    await skein(0, 'service', 'stop', 'lopsided');
    assert.deepEqual(await versions('lopsided'), ['', '', '']);
    await skein(0, 'service', 'start', 'lopsided');
    assert.deepEqual(await versions('lopsided'), ['1', '1', '1']);
  });
});
