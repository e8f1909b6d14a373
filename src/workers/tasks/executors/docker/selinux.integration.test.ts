import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { MockEngine } from '../../../../../test/support/mock-engine.ts';
import { missingCommands, tryRun } from '../../../../../test/support/run.ts';
import { engineClient } from '../../../../shared/host/docker/client.ts';
import { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { labelFiles } from './selinux.ts';

const LABEL = 'system_u:object_r:container_file_t:s0:c1,c2';
const skip =
  (process.getuid?.() !== 0 || missingCommands('getfattr').length > 0) && 'needs root and getfattr';

test('[DOC102] files get the mount label of their container, if it has one', { skip }, async () => {
  let MountLabel = '';
  await using engine = await MockEngine.start((_, response) =>
    response.end(JSON.stringify({ MountLabel })),
  );
  const container = engineClient({ socketPath: engine.socketPath }).getContainer('c1');
  const source = join(engine.directory, '0');
  const warnings: string[] = [];
  const log = {
    info: () => undefined,
    warn: (_: unknown, text: string) => void warnings.push(text),
  };
  const labelled = async (): Promise<boolean> => {
    await labelFiles(container, [{ source }], log, new Cancellation());
    return (await tryRun('getfattr', '-n', 'security.selinux', source)).stdout.includes(LABEL);
  };
  writeFileSync(source, 'secret');
  assert.equal(await labelled(), false);
  MountLabel = LABEL;
  assert.equal(await labelled(), true);
  assert.equal(warnings.length, 0);
  rmSync(source);
  await labelled();
  assert.match(warnings.join(), /cannot set the SELinux label/);
});
