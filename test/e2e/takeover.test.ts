/**
 * `skein takeover` and its way back on three engines that manage a swarm, while a client changes services all
 * the time: nothing that was acknowledged is lost, no task is there twice, and no container is restarted
 * but Traefik's, which mounts the Docker socket.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import { whyNoClientImages } from '../support/client-images.ts';
import { socketsDirectory, withOwnRun } from '../support/container-sockets.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { type ManagerProcess, Managers } from '../support/managers.ts';
import { dockerDoor, Restless, skeinDoor } from '../support/restless.ts';
import { tryRun } from '../support/run.ts';
import { RoutedSite } from '../support/routed-site.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const ENGINES = 3;
const TIMEOUT_MS = 120_000;
const FLAGS = ['--detach', '--no-resolve-image', '--stop-grace-period=1s', 'busybox'] as const;
const SLEEP = ['sleep', '99999'] as const;

type Container = { readonly id: string; readonly service: string; readonly name: string };

/** Three engines that manage one swarm, each with a network of its own. */
async function swarmOf(undo: Undo, network: LabNetwork): Promise<readonly DockerEngine[]> {
  const engines: DockerEngine[] = [];
  let join: readonly string[] = [];
  for (let number = 1; number <= ENGINES; number += 1) {
    const directory = mkdtempSync(`${tmpdir()}/skein-engine${number}-`);
    undo.add(`remove ${directory}`, () => rmSync(directory, { recursive: true, force: true }));
    const { address, prefix } = network.namespace();
    const named = ['unshare', '--uts', 'sh', '-c', `hostname e${number} && exec "$@"`, 'sh'];
    const own = [...prefix, ...named, ...withOwnRun(directory)];
    const engine = await DockerEngine.start({ directory, undo, prefix: own });
    const where = [`--advertise-addr=${address}`, `--listen-addr=${address}`];
    if (number === 1) {
      await engine.docker('swarm', 'init', ...where);
      const token = await engine.docker('swarm', 'join-token', '--quiet', 'manager');
      join = ['--token', token, `${address}:2377`];
    } else await engine.docker('swarm', 'join', ...where, ...join);
    engines.push(engine);
  }
  return engines;
}

/** The containers of tasks, with those that have ended. */
async function containersOf(engines: readonly DockerEngine[]): Promise<readonly Container[]> {
  const format =
    '--format={{.ID}} {{.Label "com.docker.swarm.service.name"}} {{.Names}} {{.State}}';
  const lists = engines.map((engine) => engine.docker('ps', '--all', '--no-trunc', format));
  return (await Promise.all(lists))
    .flatMap((text) => text.split('\n').filter((line) => line !== ''))
    .map((line) => line.split(' '))
    .filter(([, , , state]) => state === 'running')
    .map(([id = '', service = '', name = '']) => ({ id, service, name }));
}

/** A command that runs beside the test. */
class Beside {
  readonly #child: ChildProcess;
  readonly ended: Promise<number | null>;
  text = '';

