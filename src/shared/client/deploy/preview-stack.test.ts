import assert from 'node:assert/strict';
import { test } from 'node:test';
import { containerOf } from '../../spec/edit.ts';
import { withPreviewResources } from '../../spec/preview-resources.ts';
import { readStack } from '../../stack/in-memory.ts';
import { readCompose, withFiles } from '../../stack/testing/compose.ts';
import { asPreview } from './preview-stack.ts';

const previewOf = (text: string) =>
  asPreview(readStack({ name: 'pr-1', files: { 'compose.yaml': text } }));

test('[PRV24] a preview asks for what the manager stores, and says how that differs from its files', () => {
  const { stack, notes } = previewOf(`
    x-skein: { backup: { to: s3, schedule: "0 3 * * *" } }
    services:
      web: { image: web, cpu_shares: 512 }
      db: { image: db, mem_limit: 2g, mem_reservation: 1g, volumes: [data:/data] }
    volumes:
      data: { x-skein: { copies: 1 } }
  `);
  assert.deepEqual(stack.services.map(withPreviewResources), stack.services);
  assert.deepEqual([stack.stackPolicy, stack.volumeProtections], [undefined, []]);
  assert.deepEqual(notes, [
    'in a preview, each task of pr-1_web may use 1 GiB of memory. To change that, set deploy.resources.limits.memory',
    'in a preview, the reservations of pr-1_db are ignored',
    'in a preview, the cpu_shares of pr-1_web are ignored',
    'a preview gets none of the backups and standby copies that the files ask for',
  ]);
});

test('[PRV24] files that fit a preview get no note', () => {
  assert.deepEqual(previewOf('services: { web: { image: web, mem_limit: 200m } }').notes, []);
});

test('[PRV26] builds that share an image each get their own in a preview, and an image that none builds stays', () => {
  const text = `services:
    a: { image: team/app, build: { target: a } }
    b: { image: team/app, build: { target: b } }
    c: { image: team/other, build: null }`;
  const { services } = readCompose([text], { ...withFiles({}), isPreview: true });
  assert.deepEqual(
    services.map((spec) => containerOf(spec).image),
    ['shop-a:latest', 'shop-b:latest', 'team/other:latest'],
  );
});
