/** What a node does and logs when it starts again, and when its managers or its clock fail it. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { longTest } from '../../../../test/support/long.ts';
import { CALL, Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { freePort } from '../../../../test/support/cluster.ts';
import { until } from '../../../../test/support/until.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { BackupFile } from '../../cluster/backup/backup-file.ts';
import { restore } from '../restore/restore.ts';
import { writeFrom } from '../../cluster/backup/testing/write-from.ts';
import { realEnv } from '../../env.ts';
import { silentLog } from '../../log.ts';
import { Channel } from '../../cluster/rpc/client.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;

async function setUp(t: TestContext) {
  const directory = await mkdtemp(join(tmpdir(), 'skein-restart-'));
  const cluster = new Nodes(directory);
  t.after(async () => {
    for (const name of cluster.nodes.keys()) await cluster.stop(name);
    await rm(directory, { recursive: true });
  });
  const manager = await cluster.start('manager', undefined, await freePort());
  await manager.ready;
  const lines: string[] = [];
  const add = (fields: object, text: string): void =>
    void lines.push(`${text} ${JSON.stringify(fields)}`);
  const logged = (pattern: RegExp): Promise<string> =>
    until(`the log has ${pattern}`, TIMEOUT_MS, () => lines.find((line) => pattern.test(line)));
  return { cluster, manager, logged, log: { ...silentLog, info: add, warn: add } };
}

test('[NODE31] [NODE17] a worker logs the loss and return of its manager, and its removal; leaving deletes its routes', async (t) => {
  const { cluster, manager, log, logged } = await setUp(t);
  const address = manager.manager?.address ?? assert.fail();
  const mesh = { publish: [], listen: { host: '127.0.0.1', port: 0 } };
  const joins = await cluster.joinWith('worker', manager);
  const worker = await cluster.start('worker', joins, 0, { log, mesh });
  const file = join(cluster.stateDir('worker'), 'worker', 'mesh.bin');
  await until('the routes are saved', TIMEOUT_MS, () => existsSync(file));
  await cluster.stop('manager');
  const warning = await logged(/^cannot reach a manager.*ECONNREFUSED/);
  assert.ok(warning.includes(`"address":"${address}"`), warning);
  await cluster.start('manager', undefined, Number(address.split(':')[1]));
  await logged(/^connected to a manager again/);
  await cluster.ask((control) => control.RemoveNode({ nodeId: worker.nodeId, force: true }, CALL));
  await logged(/was removed.*must join again/);
  await worker.forget();
  assert.ok(!existsSync(file));
});

test('[NODE43] a manager that was removed while it was away serves nothing, and its host can join again', async (t) => {
  const { cluster, manager } = await setUp(t);
  const mesh = { publish: [], listen: { host: '127.0.0.1', port: 0 } };
  const joins = await cluster.joinWith('manager', manager);
  await cluster.start('second', joins);
  const { nodeId } = await cluster.start('gone', joins, 0, { mesh });
  await cluster.becomes('gone', NodeRole.MANAGER);
  await cluster.stop('gone');
  await cluster.want('gone', NodeRole.WORKER);
  await until('it is removed', TIMEOUT_MS, () =>
    cluster.ask((control) => control.RemoveNode({ nodeId, force: true }, CALL)),
  );
  const path = (name: string): string => join(cluster.stateDir('gone'), name);
  await writeFile(path('worker/edge.bin'), 'keys');
  const back = await cluster.start('gone', undefined, 0, { mesh });
  const files = ['raft', 'worker/edge.bin', 'worker/mesh.bin'].map(path);
  await until(
    'its keys are deleted',
    TIMEOUT_MS,
    () => back.mesh === undefined && !files.some((file) => existsSync(file)),
  );
  await cluster.stop('gone');
  const again = await cluster.start('gone', undefined, 0, { mesh });
  assert.deepEqual([again.mesh, again.manager], [undefined, undefined]);
  await until('it explains, and leaves', TIMEOUT_MS, async () => {
    using channel = new Channel({ to: 'socket', path: cluster.socket('gone') });
    await assert.rejects(channel.service('Control').ListNodes({}, CALL), /was removed/);
    return await channel.service('Operations').Leave({}, CALL);
  });
  await cluster.left.get('gone');
  await (
    await cluster.start('gone', await cluster.joinWith('worker', manager))
  ).ready;
});

test('[NODE44] a manager does not start on an address that its host has lost', async (t) => {
  const { cluster } = await setUp(t);
  await cluster.stop('manager');
  const listen = { host: '203.0.113.77', port: 0 };
  const manager = {
    listen,
    advertise: listen,
    controlSocket: cluster.socket('manager'),
    tickMs: 50,
  };
  await assert.rejects(
    cluster.start('manager', undefined, 0, { manager, optionsFile: '/etc/flags' }),
    /this host no longer has that address.*--listen-remote-api.*\/etc\/flags/,
  );
});

longTest(
  '[NODE32] a node whose clock is before the start of its CA waits for the clock, or until it is stopped',
  async (t) => {
    const { cluster, manager, log, logged } = await setUp(t);
    await cluster.stop('manager');
    let behindMs = 365 * 86_400_000;
    const env = { ...realEnv, nowMs: () => Date.now() - behindMs };
    const reason = new Error('stopped');
    const stopped = cluster.start('manager', undefined, 0, {
      env,
      givesUp: AbortSignal.abort(reason),
    });
    await assert.rejects(stopped, reason);
    const starting = cluster.start('manager', undefined, 0, { env, log });
    await logged(/^this host's clock reads .* waiting/);
    behindMs = 0;
    assert.equal((await starting).nodeId, manager.nodeId);
    await cluster.becomes('manager', NodeRole.MANAGER);
  },
);

longTest(
  '[NODE33] flags set the availability of a restored manager at its first start, and only then',
  async (t) => {
    const { cluster, log, logged } = await setUp(t);
    const backup = cluster.stateDir('backup');
    using channel = new Channel({ to: 'socket', path: cluster.socket('manager') });
    await writeFrom(channel.service('Operations').Backup({}), backup);
    await cluster.stop('manager');
    const cases = [
      ['unflagged', PAUSE, {}, PAUSE],
      ['none', ACTIVE, { executor: undefined }, DRAIN],
      ['flagged', ACTIVE, { requestedAvailability: DRAIN }, DRAIN],
    ] as const;
    for (const [name, availability, options, expected] of cases) {
      using file = new BackupFile(backup);
      await restore({ file, stateDir: cluster.stateDir(name), availability, env: realEnv });
      await (
        await cluster.start(name, undefined, 0, options)
      ).ready;
      assert.equal((await cluster.object(name)).spec.availability, expected, name);
      await cluster.stop(name);
    }
    await cluster.start('flagged', undefined, 0, { requestedAvailability: ACTIVE, log });
    await logged(/^--availability active .* is "drain"/);
    assert.equal((await cluster.object('flagged')).spec.availability, DRAIN);
  },
);
