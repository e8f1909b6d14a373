import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { expire, rootOf } from '../../../../test/support/expired.ts';
import { Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { filesContaining } from '../../../../test/support/files-containing.ts';
import { until } from '../../../../test/support/until.ts';
import { KeyFiles } from '../../cluster/ca/key-files.ts';
import { testCluster } from '../../cluster/ca/testing/identities.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { loadTaskKey, taskKeyHeaders } from './task-key.ts';

test('[NODE22] the task key is opened by the node’s key alone, also by its next one', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-task-key-'));
  try {
    const cluster = await testCluster();
    const [first, next] = [
      await cluster.member('n1', Role.WORKER),
      await cluster.member('n1', Role.WORKER),
    ];
    const keys = new KeyFiles(directory);
    await keys.save(first.certificatePem, first.keyPem, { other: 'stays' });
    const taskKey = await loadTaskKey(keys);
    assert.equal(taskKey.length, 32);
    assert.deepEqual(await loadTaskKey(new KeyFiles(directory)), taskKey);
    assert.deepEqual(filesContaining(directory, taskKey), []);

    const renewed = taskKeyHeaders(taskKey, next.keyPem);
    await keys.save(next.certificatePem, next.keyPem, (kept) => ({ ...kept, ...renewed }));
    assert.deepEqual(await loadTaskKey(keys), taskKey);
    assert.equal((await keys.load())?.headers['other'], 'stays');

    await keys.save(first.certificatePem, first.keyPem, renewed);
    assert.notDeepEqual(await loadTaskKey(keys), taskKey);
  } finally {
    await rm(directory, { recursive: true });
  }
});

test('[NODE22] tasks are known after the node has got another key', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-task-key-'));
  const nodes = new Nodes(directory);
  const keys = new KeyFiles(join(nodes.stateDir('one'), 'certificates'));
  const keyPem = async (): Promise<string | undefined> => (await keys.load())?.keyPem;
  const restart = async (): Promise<void> => {
    await nodes.stop('one');
    await (
      await nodes.start('one')
    ).ready;
  };
  // One that can't be read is taken away and begun anew.
  const file = (): number =>
    statSync(join(nodes.stateDir('one'), 'worker', 'sealed-tasks.mdb')).ino;
  try {
    const node = await nodes.start('one');
    await node.ready;
    const [first, before] = [file(), await keyPem()];
    const root = rootOf(node);
    await nodes.stop('one');
    await expire(nodes.stateDir('one'), root);
    await nodes.start('one');
    await until('the node has another key', TIMEOUT_MS, async () => (await keyPem()) !== before);
    await restart();
    assert.equal(file(), first);
  } finally {
    for (const name of nodes.nodes.keys()) await nodes.stop(name);
    await rm(directory, { recursive: true });
  }
});
