import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { sshAddress } from '../../../cluster/ssh/address.ts';
import { PatchHost } from './host.ts';

const NODE = Node.create({
  description: { engine: { plugins: [{ type: FACTS.runtime, name: 'docker' }] } },
});

/** The result of the test container's script, on a host whose programs are these shell scripts. */
async function whyNoContainer(programs: Record<'nft' | 'docker', string>) {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-patch-'));
  for (const [name, script] of Object.entries(programs))
    await writeFile(join(directory.path, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const env = { PATH: `${directory.path}:/usr/bin:/bin` };
  class LocalHost extends PatchHost {
    protected override async run(_action: string, script: string): Promise<string> {
      return (await promisify(execFile)('sh', ['-ec', script], { env })).stdout;
    }
  }
  const host = new LocalHost(sshAddress('ssh://host.invalid'), 'owner', NODE, assert.fail);
  return await host.whyNoContainer();
}

test('[PAT11] a server fails its test if nft or Docker does not work', async () => {
  const working = { nft: 'echo table ip filter', docker: '[ "$1" != import ] || cat >/dev/null' };
  assert.equal(await whyNoContainer(working), undefined);
  const unsupported = 'Error: Could not process rule: Operation not supported';
  assert.equal(
    await whyNoContainer({ ...working, nft: `echo ${unsupported} >&2; exit 1` }),
    `nft does not work: ${unsupported}`,
  );
  assert.equal(
    await whyNoContainer({ ...working, docker: '[ "$1" != run ] || exit 125' }),
    'docker run has failed with exit code 125',
  );
});
