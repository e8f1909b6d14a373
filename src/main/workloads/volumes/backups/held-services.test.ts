import assert from 'node:assert/strict';
import { test } from 'node:test';
import { STACK_LABEL } from '../../../../shared/model/stack-names.ts';
import { Service } from '../../../../shared/wire/gen/objects.ts';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import { realEnv } from '../../../env.ts';
import {
  heldServiceIds,
  heldServicesOf,
  isRestoredVersion,
  releaseAll,
  releaseService,
  releaseStack,
} from './held-services.ts';
import { holdBackups } from './hold.ts';

test('[BAK141] a hold ends only for the services that a user starts, and never for a spec that a deploy replaces', async () => {
  const { store } = openMemoryStore(realEnv);
  await store.update((tx) => {
    for (const name of ['shop_web', 'shop_db', 'blog_web', 'blog_db', 'blog_gone']) {
      const annotations = { name, labels: { [STACK_LABEL]: name.slice(0, 4) } };
      tx.services.create(
        Service.create({ id: name, spec: { annotations }, specVersion: { index: 1 } }),
      );
    }
    holdBackups(tx, 'hold', heldServicesOf(tx));
    tx.services.remove('blog_gone');
  });
  const held = (): string => store.view(heldServiceIds).toSorted().join(' ');
  const start = (id: string) => store.update((tx) => releaseService(tx, tx.services.get(id)!));
  const deploy = () => store.update((tx) => releaseStack(tx, 'shop', ['shop_web']));
  assert.deepEqual([await start('blog_web'), await start('blog_web')], [true, false]);
  await deploy();
  assert.equal(held(), 'blog_db shop_web');

  await store.update((tx) =>
    tx.services.update({ ...tx.services.get('shop_web')!, specVersion: { index: 2 } }),
  );
  assert.equal(held(), 'blog_db');
  const isRestored = (version: number) =>
    store.view((view) => isRestoredVersion(view, 'shop_web', version));
  assert.deepEqual([1, 2].map(isRestored), [true, false]);
  await deploy();
  assert.equal(held(), 'blog_db');
  await store.update(releaseAll);
  assert.equal(held(), '');
});
