import assert from 'node:assert/strict';
import { test } from 'node:test';
import { allowsAccess } from '../../model/tasks/task-access.ts';
import { one, readCompose, withFiles } from '../testing/compose.ts';

function allows(value: string): boolean {
  const file = `services: { a: { image: a, x-skein: { exec: ${value} } } }`;
  return allowsAccess(one(readCompose([file], withFiles({}))).annotations.labels);
}

test('[ACC7] x-skein.exec: false sets the label that forbids access', () => {
  assert.deepEqual([allows('false'), allows('true')], [false, true]);
});
