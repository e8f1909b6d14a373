/**
 * Every file of a manager's state directory, cut at any place or with a byte that was changed: a start
 * either has everything that was acknowledged, or ends with an error that names the file. The seed is in
 * the output; `SKEIN_SEED` gives it back the places, if not the files' contents.
 */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { test } from 'node:test';
import { TEST_SEED } from '../support/seed.ts';
import { Channel } from '../../src/main/cluster/rpc/client.ts';
import { Random } from '../../src/shared/kit/random.ts';
import { Cluster, freePort, TIMEOUT_MS } from '../support/cluster.ts';
import { Daemon } from '../support/daemon.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const SERVICES = 12;
const FLIPS = 2;
/** At once: most of a start is waiting. */
const STARTS = 3;

type Damage = { readonly file: string; readonly what: string; readonly bytes: Buffer };

function* damagesOf(directory: string, file: string, random: Random): Generator<Damage, void> {
  const bytes = readFileSync(join(directory, file));
  for (const length of [0, random.below(bytes.length)]) {
    yield { file, what: `cut to ${length} bytes`, bytes: bytes.subarray(0, length) };
  }
  if (file.endsWith('swarm-root-ca.crt')) {
    const der = Buffer.from(new X509Certificate(bytes).raw);
    der[der.lastIndexOf('swarm-ca')]! ^= 1;
    yield {
      file,
      what: 'its subject changed',
      bytes: Buffer.from(new X509Certificate(der).toString()),
    };
  }
  // A file may end in zeros that are never read, and the reserve is all zeros.
  const end = bytes.findLastIndex((byte) => byte !== 0) + 1 || bytes.length;
  for (let i = 0; i < FLIPS; i += 1) {
    const flipped = Buffer.from(bytes);
    const at = random.below(end);
    flipped[at]! ^= 1 << random.below(8);
    yield { file, what: `byte ${at} changed`, bytes: flipped };
  }
}

const filesOf = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(directory, join(entry.parentPath, entry.name)))
    .filter((file) => !file.endsWith('-lock') && statSync(join(directory, file)).size > 0);

class Copies {
  readonly #cluster: Cluster;
  readonly #undo: Undo;
  #count = 0;

  constructor(cluster: Cluster, undo: Undo) {
    this.#cluster = cluster;
    this.#undo = undo;
  }

  /** Starts a manager on a copy with this damage; gives its services, or what it said at its end. */
  async start(damage: Damage): Promise<readonly string[] | string> {
    const name = `copy${(this.#count += 1)}`;
    const { directory } = this.#cluster;
    const stateDir = join(directory, name);
    const original = join(directory, 'manager');
    cpSync(original, stateDir, { recursive: true, filter: (path) => !/\/lock-\w+$/.test(path) });
    writeFileSync(join(stateDir, damage.file), damage.bytes);
    const socket = join(directory, `${name}.sock`);
    const address = `127.0.0.1:${await freePort()}`;
    const listen = ['--listen-remote-api', address, '--listen-control-api', socket];
    const daemon = new Daemon({
      name,
      args: ['manager', '--state-dir', stateDir, ...listen, '--executor', 'simulated'],
      logFile: join(directory, `${name}.log`),
      undo: this.#undo,
    });
    daemon.start();
    using channel = new Channel({ to: 'socket', path: socket });
    const control = channel.service('Control');
    const names = await until(`${name} answers or ends`, TIMEOUT_MS, async () => {
      if (!daemon.isRunning) return 'ended';
      const { services } = await control.ListServices({}, { timeoutMs: 2000 });
      return services.map(({ spec }) => spec.annotations.name).toSorted();
    });
    const ended = names === 'ended' ? await daemon.stop() : undefined;
    if (ended === undefined) await daemon.kill();
    else assert.deepEqual(ended, { code: 1, signal: null }, `${damage.file}, ${damage.what}`);
    rmSync(stateDir, { recursive: true });
    return names === 'ended' ? daemon.tail() : names;
  }
}

test('[NODE19] a damaged file of a state directory is named, or nothing is missing', async (t) => {
  const seed = TEST_SEED;
  t.diagnostic(`SKEIN_SEED=${seed}`);
  using undo = new Undo();
  const cluster = await Cluster.start({ undo, executor: 'simulated' });
  const names = Array.from({ length: SERVICES }, (_, i) => `web${String(i).padStart(2, '0')}`);
  for (const name of names) {
    const id = await cluster.createService(name, 1, { task: cluster.program('none') });
    if (name === 'web00') await cluster.settles(id, 1);
  }
  await cluster.manager.kill();
  const original = join(cluster.directory, 'manager');
  const random = new Random(seed);
  const damages = filesOf(original).flatMap((file) => [...damagesOf(original, file, random)]);
  const copies = new Copies(cluster, undo);
  const failures: string[] = [];
  const queue = damages.values();
  const work = async (): Promise<void> => {
    for (const damage of queue) {
      const came = await copies.start(damage);
      const isRight =
        typeof came === 'string'
          ? came.includes(join('/', damage.file))
          : came.join() === names.join();
      if (!isRight) failures.push(`${damage.file}, ${damage.what}: ${String(came)}`);
    }
  };
  await Promise.all(Array.from({ length: STARTS }, work));
  t.diagnostic(`${damages.length} damages`);
  assert.deepEqual(failures, []);
});
