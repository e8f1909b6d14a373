import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestRegistry } from '../../../../../test/support/registry.ts';
import { registryHostOf } from '../../../../shared/model/images/registries.ts';
import { resolveTag } from './manifests.ts';
import { AccessDenied, RegistrySession, type SessionOptions } from './session.ts';

const sessionOf = ({ host, password }: TestRegistry, more: Partial<SessionOptions> = {}) =>
  new RegistrySession({
    host,
    repository: 'shop/web',
    credentials: { username: 'ana', password },
    variables: {},
    signal: new AbortController().signal,
    timeoutMs: 60_000,
    ...more,
  });

test('[REG4] a tag is resolved with a token, a refresh token or a password', async () => {
  await using registry = await TestRegistry.start();
  const digest = await registry.push('shop/web', '1', 'one');
  const resolve = (more: Partial<SessionOptions> = {}, tag = '1') =>
    resolveTag(sessionOf(registry, more), tag, false);
  assert.deepEqual(await resolve(), { digest, platforms: [] });
  assert.match(registry.requests[1] ?? '', /service=test&scope=repository%3Ashop%2Fweb%3Apull /);
  assert.match(registry.requests.at(-1) ?? '', /^HEAD /);
  const token = { username: '<token>', password: registry.password };
  assert.equal((await resolve({ credentials: token })).digest, digest);
  await assert.rejects(resolve({}, '2'), /no such image/);
  for (const scheme of ['bearer', 'basic'] as const) {
    registry.scheme = scheme;
    assert.equal((await resolve()).digest, digest);
    await assert.rejects(resolve({ credentials: undefined }), /needs "skein registry login 127/);
    await assert.rejects(
      resolve({ credentials: { username: 'ana', password: 'x' } }),
      AccessDenied,
    );
  }
});

test('resolving a tag returns the platforms of a single image or of an index', async () => {
  await using registry = await TestRegistry.start();
  await registry.push('shop/web', 'single', 'one');
  const manifests = ['linux/arm64', 'linux/arm', 'unknown/unknown'].map((each) => ({
    platform: { os: each.split('/')[0], architecture: each.split('/')[1] },
  }));
  const digest = registry.putManifest('shop/web', 'index', { manifests });
  assert.deepEqual(await resolveTag(sessionOf(registry), 'index', true), {
    digest,
    platforms: [
      { architecture: 'arm64', os: 'linux' },
      { architecture: '', os: 'linux' },
    ],
  });
  const { platforms } = await resolveTag(sessionOf(registry), 'single', true);
  assert.deepEqual(
    platforms.map(({ os }) => os),
    ['linux'],
  );
});

test('[REG4] credentials do not follow a redirect', async () => {
  await using registry = await TestRegistry.start();
  await using storage = await TestRegistry.start();
  await registry.push('shop/web', '1', 'one');
  registry.intercept = ({ url = '' }, response) =>
    url.includes('/blobs/') &&
    Boolean(response.writeHead(307, { location: `http://${storage.host}/blob` }).end());
  storage.intercept = (_, response) => Boolean(response.end('{"os":"linux","architecture":"z"}'));
  const { platforms } = await resolveTag(sessionOf(registry), '1', true);
  assert.deepEqual(platforms, [{ architecture: 'z', os: 'linux' }]);
  assert.deepEqual(storage.requests, ['GET /blob']);
});

test('[REG4] a registry that hangs or sends nonsense is an error', async () => {
  await using registry = await TestRegistry.start();
  const resolve = (more = {}) => resolveTag(sessionOf(registry, more), '1', true);
  registry.intercept = () => true;
  await assert.rejects(resolve({ timeoutMs: 50 }), /no response within 0.05 s/);
  registry.intercept = (_, response) => Boolean(response.end(Buffer.alloc(5 << 20)));
  await assert.rejects(resolve(), /larger than 4 MiB/);
  registry.intercept = (_, response) => Boolean(response.end('<html>'));
  await assert.rejects(resolve(), /invalid manifest/);
  registry.intercept = (_, response) =>
    Boolean(response.writeHead(401, { 'www-authenticate': 'Bearer realm="nowhere"' }).end());
  await assert.rejects(resolve(), /token server an address that is not/);
});

test('a registry is named as in image names, or by a URL', () => {
  const hosts = {
    'GHCR.io': 'ghcr.io',
    'https://index.docker.io/v1/': 'docker.io',
    'http://localhost:5000/': 'localhost:5000',
    '[::1]:5000': '[::1]:5000',
    'ghcr.io/team': undefined,
    'ana:secret@ghcr.io': undefined,
    registry: undefined,
    '': undefined,
  };
  for (const [text, host] of Object.entries(hosts)) assert.equal(registryHostOf(text), host, text);
});
