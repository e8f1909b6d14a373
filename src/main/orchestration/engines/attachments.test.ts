import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network } from '../../../shared/wire/gen/objects.ts';
import { realEnv } from '../../env.ts';
import type { Caller } from '../../cluster/rpc/authorise.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { attachments } from './attachments.ts';

const CALLER: Caller = {
  nodeId: 'n1',
  organization: 'c',
  roles: ['swarm-worker'],
  remoteAddress: '',
  local: false,
  forwardedBy: undefined,
};

const named = (name: string, attachable: boolean): Network =>
  Network.create({ id: `id-${name}`, spec: { annotations: { name }, attachable } });

const refuses = (text: string) => (error: unknown) =>
  error instanceof RpcError && error.message === text;

test('an engine attaches its containers to attachable networks, and detaches its own alone', async () => {
  const { store } = openMemoryStore(realEnv);
  await store.update((tx) => {
    tx.networks.create(named('open', true));
    tx.networks.create(named('closed', false));
  });
  const { methods } = attachments({ store, env: realEnv });
  const call = async (name: string, request: object, nodeId = 'n1'): Promise<unknown> => {
    const found = methods.find(({ method }) => method.path.endsWith(`/${name}`)) ?? assert.fail();
    const handler: unknown = found.handler;
    assert.ok(typeof handler === 'function');
    const { request: codec } = found.method;
    const message = codec.decode(codec.encode(codec.create(request)));
    return await handler(message, { ...CALLER, nodeId }, new AbortController());
  };
  const asked = { config: { target: 'open', addresses: ['10.0.1.9'] }, containerId: 'abc' };
  const answer = await call('AttachNetwork', asked);
  assert.ok(typeof answer === 'object' && answer !== null && 'attachmentId' in answer);
  const { attachmentId } = answer;
  const task = store.view((view) => view.tasks.get(String(attachmentId))) ?? assert.fail();
  assert.deepEqual([task.nodeId, task.serviceId], ['n1', '']);
  for (const [target, text] of [
    ['closed', 'network closed not manually attachable'],
    ['none', 'network none not found'],
  ] as const) {
    await assert.rejects(call('AttachNetwork', { config: { target } }), refuses(text));
  }
  const detached = { attachmentId };
  const foreign = `attachment ${String(attachmentId)} doesn't belong to this node`;
  await assert.rejects(call('DetachNetwork', detached, 'n2'), refuses(foreign));
  await call('DetachNetwork', detached);
  const gone = `attachment ${String(attachmentId)} not found`;
  await assert.rejects(call('DetachNetwork', detached), refuses(gone));
});
