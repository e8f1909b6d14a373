import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { reportFailedDeploy } from './failed-deploy.ts';

test('[RLS97] the report of a failed deploy to an unreachable cluster raises no error', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-'));
  const target = { socket: join(directory.path, 'absent.sock'), stack: 'shop' };
  await assert.doesNotReject(reportFailedDeploy(() => Promise.resolve(target)));
});
