import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SENT_LABEL } from '../../../../shared/client/deploy/versions.ts';
import { ARCHIVE_LIMITS } from '../../../../shared/model/data/sent-archives.ts';
import { patternOf } from '../../../../shared/model/previews.ts';
import { STACK_LABEL } from '../../../../shared/model/stack-names.ts';
import { Node, Secret } from '../../../../shared/wire/gen/objects.ts';
import { PreviewRecord } from '../../../../shared/wire/gen/previews.ts';
import { SecretSpec } from '../../../../shared/wire/gen/specs.ts';
import { ApiToken } from '../../../../shared/wire/gen/tokens.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import { realEnv } from '../../../env.ts';
import { PREVIEWS } from '../../../workloads/previews/stored.ts';
import { Ownership } from './ownership.ts';
import { checkQuota } from './quota.ts';

const sentFile = (stack: string, bytes: number): SecretSpec =>
  SecretSpec.create({
    annotations: { name: stack, labels: { [STACK_LABEL]: stack, [SENT_LABEL]: './a' } },
    data: new Uint8Array(bytes),
  });

test('[PRV25] the sent files of all previews count together, and against no other stack', async () => {
  const { store } = openMemoryStore(realEnv);
  await store.update((tx) => {
    // The budget is 1 MB, and that of previews 100 kB.
    const description = { resources: { memoryBytes: 10_000_000 } };
    tx.nodes.create(Node.create({ id: 'manager', role: NodeRole.MANAGER, description }));
    for (const stack of ['pr-1', 'pr-2'])
      PREVIEWS.create(tx, stack, PreviewRecord.create({ stack }));
    tx.secrets.create(Secret.create({ id: 'file', spec: sentFile('pr-1', 80_000) }));
  });
  const send = (stack: string, bytes: number): void =>
    store.view((view) => {
      const token = { ...ApiToken.create({ role: 'deployer', stack }), pattern: patternOf(stack) };
      checkQuota(
        new Ownership(view, token),
        sentFile(stack, ARCHIVE_LIMITS.compressedBytes + bytes),
      );
    });
  send('pr-2', 10_000);
  assert.throws(() => send('pr-2', 30_000), /of sent files in all previews together/);
  send('shop', 990_000);
});
