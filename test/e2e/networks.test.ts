/**
 * Containers of Skein's workers on two machines, each with an engine of its own: they find each other by
 * name on a network of the cluster, as on one machine, and nothing is left of it afterwards.
 */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Service, Task } from '../../src/shared/wire/gen/objects.ts';
import { TUNNEL_PREFIX } from '../../src/shared/model/networks/tunnels.ts';
import { defaultEngineVersion } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import type { Daemon } from '../support/daemon.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import type { Namespace } from '../support/lab-network.ts';
import { Lab } from '../support/lab.ts';
import { RUNS_LONG } from '../support/long.ts';
import { run } from '../support/run.ts';
import { containerOf } from '../support/swarm.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 60_000;
const NAMES = ['one', 'two'] as const;

/** Serves the name of its container, and what is larger than a packet. */
const SERVE =
  'mkdir /www; hostname > /www/index.html; head -c 1000000 /dev/zero > /www/large; ' +
  "httpd -p 80 -h /www; trap 'exit 0' TERM; while :; do sleep 1 & wait; done";

type Machine = {
  readonly engine: DockerEngine;
  readonly namespace: Namespace;
  worker: Daemon;
};

const engineFlags = ({ socketPath }: DockerEngine): readonly string[] => [
  '--executor=docker',
  `--engine-addr=unix://${socketPath}`,
];

