/** What is kept, found and labelled, over a store in memory. */
import assert from 'node:assert/strict';
import { basename } from 'node:path';
import { test } from 'node:test';
import {
  IMAGE_ENDPOINT_LABEL,
  storedImageReference,
} from '../../../shared/model/images/stored-images.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { ImageRecord } from '../../../shared/wire/gen/images.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { silentLog as log } from '../../log.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { reconcileOnce } from '../../cluster/store/testing/reconcile.ts';
import { blobFilesInUse } from './backup.ts';
import { ABSENCE_MS, ImagesController } from './controller.ts';
import { IMAGES, imagesOfNode, imageUsers, pinStoredImage } from './stored.ts';
import { expired, matching, prunable } from './retention.ts';

const HOUR_MS = 3_600_000;
const digestOf = (digit: number): string => `sha256:${String(digit).repeat(64)}`;

/** Image N was pushed in hour N. */
const image = (digit: number, name = 'web'): ImageRecord =>
  ImageRecord.create({
    name,
    tags: [`v${digit}`],
    digest: digestOf(digit),
    platforms: [{ config: { digest: digestOf(digit), size: digit } }],
    pushedAt: timestampOf(digit * HOUR_MS),
  });

const all = [image(1), image(2), image(3), image(4), image(5), image(6, 'db')];
const tagsOf = (records: readonly ImageRecord[]): string =>
  records.flatMap(({ tags }) => tags).join(' ');

const taskSpec = (digit: number) => {
  const value = { image: storedImageReference({ name: 'web', tag: '', digest: digestOf(digit) }) };
  return { runtime: { case: 'container', value } } as const;
};

test('[IMG8] the newest images of each name and those of the last hour do not expire', () => {
  assert.equal(tagsOf(expired(all, 2, 100 * HOUR_MS)), 'v3 v2 v1');
  assert.equal(tagsOf(expired(all, 0, 4.5 * HOUR_MS)), 'v3 v2 v1');
  assert.equal(tagsOf(expired(all, 5, 100 * HOUR_MS)), '');
});

test('[IMG43] the builds of a removed service expire, unless another stack uses them', async () => {
  const { store } = openMemoryStore(realEnv);
  const built = (digit: number, name: string) => ({ ...image(digit, name), isBuilt: true });
  const records = [
    built(1, 'staging/web'),
    built(2, 'staging/web'),
    image(3, 'staging/web'),
    built(4, 'staging_old/web'),
    built(5, 'staging_old/web'),
    built(6, 'staging_old/worker'),
  ];
  await store.update((tx) => {
    for (const record of records) IMAGES.create(tx, realEnv.newId(), record);
    for (const [stack, record] of [
      ['shop', built(1, 'staging/web')],
      ['staging_old', built(5, 'staging_old/web')],
    ] as const) {
      const annotations = { name: `${stack}_web`, labels: { 'com.docker.stack.namespace': stack } };
      const value = { image: storedImageReference({ ...record, tag: '' }) };
      const task = { runtime: { case: 'container', value } } as const;
      tx.services.create(Service.create({ id: stack, spec: { annotations, task } }));
    }
  });
  const dueAt = (hour: number) =>
    tagsOf(store.view((view) => prunable(view, hour * HOUR_MS, false)));
  assert.equal(dueAt(25), '', 'a first deploy may still be building');
  assert.equal(dueAt(26), 'v2');
  assert.equal(dueAt(10_000), 'v2 v6');
});

const found = (text: string): string => tagsOf(matching(all, text));

test('an image is named by its name, tag, reference or digest', () => {
  assert.equal(found('web'), 'v1 v2 v3 v4 v5');
  for (const text of [
    'web:v2',
    `127.0.0.1:7949/web:v1@${digestOf(2)}`,
    digestOf(2),
    '2'.repeat(12),
  ]) {
    assert.equal(found(text), 'v2');
  }
  for (const text of ['', 'db:v2', '222', 'WEB']) assert.equal(found(text), '');
});

test('[IMG8] specs, previous specs and live tasks use images', async () => {
  const { store } = openMemoryStore(realEnv);
  const annotations = { name: 'shop' };
  await store.update((tx) => {
    for (const record of all) IMAGES.create(tx, realEnv.newId(), record);
    const [spec, previousSpec] = [4, 3].map((digit) => ({ annotations, task: taskSpec(digit) }));
    tx.services.create(Service.create({ id: 's', spec: spec ?? {}, previousSpec }));
    for (const [digit, state] of [
      [2, TaskState.RUNNING],
      [1, TaskState.SHUTDOWN],
    ] as const) {
      const task = {
        id: realEnv.newId(),
        serviceId: 's',
        nodeId: 'n',
        serviceAnnotations: annotations,
      };
      tx.tasks.create(Task.create({ ...task, spec: taskSpec(digit), status: { state } }));
    }
  });
  store.view((view) => {
    assert.deepEqual(
      imageUsers(view),
      new Map([4, 3, 2].map((digit) => [digestOf(digit), new Set(['shop'])])),
    );
    assert.equal(tagsOf(imagesOfNode(view, 'n')), 'v2');
    assert.deepEqual(
      blobFilesInUse(view, '/state')
        .map((path) => basename(path).slice(63))
        .toSorted(),
      ['2-2.zst', '3-3.zst', '4-4.zst'],
    );
    assert.equal(
      pinStoredImage(view, '127.0.0.1:7949/db:v6'),
      `127.0.0.1:7949/db:v6@${digestOf(6)}`,
    );
    assert.equal(pinStoredImage(view, '127.0.0.1:7949/db'), undefined);
  });
});

test("[IMG9] an engine's label outlasts a short absence of its companion, and its node's downtime", async () => {
  const { store } = openMemoryStore(realEnv);
  const node = Node.create({
    id: 'e',
    description: { engine: {} },
    status: { state: NodeStatusState.READY },
  });
  await store.update((tx) => tx.nodes.create(node));
  const world: { nowMs: number; serves: boolean | undefined } = { nowMs: 0, serves: undefined };
  const env = { ...realEnv, nowMs: () => world.nowMs };
  const controller = new ImagesController(
    { store, env, log, signal: new AbortController().signal },
    { companionServes: () => world.serves, isOpen: () => true },
  );
  const labelledAfter = async (ms: number, serves: boolean | undefined): Promise<boolean> => {
    Object.assign(world, { nowMs: world.nowMs + ms, serves });
    await reconcileOnce(store, controller, 'labels');
    return store.view(
      (view) => IMAGE_ENDPOINT_LABEL in (view.nodes.get('e')?.spec.annotations.labels ?? {}),
    );
  };
  assert.equal(await labelledAfter(0, undefined), false);
  assert.equal(await labelledAfter(0, true), true);
  assert.equal(await labelledAfter(0, false), false);
  assert.equal(await labelledAfter(0, true), true);
  assert.equal(await labelledAfter(ABSENCE_MS, undefined), true);
  assert.equal(await labelledAfter(ABSENCE_MS, undefined), false);
  assert.equal(await labelledAfter(0, true), true);
  await store.update((tx) => {
    const stored = tx.nodes.get('e') ?? node;
    tx.nodes.update({ ...stored, status: { ...stored.status, state: NodeStatusState.DOWN } });
  });
  assert.equal(await labelledAfter(ABSENCE_MS, undefined), true);
  assert.equal(await labelledAfter(ABSENCE_MS, undefined), true);
});
