/** Three managers in one process that lead in turn, over and over. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { longTest } from '../../../../test/support/long.ts';
import { Config } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { until } from '../../../../test/support/until.ts';
import { realEnv } from '../../env.ts';
import { silentLog } from '../../log.ts';
import { Node, type NodeOptions } from '../node/node.ts';
import type { LeaderThreads } from './components.ts';
import type { Manager } from './manager.ts';

const TIMEOUT_MS = 30_000;
const TURNS = 7;

let directory: string;
const nodes: Node[] = [];

async function start(name: string, joins?: NodeOptions['join']): Promise<Node> {
  const loopback = { host: '127.0.0.1', port: 0 };
  const node = await Node.start({
    stateDir: join(directory, name),
    hostname: name,
    join: joins,
    availability: NodeSpecAvailability.DRAIN,
    executor: undefined,
    taskThreads: 1,
    manager: {
      listen: loopback,
      advertise: loopback,
      controlSocket: join(directory, `${name}.sock`),
      tickMs: 50,
    },
    env: realEnv,
    log: silentLog,
    onFatal: (error) => assert.fail(String(error)),
  });
  nodes.push(node);
  return node;
}

before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'skein-leadership-'));
  const firstManager = (await start('one')).manager ?? assert.fail();
  const [cluster] = firstManager.store.view((view) => [...view.clusters.all()]);
  const token = cluster?.rootCa.joinTokens?.manager ?? assert.fail();
  for (const name of ['two', 'three']) await start(name, { address: firstManager.address, token });
});
after(async () => {
  for (const node of nodes) await node.stop();
  await rm(directory, { recursive: true });
});

const managers = (): Manager[] => nodes.map(({ manager }) => manager ?? assert.fail());

/** Whether the threads of a leader, of now or before, run. */
const run = ({ allocation, placement }: LeaderThreads): boolean =>
  placement.stats().running || allocation.stats().some(({ running }) => running);

/** Resolves with who leads and takes writes, once nobody else runs what only a leader runs. */
function leader(): Promise<Manager> {
  return until('one manager leads', TIMEOUT_MS, async () => {
    const leading = managers().filter(({ threads: own }) => own !== undefined && run(own));
    const [manager] = leading;
    if (manager === undefined || leading.length > 1) return undefined;
    const id = realEnv.newId();
    const config = Config.create({ id, spec: { annotations: { name: id } } });
    await manager.store.update((tx) => tx.configs.create(config));
    return manager;
  });
}

/** Of this process, beside the main one. */
function threads(): number {
  const report: unknown = process.report.getReport();
  const workers: unknown = Reflect.get(Object(report), 'workers');
  return Array.isArray(workers) ? workers.length : assert.fail('no workers in the report');
}

longTest(
  '[MGR5] leadership that goes round leaves nothing of an earlier term running',
  async () => {
    const led = new Set<Manager>();
    let leading = await leader();
    for (let turn = 0; turn < TURNS; turn += 1) {
      const old = leading.threads ?? assert.fail();
      await leading.handOver(AbortSignal.timeout(TIMEOUT_MS));
      led.add(leading);
      leading = await leader();
      await until('the threads of the term before are gone', TIMEOUT_MS, () => !run(old));
      const one = 'the cluster has one thread, which placement and the allocator share';
      await until(one, TIMEOUT_MS, () => threads() === 1);
    }
    assert.ok(led.size > 1);
  },
);

test('[MGR3] a manager that stops leaves leadership to another before it stops listening', async () => {
  const old = await leader();
  const index = managers().indexOf(old);
  const [node] = nodes.splice(index, 1);
  await Promise.all([node?.stop(), leader()]);
  assert.notEqual(await leader(), old);
});
