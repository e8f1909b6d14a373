import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CertificateOrder } from '../../../../shared/wire/gen/certificates.ts';
import { AcmeError } from './error.ts';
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

test('[CRT4] a 404 for a new order is retried, and a refusal is not', async ({ signal }) => {
  const completeAfter = (...statuses: number[]) => {
    const post = async () => {
      const status = statuses.shift();
      if (status !== undefined) throw new AcmeError(`status ${status}`, { status });
      const json = { status: 'valid', certificate: 'chain' };
      return { status: 200, text: 'PEM', json, nonce: '', location: '', retryAfterMs: 0 };
    };
    const solver = { type: 'dns-01', prepare: async () => {} } as const;
    const run = { host: 'a.test', signal, solver, client: { post } };
    return completeOrder(run, CertificateOrder.create({ url: 'order' }));
  };
  assert.equal(await completeAfter(404), 'PEM');
  await assert.rejects(completeAfter(403), /status 403/);
});
