import assert from 'node:assert/strict';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { readCompose, withFiles } from '../../../shared/stack/testing/compose.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { Logins, registryOf, withLogins } from './registry-auth.ts';

const HUB = 'https://index.docker.io/v1/';

test('the registry of an image is its first part where that is a host', () => {
  for (const [image, registry] of [
    ['nginx:1.28', HUB],
    ['ada/web', HUB],
    ['docker.io/library/nginx', HUB],
    ['ghcr.io/ada/web', 'ghcr.io'],
    ['localhost/web', 'localhost'],
    ['10.0.0.1:5000/web@sha256:00', '10.0.0.1:5000'],
  ] as const) {
    assert.equal(registryOf(image), registry);
  }
});

test('credentials come from the file or from the program that keeps them, as engines take them', () => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-docker-'));
  try {
    const helper = join(folder, 'docker-credential-test');
    writeFileSync(
      helper,
      '#!/bin/sh\nread s; echo "{\\"Username\\":\\"<token>\\",\\"Secret\\":\\"$s\\"}"\n',
    );
    chmodSync(helper, 0o755);
    const auth = Buffer.from('ada:a:ÿ?>').toString('base64');
    const config = {
      auths: { [HUB]: { auth } },
      credHelpers: { 'ghcr.io': 'test', 'gcr.io': 'absent' },
    };
    writeFileSync(join(folder, 'config.json'), JSON.stringify(config));
    const env = { DOCKER_CONFIG: folder, PATH: `${folder}:/bin:/usr/bin` };
    const warnings: string[] = [];
    const logins = new Logins((text) => warnings.push(text), env);
    const read = (image: string): unknown => {
      const text = logins.of(image) ?? '';
      assert.match(text, /^[\w-]+=*$/);
      assert.equal(text.length % 4, 0);
      return JSON.parse(Buffer.from(text, 'base64url').toString());
    };
    assert.deepEqual(read('nginx'), { username: 'ada', password: 'a:ÿ?>', serveraddress: HUB });
    assert.deepEqual(read('ghcr.io/ada/web'), {
      identitytoken: 'ghcr.io',
      serveraddress: 'ghcr.io',
    });
    assert.equal(logins.of('quay.io/ada/web'), undefined);
    assert.equal(warnings.length, 0);
    assert.deepEqual([logins.of('gcr.io/a'), logins.of('gcr.io/b')], [undefined, undefined]);
    assert.match(warnings.join(''), /^Warning: cannot read the login for gcr.io: [^\n]*\n$/);
    writeFileSync(join(folder, 'config.json'), 'secret');
    assert.equal(logins.of('a.test/web'), undefined);
    assert.match(warnings[1] ?? '', /login for a.test: config.json (?!.*secret)/);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test("each service gets the login of its image's registry, or none if there is no such login", () => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-docker-'));
  try {
    const auths = { 'ghcr.io': { auth: Buffer.from('ada:a').toString('base64') } };
    writeFileSync(join(folder, 'config.json'), JSON.stringify({ auths }));
    const text = 'services: { a: { image: ghcr.io/ada/web }, b: { image: nginx } }';
    const { services } = readCompose([text], withFiles({}));
    const specs = withLogins(services, (warning) => assert.fail(warning), {
      DOCKER_CONFIG: folder,
    });
    const logins = specs.map((spec) => containerOf(spec).pullOptions !== undefined);
    assert.deepEqual(logins, [true, false]);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
