/** Nodes that start from a copy of a state directory. */
import assert from 'node:assert/strict';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { freePort } from '../../../../test/support/cluster.ts';
import { Nodes, STEADY_LEADER, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { longTest } from '../../../../test/support/long.ts';
import { until } from '../../../../test/support/until.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { RaftGroup } from '../../cluster/raft/group.ts';
import { Channel } from '../../cluster/rpc/client.ts';

async function clusterFor(t: TestContext) {
  const directory = await mkdtemp(join(tmpdir(), 'skein-copies-'));
  const cluster = new Nodes(directory, STEADY_LEADER);
  t.after(async () => {
    for (const name of [...cluster.nodes.keys()].toReversed()) await cluster.stop(name);
    await rm(directory, { recursive: true });
  });
  const first = await cluster.start('first', undefined, await freePort());
  await first.ready;
  const restartWithCopy = async (name: string): Promise<void> => {
    const port = Number(cluster.nodes.get(name)?.manager?.address.split(':')[1] ?? 0);
    await cluster.stop(name);
    await cp(cluster.stateDir(name), cluster.stateDir('copy'), { recursive: true });
    await (
      await cluster.start(name, undefined, port)
    ).ready;
  };
  return { cluster, first, restartWithCopy };
}

describe('copies of a disk', { concurrency: true }, () => {
  test('[DSK3] [DSK4] an older copy serves nothing and is a problem until it is accepted', async (t) => {
    const { cluster, first, restartWithCopy } = await clusterFor(t);
    await (
      await cluster.start('worker', await cluster.joinWith('worker', first))
    ).ready;
    await restartWithCopy('worker');
    await cluster.stop('worker');
    const mesh = { publish: [], listen: { host: '127.0.0.1', port: 0 } };
    const copy = await cluster.start('copy', undefined, 0, { mesh });
    const { nodeId } = copy;
    using channel = new Channel({ to: 'socket', path: cluster.socket('first') });
    const problem = await until('the copy is listed', TIMEOUT_MS, async () => {
      const { problems } = await channel.service('Problems').ListProblems({});
      return problems.find(({ code }) => code === 'disk-copy');
    });
    assert.equal(problem.command, `skein node accept-disk ${nodeId} 127.0.0.1`);
    await until('the copy has no mesh', TIMEOUT_MS, () => copy.mesh === undefined);
    await channel.service('Disks').AcceptDisk({ nodeId, address: '127.0.0.1' });
    await cluster.becomes('copy', NodeRole.WORKER);
    assert.notEqual(copy.mesh, undefined);
  });

  longTest('[DSK1] a node whose mark is damaged and cannot be written registers', async (t) => {
    const { cluster, first } = await clusterFor(t);
    await (
      await cluster.start('worker', await cluster.joinWith('worker', first))
    ).ready;
    await cluster.stop('worker');
    const file = join(cluster.stateDir('worker'), 'worker/disk.json');
    await writeFile(file, (await readFile(file, 'utf8')).replace('"writer":"', '$&x'));
    await mkdir(`${file}.new`);
    await cluster.start('worker', undefined, 0, { hostname: 'full' });
    await cluster.becomes('full', NodeRole.WORKER);
  });

  test('[DSK6] a copy of one of two managers does not take its place, and stops its manager', async (t) => {
    const { cluster, first, restartWithCopy } = await clusterFor(t);
    const joins = await cluster.joinWith('manager', first);
    await (
      await cluster.start('second', joins, await freePort())
    ).ready;
    const before = await cluster.becomes('second', NodeRole.MANAGER);
    await restartWithCopy('second');
    const copy = await cluster.start('copy');
    assert.match(await until('the copy stops', TIMEOUT_MS, () => copy.problem), /copy of the disk/);
    const after = await cluster.becomes('second', NodeRole.MANAGER);
    assert.equal(after.managerStatus?.addr, before.managerStatus?.addr);
  });

  longTest(
    '[DSK6] a manager gets its place back from a copy that took it while the manager was off',
    async (t) => {
      const { cluster, first, restartWithCopy } = await clusterFor(t);
      const port = await freePort();
      await (
        await cluster.start('second', await cluster.joinWith('manager', first), port)
      ).ready;
      await restartWithCopy('second');
      await cluster.stop('second');
      const isAt = (address: string | undefined) =>
        until(`the member is at ${address}`, TIMEOUT_MS, async () => {
          using channel = new Channel({ to: 'socket', path: cluster.socket('first') });
          const { manager } = await channel.service('Operations').Status({});
          return manager?.members.some(({ addr }) => addr === address);
        });
      // At first the original's port accepts connections, as that of an overloaded manager does.
      let timeouts = 0;
      const stalled = createServer((socket) =>
        socket
          .on('error', () => {})
          .on('close', () => (timeouts += 1))
          .resume(),
      );
      t.after(() => stalled.close());
      await once(stalled.listen(port, '127.0.0.1'), 'listening');
      const known = t.mock.method(RaftGroup.prototype, 'known');
      const { address } = (await cluster.start('copy')).manager ?? assert.fail();
      const hasMoved = () =>
        known.mock.calls.some(({ result }) => result?.some(({ addr }) => addr === address));
      await until('several questions time out', TIMEOUT_MS, () => timeouts > 8 || hasMoved());
      assert.ok(!hasMoved(), 'the copy has replaced a stalled original');
      stalled.close();
      await isAt(address);
      await isAt((await cluster.start('second', undefined, port)).manager?.address);
    },
  );

  longTest('[DSK7] a copy of the only manager starts only when the original is off', async (t) => {
    const { cluster, restartWithCopy } = await clusterFor(t);
    await restartWithCopy('first');
    await assert.rejects(cluster.start('copy'), /is a copy of the manager that runs at/);
    await cluster.stop('first');
    await cluster.start('copy');
    await cluster.becomes('copy', NodeRole.MANAGER);
  });
});
