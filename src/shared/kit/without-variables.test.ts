import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withoutVariables } from './without-variables.ts';

const failing = (): never => assert.fail('oh');

test('withoutVariables hides variables during a call, and restores them even if it throws', () => {
  const environment = { DOCKER_HOST: 'a', DOCKER_CERT_PATH: '', HOME: '/' };
  const before = { ...environment };
  const seen = withoutVariables(environment, 'DOCKER_', () => ({ ...environment }));
  assert.deepEqual([seen, environment], [{ HOME: '/' }, before]);
  assert.throws(() => withoutVariables(environment, 'DOCKER_', failing), /oh/);
  assert.deepEqual(environment, before);
});
