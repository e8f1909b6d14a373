import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Webhook } from '../../../../test/support/webhook.ts';
import { AlertMessage, StoredAlert } from '../../../shared/wire/gen/alerts.ts';
import { post, type PostOptions } from './webhook.ts';

const send = (
  url: string,
  options: Partial<PostOptions> = {},
  type = 'ntfy',
): Promise<string | undefined> =>
  post(
    StoredAlert.create({ alert: { name: 'team', type }, url }),
    AlertMessage.create({ id: 'm1', type: 'test' }),
    {
      clusterId: 'c',
      manager: 'm',
      nowMs: 0,
      signal: new AbortController().signal,
      proxyEnv: {},
      ...options,
    },
  );

test('[ALR9] a failure names neither the URL nor the response, and no redirect is followed', async () => {
  using webhook = await Webhook.start();
  const url = webhook.url('/secret');
  webhook.respond = (response) => response.writeHead(307, { location: '/other' }).end('private');
  assert.equal(
    await send(url),
    'the webhook responded with HTTP status 307; redirects are not followed',
  );
  assert.equal(webhook.received.length, 1);
  webhook.respond = (response) => response.destroy();
  assert.equal(await send(url), 'the connection was closed (ECONNRESET)');
  assert.match((await send(url.replace('http', 'https'))) ?? '', /^the request failed \(\w+\)$/);
  webhook.respond = () => undefined;
  assert.equal(await send(url, { timeoutMs: 50 }), 'no response within 0.05 s');
});

test('[ALR9] a response that never ends is not waited for', async () => {
  using webhook = await Webhook.start();
  webhook.respond = (response) => void response.write('x');
  assert.equal(await send(webhook.url('/').replace('//', '//ana:pw@')), undefined);
  assert.equal(webhook.received[0]?.headers.authorization, `Basic ${btoa('ana:pw')}`);
});

test('HTTP_PROXY and NO_PROXY apply', async () => {
  using webhook = await Webhook.start();
  using proxy = await Webhook.start();
  const url = webhook.url('/hook');
  await send(url, { proxyEnv: { HTTP_PROXY: proxy.url() } });
  await send(url, { proxyEnv: { HTTP_PROXY: proxy.url(), NO_PROXY: '127.0.0.1' } });
  const paths = [proxy, webhook].map(({ received }) => received.map(({ path }) => path));
  assert.deepEqual(paths, [[url], ['/hook']]);
});

test('Discord is asked to confirm that it has saved the message', async () => {
  using webhook = await Webhook.start();
  await send(webhook.url('/hook?thread_id=1'), {}, 'discord');
  assert.equal(webhook.received[0]?.path, '/hook?thread_id=1&wait=true');
});
