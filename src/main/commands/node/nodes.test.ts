import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { fails, json, lines, run, socket, useCluster } from '../testing/typed.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';

describe('commands for nodes', () => {
  useCluster();

  test('nodes are listed, filtered, labelled and drained, and a manager is not removed', async () => {
    assert.deepEqual(await lines('node:ls', '-q'), ['node1', 'node2']);
    assert.deepEqual(await lines('node:ls', '-q', '--filter', 'label=zone=a'), ['node2']);
    assert.deepEqual(await lines('node:ls', '-q', '--filter', 'role=manager'), ['node1']);
    assert.match((await run('node:ls', [])).stdout, /node2 +w1 +down +active +heartbeat failure/);
    await run('node:update', [
      '--availability',
      'drain',
      '--label-add',
      'disk=ssd',
      '--label-rm',
      'zone',
      'w1',
    ]);
    assert.partialDeepStrictEqual((await json('node:ls', '--filter', 'name=w1'))[0], {
      availability: 'drain',
      labels: { disk: 'ssd' },
      cpus: 2,
      memoryBytes: 1024,
      leader: false,
    });
    const again = await run('node:update', ['--availability', 'drain', 'w1']);
    assert.deepEqual([again.stdout, again.stderr], ['node2\n', 'No change for node w1\n']);
    await fails('node:update', ['w1'], /^nothing to update/);
    await fails('node:update', ['--label-rm', 'typo', 'w1'], /node w1 has no label "typo"$/);
    await fails('node:rm', ['m1', 'nope'], /cluster manager[^]*\nError: node nope not found/);
    await fails('node:rm', ['m1'], /node m1 is a cluster manager.*; run "skein node demote m1"$/);
  });

  test('node promote and node demote say why a role cannot change, or has not changed yet', async () => {
    await fails('node:promote', ['m1', 'nope'], /^node nope not found$/);
    const same = await run('node:promote', ['m1']);
    assert.deepEqual([same.stdout, same.stderr], ['m1\n', 'Node m1 is already a manager\n']);
    await fails('node:promote', ['w1'], /^node w1 is a Docker Engine, which cannot be a manager/);
    await fails('node:demote', ['m1'], /^attempting to demote the last manager of the swarm$/);
    assert.equal((await run('node:demote', ['w1'])).stderr, 'Node w1 is already a worker\n');
    await fails('node:demote', [], /^specify at least one node$/);
    const description = { hostname: 'w2', engine: { plugins: [{ type: 'Runtime', name: 'x' }] } };
    await socket.store.update((tx) => tx.nodes.create(Node.create({ id: 'node3', description })));
    assert.partialDeepStrictEqual(await json('node:ls', '-f', 'name=w2'), [{ version: 'older' }]);
    assert.equal((await run('node:promote', ['--detach', 'w2'])).stdout, 'w2\n');
    await assert.rejects(run('node:promote', ['--timeout', '1ms', 'w2']), (error) => {
      assert.ok(error instanceof CommandError);
      assert.equal(error.exitCode, ExitCode.TIMEOUT);
      assert.match(
        error.message,
        /^node w2 is not a manager yet: the node is not ready; it will become/,
      );
      return true;
    });
    await socket.store.update((tx) => tx.nodes.remove('node3'));
  });

  test('[RET1] [RET2] nodes: a lost host is retired without a login, and an engine is refused', async () => {
    await socket.store.update((tx) => {
      for (const [hostname, type] of [
        ['lost', 'Runtime'],
        ['engine', 'Network'],
      ] as const) {
        const description = { hostname, engine: { plugins: [{ type, name: 'x' }] } };
        tx.nodes.create(
          Node.create({
            id: `id${hostname}`,
            description,
            status: { state: NodeStatusState.DOWN },
          }),
        );
      }
    });
    await fails('node:retire', ['engine', '--yes'], /it is a Docker Engine.*docker swarm leave/);
    await fails('node:retire', ['lost', '--yes'], /host was not found.*--no-uninstall$/);
    const { stderr } = await run('node:retire', ['lost', '--yes', '--no-uninstall']);
    assert.match(stderr, /DNS records that you manage/);
    await fails('node:inspect', ['lost'], /not found/);
  });
});
