/** A task stays with the data of its named volume, on a Skein worker and on a Docker Engine. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { durationOf } from '../../src/shared/model/time.ts';
import type { Service } from '../../src/shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import type { Namespace } from '../support/lab-network.ts';
import { Lab } from '../support/lab.ts';
import { until } from '../support/until.ts';

const LIMIT_MS = 120_000;

/** Like a database, it keeps writing while it shuts down. Each line names the container that wrote it. */
const COMPOSE = `
services:
  db:
    image: busybox:latest
    command:
      - sh
      - -c
      - |
        me=$$(cat /proc/sys/kernel/random/uuid); left=99999; trap left=15 TERM
        while [ $$((left -= 1)) -gt 0 ]; do echo $$me >>/data/log; sleep 0.2; done
    stop_grace_period: 30s
    deploy: { endpoint_mode: dnsrr, restart_policy: { delay: 1s } }
    volumes: ["data:/data"]
volumes: { data: {} }
`;

type Host = {
  /** Also the name of the stack that has its data here. */
  readonly name: 'skein' | 'engine';
  readonly nodeId: string;
  readonly engine: DockerEngine;
  readonly namespace: Namespace;
};

let lab: Lab;

async function skein(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.skein(...args);
  assert.equal(code, 0, `skein ${args.join(' ')}: ${stderr}`);
  return `${stdout}${stderr}`;
}

const volumeOf = ({ name }: Host): string => `${name}_data`;
const logPath = (on: Host, volume: string): string =>
  join(lab.folder(on.name), 'data/volumes', volume, '_data/log');

async function startHost(name: Host['name']): Promise<Host> {
  const { engine, namespace } = await lab.startEngine(name);
  if (name === 'skein') {
    const socket = join(lab.folder('sockets'), 'worker.sock');
    const flags = [
      '--executor=docker',
      `--engine-addr=unix://${engine.socketPath}`,
      `--listen-control-api=${socket}`,
    ];
    await lab.startWorkerIn(namespace.prefix, 'worker', ...flags);
    return { name, engine, namespace, nodeId: (await lab.swarm.readyNode('worker', LIMIT_MS)).id };
  }
  const { worker } = (await lab.swarm.cluster()).rootCa.joinTokens;
  await engine.docker('swarm', 'join', '--token', worker, lab.address);
  const nodeId = await engine.docker('info', '-f', '{{.Swarm.NodeID}}');
  await lab.swarm.nodeIs(nodeId, NodeStatusState.READY, LIMIT_MS);
  return { name, engine, namespace, nodeId };
}

async function serviceOf({ name }: Host): Promise<Service> {
  const { services } = await lab.swarm.control.ListServices({ filters: { names: [`${name}_db`] } });
  return services[0] ?? assert.fail(`${name}_db exists`);
}

const runsOn = (service: Service, { name, nodeId }: Host): Promise<unknown> =>
  until(
    `the task runs on ${name}`,
    LIMIT_MS,
    async () => (await lab.swarm.running(service, 1, LIMIT_MS))[0]?.nodeId === nodeId,
  );

const reports = (service: Service, text: RegExp): Promise<unknown> =>
  until(`a task reports ${text}`, LIMIT_MS, async () =>
    (await lab.swarm.tasks(service)).some(({ status }) => text.test(status.err)),
  );

async function deployOn(home: Host, other: Host): Promise<void> {
  const file = join(lab.folder('files'), 'compose.yaml');
  writeFileSync(file, COMPOSE);
  await skein('node', 'update', '--availability=pause', other.nodeId);
  await skein('stack', 'deploy', '--resolve-image=never', '-c', file, home.name);
  await skein('node', 'update', '--availability=active', other.nodeId);
}

async function survivesCut(home: Host, other: Host): Promise<void> {
  const [service, volume] = [await serviceOf(home), volumeOf(home)];
  home.namespace.unplug();
  await reports(service, new RegExp(`volume ${volume}`));
  assert.match((await lab.skein('node', 'rm', home.nodeId)).stderr, /only copy of volume/);
  // Otherwise the task that is cut off would simply be kept.
  await skein('service', 'update', '--force', '-d', `${home.name}_db`);
  home.namespace.plugIn();
  await runsOn(service, home);
  const turns = await until('the new task writes', LIMIT_MS, () => {
    const lines = readFileSync(logPath(home, volume), 'utf8').trim().split('\n');
    const writers = lines.filter((line, at) => line !== lines[at - 1]);
    return writers.length > 1 && writers;
  });
  assert.deepEqual(turns, [...new Set(turns)], 'two containers wrote at once');
  assert.equal(existsSync(logPath(other, volume)), false);
}

