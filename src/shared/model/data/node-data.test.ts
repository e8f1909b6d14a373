import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TaskSpec } from '../../wire/gen/specs.ts';
import { isSameContainer } from './node-data.ts';

const specOf = (image: string, version: string): TaskSpec =>
  TaskSpec.create({
    runtime: {
      case: 'container',
      value: { image, secrets: [{ secretId: version }], configs: [{ configId: version }] },
    },
  });

test('[ANON1] changed secrets and configs keep the anonymous volumes, and another image does not', () => {
  assert.equal(isSameContainer(specOf('a', '1'), specOf('a', '2')), true);
  assert.equal(isSameContainer(specOf('a', '1'), specOf('b', '1')), false);
});
