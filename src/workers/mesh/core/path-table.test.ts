import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Path, PathTable, type Probe, PROBING } from './path-table.ts';
import { meshPaths } from './peer-paths.ts';

const tunnel = (host: string): Path => ({
  peerId: `engine-${host}`,
  host,
  port: 7947,
  isTunnel: true,
  isPassive: false,
});
const mesh = (host: string): Path => ({ ...tunnel(host), peerId: host, isTunnel: false });

function tableOf(...paths: readonly Path[]) {
  const table = new PathTable<Path>();
  table.set(paths);
  /** Returns the probes of these ticks. */
  const run = (ticks: number, answers: (probe: Probe<Path>) => boolean): Probe<Path>[] =>
    Array.from({ length: ticks }).flatMap(() => {
      const probes = table.tick();
      for (const probe of probes.filter(answers)) table.answered(probe);
      return probes;
    });
  const silent = (): string[] =>
    table.silent().map(({ peerId, isHostSilent }) => peerId + (isHostSilent ? ' and host' : ''));
  return { table, run, silent };
}

test('[PEER2] a path is silent after two missed probes, and works with the next answer', () => {
  const { table, run, silent } = tableOf(tunnel('a'), mesh('a'), tunnel('b'));
  run(9, () => true);
  run(2, ({ path }) => path.host === 'b');
  assert.deepEqual(silent(), []);
  run(2, ({ path }) => path.host === 'b');
  assert.deepEqual(silent(), ['engine-a and host', 'a and host']);
  table.set([tunnel('a'), mesh('a')]);
  assert.equal(silent().length, 2, 'a new table from the leader revives nothing');
  run(1, () => true);
  assert.deepEqual(silent(), []);
});

test('[PEER2] a lost probe, a probe that could not be sent and a slow link are not silence', () => {
  const { table, run, silent } = tableOf(tunnel('a'));
  for (let tick = 0; tick < 20; tick += 1) {
    run(1, ({ misses }) => misses === 1);
    assert.deepEqual(silent(), []);
  }
  run(2, () => true);
  run(20, (probe) => (table.unsent(probe), false));
  assert.deepEqual(silent(), []);
  const onTheWay: (readonly Probe<Path>[])[] = [[], [], []];
  for (let tick = 0; tick < 50; tick += 1) {
    onTheWay.push(table.tick());
    if (tick > 4) assert.deepEqual(silent(), []);
    for (const probe of onTheWay.shift() ?? []) table.answered(probe);
  }
});

test('[PEER2] a host is not silent while its kernel answers, or if it never has', () => {
  const { table, run, silent } = tableOf(tunnel('a'), mesh('a'), mesh('b'), mesh('c'));
  run(1, ({ path }) => path.host !== 'c');
  for (let tick = 0; tick < 30; tick += 1) {
    const probes = table.tick();
    if (tick > 12) assert.deepEqual(silent(), ['a', 'b', 'c']);
    for (const probe of probes) if (probe.path.isTunnel) table.answered(probe);
    table.hostAnswered('b');
  }
});

test('[PEER3] the number of probes does not grow with the cluster, and each tunnel has its turn', () => {
  const hosts = Array.from({ length: 400 }, (_, at) => `h${at}`);
  const meshes = meshPaths(new Map(hosts.map((host) => [host, `${host}:7947`])));
  const { table, run, silent } = tableOf(...hosts.map(tunnel), ...meshes);
  const probes = run(400 / PROBING.perTick, () => true);
  assert.deepEqual(
    probes.map(({ path }) => path),
    hosts.map(tunnel),
  );
  table.suspect(({ peerId }) => peerId === 'h300');
  run(3, ({ path }) => path.isTunnel);
  assert.deepEqual(silent(), ['h300']);
  run(60, () => true);
  assert.deepEqual(silent(), []);
});

test('[PEER1] a mesh address that is not HOST:PORT is not probed', () => {
  const addresses = { a: '[2001:db8::1]:7947', b: '192.0.2.1:70000', c: 'a b:1', d: '' };
  const paths = meshPaths(new Map(Object.entries(addresses)));
  assert.deepEqual(
    paths.map(({ host, port }) => [host, port]),
    [['2001:db8::1', 7947]],
  );
});