  constructor(undo: Undo, ...words: readonly string[]) {
    const [program, ...args] = skeinCommand();
    this.#child = spawn(program, [...args, ...words]);
    undo.add(`end skein ${words[0]}`, () => this.#child.kill('SIGKILL'));
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.on('data', (data) => (this.text += String(data)));
    }
    this.ended = new Promise((resolve) => this.#child.on('close', resolve));
  }

  description(pattern: RegExp): Promise<true | undefined> {
    return until(
      `${pattern} in ${this.text}`,
      TIMEOUT_MS,
      () => pattern.test(this.text) || undefined,
    );
  }

  interrupt(): void {
    this.#child.kill('SIGINT');
  }

  async succeeds(): Promise<void> {
    assert.equal(await this.ended, 0, this.text);
  }
}

/** What stays as it is must be the same containers; the others are as many as was acknowledged, each once. */
async function assertNothingLost(
  engines: readonly DockerEngine[],
  kept: readonly string[],
  { acknowledged }: Restless,
): Promise<void> {
  await until('what runs is what was acknowledged', TIMEOUT_MS, async () => {
    const all = Map.groupBy(await containersOf(engines), ({ service }) => service);
    for (const [name, replicas] of acknowledged) {
      assert.equal(all.get(name)?.length ?? 0, replicas, name);
    }
    return true;
  });
  const containers = await containersOf(engines);
  const slots = containers.map(({ name }) => name.slice(0, name.lastIndexOf('.')));
  assert.equal(new Set(slots).size, slots.length, `a task is there twice: ${slots.join(' ')}`);
  assert.deepEqual(keptOf(containers), kept, 'no container was restarted');
}

const keptOf = (containers: readonly Container[]): readonly string[] =>
  containers
    .filter(({ service }) => !service.startsWith('busy-') && service !== RoutedSite.PROXY)
    .map(({ id }) => id)
    .toSorted();

test(
  '[TKO1] [TKO4] [TKO7] [TKO8] three engines, three managers of Skein and back, under a client that never rests',
  { skip: whyNoEngine() ?? false },
  async (t) => {
    using undo = new Undo();
    const network = new LabNetwork(undo);
    const sockets = socketsDirectory(undo, 'shared');
    const engines = await swarmOf(undo, network);
    const [first = assert.fail()] = engines;
    await first.docker('service', 'create', '--name=kept', '--replicas=3', ...FLAGS, ...SLEEP);
    await first.docker('service', 'create', '--name=all', '--mode=global', ...FLAGS, ...SLEEP);
    for (const role of ['manager', 'worker']) {
      const only = [`--name=on-${role}s`, '--mode=global', `--constraint=node.role==${role}`];
      await first.docker('service', 'create', ...only, ...FLAGS, ...SLEEP);
    }
    const noTraefik = whyNoClientImages();
    if (noTraefik) await t.test('Traefik routes', { skip: noTraefik });
    const site = noTraefik ? undefined : await RoutedSite.deploy(first, 'e1');
    const kept = await until('all tasks run', TIMEOUT_MS, async () => {
      const ids = keptOf(await containersOf(engines));
      return ids.length === 3 + 2 * ENGINES + (site ? RoutedSite.REPLICAS : 0) && ids;
    });
    const client = new Restless(undo, { services: 6, replicasMax: 2, pauseMs: 400 });
    for (const [i, { socketPath }] of engines.entries()) {
      client.doors.push(dockerDoor(`e${i + 1}`, socketPath));
    }
    client.start();

    const self = await first.docker('info', '--format={{.Swarm.NodeAddr}}');
    const token = await first.docker('swarm', 'join-token', '--quiet', 'manager');
    const managers = new Managers(undo, { network, cluster: { address: `${self}:2377`, token } });
    const one = await managers.prepareBeside(first.socketPath, sockets);
    const engine = `unix://${first.socketPath}`;
    const takeover = (...more: readonly string[]): Beside =>
      new Beside(undo, 'takeover', ...more, '--socket', one.socketPath);
    const interrupted = takeover(engine);
    await interrupted.description(new RegExp(`Start 3 managers.*--join-token ${token}`, 's'));
    one.daemon.start();
    const others: ManagerProcess[] = [];
    for (const { socketPath } of engines.slice(1)) {
      const other = await managers.prepareBeside(socketPath, sockets);
      other.daemon.start();
      await managers.nodeIs(other.name, NodeStatusState.READY);
      others.push(other);
    }
    for (const { name, control } of managers.all) client.doors.push(skeinDoor(name, control));
    await interrupted.description(/is now a worker/);
    interrupted.interrupt();
    assert.equal(await interrupted.ended, 130, interrupted.text);
    const resumed = takeover(engine);
    await resumed.succeeds();
    assert.match(resumed.text, /Skein manages the swarm/);
    for (const { name } of managers.all)
      assert.match(resumed.text, new RegExp(`${name} has joined as a manager`));
    t.diagnostic(`there: ${client.writes} writes, ${Math.round(client.longestGapMs)} ms at most`);
    assert.deepEqual(keptOf(await containersOf(engines)), kept);
    await site?.assertTakenOver(interrupted.text, one);

    const partly = takeover('--back', '--node=e1');
    assert.equal(await partly.ended, 1, partly.text);
    assert.match(partly.text, /would stop tasks .*: on-managers on e[23], on-managers on e[23];/);

    const back = takeover('--back');
    await back.succeeds();
    await site?.assertHandedBack(back.text);
    for (const { socketPath } of others) {
      const left = await tryRun(...skeinCommand(), 'leave', '--socket', socketPath);
      assert.equal(left.code, 0, left.stderr);
    }
    await client.stop();
    t.diagnostic(
      `and back: ${client.writes} writes, ${Math.round(client.longestGapMs)} ms at most`,
    );
    await assertNothingLost(engines, kept, client);
    const roles = await first.docker('node', 'ls', '--format={{.Hostname}} {{.ManagerStatus}}');
    const labels = await first.docker(
      'node',
      'inspect',
      '--format={{.Spec.Labels}}',
      'e1',
      'e2',
      'e3',
    );
    assert.doesNotMatch(labels, /com\.skein/);
    for (const name of ['e1', 'e2', 'e3'])
      assert.match(roles, new RegExp(`${name} (Leader|Reach)`));
  },
);