function defineTests(): void {
  let lab: Lab;
  const machines = new Map<string, Machine>();
  const services: Service[] = [];

  before(async () => {
    lab = new Lab();
    await lab.startManager();
    for (const name of NAMES) {
      const { engine, namespace } = await lab.startEngine(name);
      const worker = await lab.startWorkerIn(namespace.prefix, name, ...engineFlags(engine));
      machines.set(name, { engine, namespace, worker });
    }
    for (const name of NAMES) await lab.swarm.readyNode(name, TIMEOUT_MS);
  });
  after(() => lab[Symbol.dispose]());

  const machine = (name: string): Machine => machines.get(name) ?? assert.fail(name);

  async function serve(name: string, at: string, networkIds: readonly string[]): Promise<Task> {
    const service = await lab.swarm.createService({
      annotations: { name },
      task: {
        runtime: {
          case: 'container',
          value: { image: 'busybox:latest', command: ['sh', '-c', SERVE] },
        },
        placement: { constraints: [`node.hostname==${at}`] },
        networks: networkIds.map((target) => ({ target })),
      },
      mode: { case: 'replicated', value: { replicas: 1n } },
    });
    services.push(service);
    const [task] = await lab.swarm.running(service, 1, TIMEOUT_MS);
    return task ?? assert.fail('it runs');
  }

  async function network(spec: object): Promise<string> {
    const { network: made } = await lab.swarm.control.CreateNetwork({ spec });
    return made?.id ?? '';
  }

  /** The one's container is answered by the other's. */
  async function reaches(at: string, task: Task, name: string, other: Task): Promise<void> {
    const { engine } = machine(at);
    await until(`${name} answers on ${at}`, TIMEOUT_MS, async () => {
      const ask = ['timeout', '5', 'wget', '-qO-', `http://${name}/`];
      const answer = await engine.inside(containerOf(task), ...ask).catch(() => '');
      return answer === containerOf(other).slice(0, 12);
    });
  }

  test('[TUN1] containers of different machines reach each other by name', async () => {
    const inner = await network({ annotations: { name: 'inner' } });
    const web = await serve('web', 'one', [inner]);
    const db = await serve('db', 'two', [inner]);
    await Promise.all([reaches('one', web, 'db', db), reaches('two', db, 'tasks.web', web)]);
    const { engine } = machine('one');
    const large = ['sh', '-c', 'timeout 20 wget -qO- http://db/large | wc -c'];
    assert.equal(await engine.inside(containerOf(web), ...large), '1000000');
  });

  if (!RUNS_LONG) return;

  test('[TUN4] containers still reach each other while a worker is killed, and reach a new one after its restart', async () => {
    const [web, db] = await Promise.all(['web', 'db'].map((name) => taskOf(name)));
    assert.ok(web !== undefined && db !== undefined);
    await machine('two').worker.kill();
    const { engine } = machine('one');
    const ask = ['timeout', '5', 'wget', '-qO-', 'http://db/'];
    assert.equal(await engine.inside(containerOf(web), ...ask), containerOf(db).slice(0, 12));
    machine('two').worker.start();
    const { networks } = await lab.swarm.control.ListNetworks({ filters: { names: ['inner'] } });
    const late = await serve('late', 'one', [networks[0]?.id ?? '']);
    await Promise.all([reaches('two', db, 'late', late), reaches('one', late, 'db', db)]);
  });

  test('[TUN5] [NODE30] a worker that restarts without a manager keeps tunnels and names', async () => {
    const [web, db] = await Promise.all(['web', 'db'].map((name) => taskOf(name)));
    assert.ok(web !== undefined && db !== undefined);
    const { worker, namespace } = machine('one');
    const [command = '', ...words] = namespace.prefix;
    const inside = (...more: readonly string[]): string => run(command, ...words, ...more);
    const entries = (): readonly string[] =>
      inside('ip', 'neigh', 'show', 'nud', 'permanent').trim().split('\n').toSorted();
    const known = entries();
    assert.ok(known.join().includes(TUNNEL_PREFIX));
    const restart = async (): Promise<void> => {
      // A traffic process that kept running would hide whether the saved tables work.
      await worker.kill();
      worker.start();
      await until('the worker answers for names', TIMEOUT_MS, () =>
        inside('ss', '-Hulpn', 'sport = 253').includes(`pid=${worker.trafficPids[0]},`),
      );
    };
    await lab.endManager('SIGKILL');
    await worker.stop();
    await restart();
    await reaches('one', web, 'db', db);
    assert.deepEqual(entries(), known);

    // Without the file, as after an upgrade, the kernel's entries still stay.
    await worker.stop();
    rmSync(join(lab.folder('one'), 'worker', 'mesh.bin'));
    await restart();
    await reaches('one', web, db.networks[0]?.addresses[0]?.split('/')[0] ?? '', db);
    assert.deepEqual(entries(), known);
    await lab.startManager();
    await reaches('one', web, 'db', db);
  });

  test('[TUN1] a service on two networks is reached from another machine on both', async () => {
    const left = await network({ annotations: { name: 'left' } });
    const right = await network({ annotations: { name: 'right' } });
    const [middle, west, east] = await Promise.all([
      serve('middle', 'one', [left, right]),
      serve('west', 'two', [left]),
      serve('east', 'two', [right]),
    ]);
    await Promise.all([
      reaches('two', west, 'middle', middle),
      reaches('two', east, 'middle', middle),
      reaches('one', middle, 'west', west),
      reaches('one', middle, 'east', east),
    ]);
  });

  test('[TUN1] an internal network spans machines', async () => {
    const front = await network({ annotations: { name: 'front' } });
    const internal = await network({ annotations: { name: 'back' }, internal: true });
    const api = await serve('api', 'one', [front, internal]);
    const store = await serve('store', 'two', [internal]);
    await reaches('one', api, 'store', store);
  });

  test('[TUN4] no bridge and no tunnel is left once the services are removed', async () => {
    for (const { id } of services) await lab.swarm.control.RemoveService({ serviceId: id });
    for (const name of NAMES) {
      const { namespace } = machine(name);
      const [command = '', ...words] = namespace.prefix;
      await until(`no bridge and no tunnel on ${name}`, TIMEOUT_MS, () => {
        const links = run(command, ...words, 'ip', '-o', 'link');
        return !links.includes(TUNNEL_PREFIX) && !links.includes('br-');
      });
    }
  });

  async function taskOf(name: string): Promise<Task> {
    const service = services.find(({ spec }) => spec.annotations.name === name);
    const [task] = await lab.swarm.running(service ?? assert.fail(name), 1, TIMEOUT_MS);
    return task ?? assert.fail('it runs');
  }
}

// On Docker 28, CI has the same checks in encrypted-networks.test.ts.
if (RUNS_LONG || defaultEngineVersion() === '20.10')
  describe('a network of two machines', { skip: whyNoEngine() ?? false }, defineTests);
