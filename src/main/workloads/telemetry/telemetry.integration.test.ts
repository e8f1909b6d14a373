/** The log store on whole nodes in this process, whose tasks are processes. */
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { Config } from '@oclif/core';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { killMarked } from '../../../../test/support/programs.ts';
import { until } from '../../../../test/support/until.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { connect, searchLogs } from '../../api.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { COMMANDS } from '../../commands/index.ts';
import type { Node, NodeOptions } from '../../runtime/node/node.ts';

const MARK = `SKEIN_TEST_RECORDS=${process.pid}`;
const FOREVER = 'while :; do sleep 1 & wait; done';

describe('the log store of a cluster', () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-records-'));
  const nodes = new Nodes(directory);
  let config: Config;
  let joins: NodeOptions['join'];

  const startWorker = (name: string, options: Partial<NodeOptions> = {}): Promise<Node> =>
    nodes.start(name, joins, 0, {
      executor: { kind: 'process', stateDir: join(nodes.stateDir(name), 'tasks') },
      ...options,
    });

  async function skein(name: keyof typeof COMMANDS, ...words: string[]): Promise<FakeTerminal> {
    const Command = await COMMANDS[name]();
    const command = new Command(['--socket', nodes.socket('m'), ...words], config);
    assert.ok(command instanceof ClientCommand);
    const terminal = (command.terminal = new FakeTerminal());
    await command.run();
    return terminal;
  }

  const create = (name: string, node: string, script: string, ...flags: string[]) => {
    const own = [`--name=${name}`, `--constraint=node.hostname==${node}`, `--env=${MARK}`];
    return skein('service:create', '-d', ...own, ...flags, 'none', 'sh', '-c', script);
  };
  const logs = async (...words: string[]): Promise<string> =>
    (await skein('logs', '--raw', ...words)).stdout;
  const shows = (text: string, ...words: string[]) =>
    until(`the logs have ${text}`, TIMEOUT_MS, async () => (await logs(...words)).includes(text));
  const removed = async (name: string, node: string): Promise<void> => {
    const { stdout } = await skein('service:ps', '-q', name);
    await skein('service:rm', name);
    const paths = stdout.split('\n').filter(Boolean);
    await until('the tasks are gone', TIMEOUT_MS, async () =>
      paths.every((id) => !existsSync(join(nodes.stateDir(node), 'tasks', 'tasks', id))),
    );
  };
  const storeOf = (name: string): string => join(nodes.stateDir(name), 'worker', 'logs');

  before(async () => {
    config = await Config.load(join(import.meta.dirname, '../../../..'));
    const manager = await nodes.start('m', undefined, 0, { executor: undefined });
    joins = await nodes.joinWith('worker', manager);
    await Promise.all([startWorker('w1'), startWorker('w2', { logStoreBytes: 0 })]);
  });

  after(async () => {
    for (const name of [...nodes.nodes.keys()].toReversed()) await nodes.stop(name);
    killMarked(MARK);
    rmSync(directory, { recursive: true });
  });

  // Awaited subtests keep their order when tests are shuffled: later ones read the lines of earlier ones.
  test('in order', async (t) => {
    await t.test(
      '[REC3] [REC7] the last lines of a crashed and of a stopped task outlive their services',
      async () => {
        const disks = await nodes.nodes.get('w1')?.telemetry?.disks.read();
        assert.partialDeepStrictEqual(disks, [{ kind: 'state' }]);
        assert.equal(nodes.nodes.get('w1')?.telemetry?.isStarted, false);
        const crash = 'echo starting; printf "fatal: no config" >&2; exit 3';
        const stack = '--label=com.docker.stack.namespace=shop';
        await create('shop_crash', 'w1', crash, '--restart-condition=none', stack);
        await shows('fatal', 'shop_crash');
        await create('shop_web', 'w1', `trap 'echo bye; exit' TERM; echo up; ${FOREVER}`, stack);
        await shows('up', 'shop_web');
        await assert.rejects(logs('--previous', 'shop_web'), /no selected task has ended yet/);
        await removed('shop_crash', 'w1');
        await removed('shop_web', 'w1');

        const { stdout, stderr } = await skein('stack:logs', 'shop');
        assert.equal(
          stdout.replaceAll(/\.\w{12}@/g, '.ID@'),
          [
            'crash.1.ID@w1 | starting',
            'crash.1.ID@w1 | fatal: no config',
            'web.1.ID@w1 | up',
            'web.1.ID@w1 | bye',
          ]
            .map((line) => `shop_${line}\n`)
            .join(''),
        );
        assert.equal(stderr, '');
        assert.equal(
          await logs(stdout.slice(0, stdout.indexOf('@')), '--tail=1'),
          'fatal: no config\n',
        );
        assert.equal(await logs('--previous', 'shop_web.1'), 'up\nbye\n');
        assert.equal(await logs('--until=1h'), '');
        assert.equal(await logs('--node=w2'), '');
        assert.partialDeepStrictEqual(JSON.parse(await logs('--grep=fatal', '--format=json')), {
          stack: 'shop',
          service: 'shop_crash',
          task: 'shop_crash.1',
          node: 'w1',
          stream: 'stderr',
          message: 'fatal: no config',
        });
        await assert.rejects(logs('shop_wbe'), /service or task shop_wbe not found/);
        await assert.rejects(logs('--stack=shpo'), /stack shpo not found/);
        await assert.rejects(logs(`--grep=${'x'.repeat(1025)}`), /--grep: the text is longer/);
      },
    );

    await t.test(
      '[REC4] [REC6] a follower gets each line once across a thread crash and a node restart',
      async () => {
        await skein('cluster:update', '--log-keep=2d');
        await assert.rejects(skein('cluster:update', '--log-keep=1s'), /out of range/);
        const count =
          'i=0; while :; do echo $i; i=$((i + 1)); [ $((i % 20)) = 0 ] && sleep 0.05; done';
        await create('count', 'w1', count);
        await shows('0', 'count');
        using cluster = connect(nodes.socket('m'));
        const followed = searchLogs(cluster, { references: ['count'], follow: true });
        const numbers: number[] = [];
        const readMore = async (): Promise<void> => {
          const stored = (await logs('count')).split('\n').length;
          while (numbers.length < stored + 100) {
            const { done, value } = await followed.next();
            assert.ok(done !== true);
            numbers.push(...value.map(({ data }) => Number(Buffer.from(data))));
          }
        };
        await readMore();
        await nodes.nodes.get('w1')?.telemetry?.kill();
        await readMore();
        await nodes.stop('w1');
        await startWorker('w1');
        await readMore();
        await followed.return();
        assert.deepEqual(numbers, [...numbers.keys()]);
        await removed('count', 'w1');
        const stored = (await logs('count')).trim().split('\n').map(Number);
        assert.deepEqual(stored, [...stored.keys()]);
        const keep = readFileSync(join(nodes.stateDir('w1'), 'worker', 'log-keep'), 'utf8');
        assert.equal(Number(keep), 2 * 86_400_000);
      },
    );

    await t.test('[REC5] tasks outside the stores are merged in, with a note', async () => {
      const names = ['stored', 'plain', 'private'];
      const go = join(directory, 'go');
      const script = (name: string): string =>
        `echo ${name}; until [ -e ${go} ]; do sleep 0.1; done; echo ${name} again; ${FOREVER}`;
      await create('plain', 'w2', script('plain'));
      await shows('plain', 'plain');
      await create('stored', 'w1', script('stored'));
      await shows('stored', 'stored');
      await create('private', 'w1', script('private'), '--label=com.skein.logs.store=false');
      await shows('private', 'private');
      const { stdout, stderr } = await skein('logs', '--raw', ...names);
      assert.equal(stdout, 'plain\nstored\nprivate\n');
      assert.match(stderr, /^warning: node w2 has no log store/m);
      assert.match(stderr, /^warning: service private has the log store turned off/m);
      assert.equal(existsSync(storeOf('w2')), false);

      using cluster = connect(nodes.socket('m'));
      const lines: string[] = [];
      for await (const batch of searchLogs(cluster, { references: names, follow: true, tail: 1 })) {
        lines.push(...batch.map(({ data }) => Buffer.from(data).toString()));
        writeFileSync(go, '');
        if (lines.length >= 4) break;
      }
      assert.deepEqual(lines.toSorted(), [
        'plain again',
        'private',
        'private again',
        'stored again',
      ]);
      await removed('private', 'w1');
      await assert.rejects(logs('private'), /not found/);
    });

    await t.test(
      '[USG6] top shows the tasks and hosts of nodes with and without a log store',
      async () => {
        const top = async (...words: string[]) => (await skein('top', ...words)).stdout;
        for (const row of [/^plain\.1 +w2 +\d\.\d\d +- +- +[\d.]+[KM]iB/m, /^stored\.1 +w1 +\d/m]) {
          await until('the task is measured', TIMEOUT_MS, async () =>
            row.test(await top('--tasks')),
          );
        }
        const { stdout, stderr } = await skein('top', '--nodes');
        assert.match(stdout, /^w2 +1 +\d+\.\d\d .*iB \(\d+%\)$/m);
        assert.match(stdout, /^m +0 +\? .*iB \(\d+%\)$/m);
        assert.equal(stderr, '');
        await assert.rejects(top('--since=25h'), /--since: "25h" is out of range/);
        await assert.rejects(top('plian'), /service plian not found/);
        await assert.rejects(top('--stack=shpo'), /stack shpo not found/);
      },
    );

    await t.test('[REC5] [REC7] a node that has left has no store, and is named', async () => {
      assert.ok(existsSync(storeOf('w1')));
      using worker = connect(nodes.socket('w1'));
      await worker.operations.Leave({});
      await until('the node has left', TIMEOUT_MS, async () => nodes.left.has('w1'));
      await nodes.left.get('w1');
      assert.equal(existsSync(storeOf('w1')), false);
      assert.equal(existsSync(join(storeOf('w1'), '../usage')), false);
      await until('the node is down', TIMEOUT_MS, async () => {
        return (await nodes.object('w1')).status.state === NodeStatusState.DOWN;
      });
      const { stdout, stderr } = await skein('logs', '--raw');
      assert.equal(stdout, 'plain\nplain again\n');
      assert.match(stderr, /^warning: node w1 is down; its logs are not shown$/m);
    });
  });
});
