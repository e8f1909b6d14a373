/** A manager whose state directory is on a small file system that fills up. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { CALL, Nodes, STEADY_LEADER, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { Undo } from '../../../../test/support/undo.ts';
import { until } from '../../../../test/support/until.ts';
import { NodeRole, NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { Channel } from '../../cluster/rpc/client.ts';

const skip = process.getuid?.() !== 0 && 'mounting a file system needs root';
const FULL = /manager has stopped: cannot write \S+: the disk is full/;

for (const others of RUNS_LONG ? [[], ['b', 'c']] : [[]]) {
  test(
    `[NODE40] [NODE41] with ${others.length} other managers, a full disk stops only the manager, until there is space`,
    { skip },
    async () => {
      using undo = new Undo();
      const directory = mkdtempSync(join(tmpdir(), 'skein-full-'));
      undo.add('remove the directory', () => rmSync(directory, { recursive: true }));
      const cluster = new Nodes(directory, STEADY_LEADER);
      const disk = cluster.stateDir('a');
      mkdirSync(disk);
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=64m', 'tmpfs', disk]);
      undo.add('unmount', () => void execFileSync('umount', ['--lazy', disk]));
      await using stops = new AsyncDisposableStack();
      for (const name of ['a', ...others]) stops.defer(() => cluster.stop(name));
      const node = await cluster.start('a');
      for (const name of others) {
        await cluster.start(name, await cluster.joinWith('manager', node));
        await cluster.becomes(name, NodeRole.MANAGER);
      }
      const [reserve, filler] = [join(disk, 'raft', 'reserve'), join(disk, 'filler')];
      const acknowledged: string[] = [];
      let count = 0;
      const fillUntilStopped = async (): Promise<void> => {
        const { manager } = node;
        assert.throws(() => appendFileSync(filler, Buffer.alloc(64 << 20)), { code: 'ENOSPC' });
        await until('the manager stops', TIMEOUT_MS, async () => {
          if (node.manager !== manager) return true;
          const spec = { annotations: { name: `c${count++}` }, data: Buffer.alloc(300_000) };
          await cluster.ask((control) => control.CreateConfig({ spec }, CALL));
          acknowledged.push(spec.annotations.name);
          return false;
        });
      };
      const socket = (name: string): Channel =>
        new Channel({ to: 'socket', path: cluster.socket(name) });
      const problems = async (name: string): Promise<string> => {
        using channel = socket(name);
        const list = channel.service('Problems').ListProblems({}, CALL);
        return await list.then(
          (found) => found.problems.map(({ reason }) => reason).join(),
          String,
        );
      };

      await until('space is reserved', TIMEOUT_MS, () => statSync(reserve).size === 16 << 20);
      await fillUntilStopped();
      await until('it runs on its reserve', TIMEOUT_MS, () => node.manager && !existsSync(reserve));
      await cluster.becomes('a', NodeRole.MANAGER);

      await fillUntilStopped();
      for (const name of ['a', ...others]) {
        await until(`${name} names the cause`, TIMEOUT_MS, async () =>
          FULL.test(await problems(name)),
        );
      }
      await until('it refuses to leave', TIMEOUT_MS, async () => {
        using channel = socket('a');
        await assert.rejects(channel.service('Operations').Leave({}, CALL), /though stopped/);
        return true;
      });
      await cluster.stop('a');
      const restarted = await cluster.start('a');
      if (others.length > 0) {
        await restarted.ready;
        await until(
          'it is ready',
          TIMEOUT_MS,
          async () => (await cluster.object('a')).status.state === NodeStatusState.READY,
        );
      }

      rmSync(filler);
      await until('the manager has every acknowledged write', TIMEOUT_MS, async () => {
        using channel = socket('a');
        // The response has the megabytes that filled the disk.
        const { configs } = await channel
          .service('Control')
          .ListConfigs({}, { timeoutMs: TIMEOUT_MS });
        const names = new Set(configs.map(({ spec }) => spec.annotations.name));
        return names.isSupersetOf(new Set(acknowledged));
      });
      await until('the problem is gone', TIMEOUT_MS, async () => !FULL.test(await problems('a')));
    },
  );
}
