import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CertificateOrder } from '../../../../shared/wire/gen/certificates.ts';
import { completeOrder, OrderFailed, type OrderRun } from './order.ts';

test('a challenge that the authority retries is answered again, and then fails with its error', async ({
  signal,
}) => {
  const challenge = {
    type: 'dns-01',
    status: 'processing',
    token: 't',
    url: 'answer',
    error: { detail: 'no TXT record' },
  };
  const objects: Record<string, object> = {
    order: { status: 'pending', authorizations: ['name'] },
    name: { challenges: [challenge] },
  };
  const steps: string[] = [];
  const run: OrderRun = {
    host: 'a.test',
    signal,
    solver: { type: 'dns-01', prepare: async (token) => void steps.push(`publish ${token}`) },
    client: {
      post: async (url) => {
        if (url === 'answer') steps.push(url);
        return {
          status: 200,
          text: '',
          json: objects[url],
          nonce: '',
          location: '',
          retryAfterMs: 600_000,
        };
      },
    },
  };
  await assert.rejects(
    completeOrder(run, CertificateOrder.create({ url: 'order' })),
    (error) => error instanceof OrderFailed && error.message === 'no TXT record',
  );
  assert.deepEqual(steps, ['publish t', 'answer']);
});
