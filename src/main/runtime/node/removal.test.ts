import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { provesRemoval } from './removal.ts';

test("[NODE43] only a manager's refusal that names this node proves its removal", () => {
  const text = 'Permission denied: node n was removed from swarm';
  assert.ok(provesRemoval(new RpcError(Code.PERMISSION_DENIED, text), 'n'));
  assert.ok(!provesRemoval(new RpcError(Code.PERMISSION_DENIED, text), 'other'));
  assert.ok(!provesRemoval(new RpcError(Code.UNAVAILABLE, text), 'n'));
  assert.ok(!provesRemoval(new RpcError(Code.NOT_FOUND, 'node not found'), 'n'));
});
