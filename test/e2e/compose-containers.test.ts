/** A project's containers on Skein differ from Docker Compose's only as the manual says. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { verdictOf } from '../compose/containers/compare.ts';
import { Recorder } from '../compose/containers/record.ts';
import { Sandbox, whyNoSandbox } from '../compose/containers/sandbox.ts';
import { Undo } from '../support/undo.ts';

const PROJECT = join(import.meta.dirname, '../compose/containers/project');
const BIND_SOURCE = '/srv/made-by-the-exporter';

test("a project's containers are those of Compose", { skip: whyNoSandbox() }, async () => {
  using undo = new Undo();
  const sandbox = await Sandbox.boot(undo);
  // The project's health check and migration would fail if they really ran.
  const recording = await new Recorder(sandbox, 'shop').record(PROJECT);
  assert.deepEqual(verdictOf(recording), { result: 'passed', lines: [] });
  assert(recording.kind === 'deployed');
  assert.equal(recording.skein.containers.length, 5);

  await sandbox.sh('test -d "$1"', BIND_SOURCE);
  assert.equal(existsSync(BIND_SOURCE), false);

  for (const { Config } of recording.skein.containers) Config.User = '';
  assert.deepEqual(verdictOf(recording).lines, ['web: User: Compose app, Skein unset']);
});