async function noticesDeletion(home: Host, other: Host): Promise<void> {
  const [service, volume] = [await serviceOf(home), volumeOf(home)];
  await skein('service', 'scale', '-d', `${home.name}_db=0`);
  await until('the volume is deleted', LIMIT_MS, async () => {
    // Containers of earlier tasks still refer to it.
    const ended = await home.engine.docker(
      'ps',
      '-aq',
      `--filter=volume=${volume}`,
      '--filter=status=exited',
    );
    if (ended !== '') await home.engine.docker('rm', ...ended.split('\n'));
    return home.engine.docker('volume', 'rm', volume);
  });
  await skein('service', 'scale', '-d', `${home.name}_db=1`);
  await reports(service, new RegExp(`volume ${volume} is missing`));
  for (const host of [home, other]) assert.equal(existsSync(logPath(host, volume)), false);
  await until('the record is missing', LIMIT_MS, () => skein('volume', 'reset', '--yes', volume));
  await lab.swarm.running(service, 1, LIMIT_MS);
}

describe('named volumes', { skip: whyNoEngine() ?? false }, () => {
  let worker: Host;
  let stock: Host;

  before(async () => {
    lab = new Lab();
    await lab.startManager();
    await lab.swarm.updateCluster((spec) => ({
      ...spec,
      dispatcher: { heartbeatPeriod: durationOf(2000) },
    }));
    [worker, stock] = await Promise.all([startHost('skein'), startHost('engine')]);
    await worker.engine.docker('volume', 'create', 'found');
    await deployOn(worker, stock);
    await deployOn(stock, worker);
  });
  after(() => lab[Symbol.dispose]());

  test('a task waits for a Skein worker that is cut off, and returns as the only writer', () =>
    survivesCut(worker, stock));
  test('a task waits for a Docker Engine that is cut off, and returns as the only writer', () =>
    survivesCut(stock, worker));

  test('[VAPI4] a task does not start on a deleted volume until it is reset', async () => {
    await Promise.all([noticesDeletion(worker, stock), noticesDeletion(stock, worker)]);
  });

  test('[VAPI3] adopt moves the task to the node that has the data', async () => {
    await Promise.all(
      [worker, stock].map(async (host) => {
        await host.engine.docker('volume', 'create', volumeOf(host));
        await until('the volume is adopted', LIMIT_MS, () =>
          skein('volume', 'adopt', '--yes', volumeOf(host), host.nodeId),
        );
        await runsOn(await serviceOf(host), host);
      }),
    );
    const socket = `--socket=${join(lab.folder('sockets'), 'worker.sock')}`;
    assert.match((await lab.skein('leave', socket)).stderr, /only copy of volume skein_data/);
  });

  test('[VAPI9] a new service goes to the worker that already has its volume', async () => {
    // Without the worker's report, the task would go to the only active node.
    const flags = [
      '--name=finder',
      '--resolve-image=never',
      '--mount=source=found,target=/data',
      '--stop-signal=SIGKILL',
    ];
    await skein('node', 'update', '--availability=pause', worker.nodeId);
    await skein('service', 'create', '-d', ...flags, 'busybox:latest', 'sleep', '999');
    const listed = (): Promise<string> =>
      skein('volume', 'ls', '-f', 'name=found', '--format', '{{.Node}} {{.Mode}}');
    await until(
      'the volume has a record',
      LIMIT_MS,
      async () => (await listed()) !== ' per-node\n',
    );
    assert.equal(await listed(), 'worker follow\n');
  });

  test('[VAPI11] rm deletes the data on a Skein worker, and says that it stays on a Docker Engine', async () => {
    await skein('service', 'rm', 'skein_db', 'engine_db');
    const output = await skein('volume', 'rm', '--yes', volumeOf(worker), volumeOf(stock));
    assert.equal(existsSync(logPath(worker, volumeOf(worker))), false);
    assert.match(
      output,
      /data of volume engine_data stays on node .*: the node is a Docker Engine/,
    );
    assert.equal(existsSync(logPath(stock, volumeOf(stock))), true);
  });
});
