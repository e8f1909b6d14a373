import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FromMesh } from '../../shared/lanes/mesh.ts';
import { PushedTables } from '../../shared/wire/gen/routes.ts';
import { TableGuard } from './table-guard.ts';

const guardOf = (sent: FromMesh[]): TableGuard =>
  new TableGuard({
    apply: () => undefined,
    send: (message) => void sent.push(message),
    onWithdrawn: () => undefined,
    onResetError: assert.ifError,
  });

test('[AWAY4] a new thread withdraws the tasks that the last one reported as unwanted', () => {
  const sent: FromMesh[] = [];
  guardOf(sent).fromLeader(PushedTables.create({ fencedTaskIds: ['db'] }));
  const next = guardOf([]);
  next.fromDaemon(sent.find((message) => message.t === 'unwanted') ?? assert.fail());
  const corrected = next.fromDaemon({ t: 'sidelined', taskIds: [] });
  assert.deepEqual(corrected, { t: 'sidelined', taskIds: ['db'] });
});
