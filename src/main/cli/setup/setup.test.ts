import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { factsIn } from './facts.ts';
import { obstacles, type Wanted } from './obstacles.ts';
import { endpointOf } from './ports.ts';
import { ROLES, unitText } from './units.ts';

const GOOD =
  'os=Linux\narch=aarch64\nglibc=glibc 2.36\nsystemd=yes\npackages=apt-get\ndocker=running\nswarm=inactive\nskein=/usr/bin/skein\nversion=skein/0.1.0 linux-arm64\nlistening=0016\n';

const found = (changes: string, wanted: Partial<Wanted> = {}): string =>
  obstacles(factsIn(GOOD + changes), {
    role: 'manager',
    executor: 'docker',
    installsDocker: false,
    installsPrograms: true,
    upload: undefined,
    ...wanted,
  }).join('\n');

test('set-up writes the same systemd units as the packages contain', () => {
  for (const role of ROLES) {
    const path = join(import.meta.dirname, `../../../../packaging/systemd/skein-${role}.service`);
    assert.equal(unitText(role, '/usr/bin/skein'), readFileSync(path, 'utf8'));
  }
});

test('[SET1] every obstacle is named', () => {
  assert.equal(found(''), '');
  assert.match(
    found('arch=armv7l\nglibc=glibc 2.31\nsystemd='),
    /armv7l.*\n.*has 2\.31\nsystemd is not/,
  );
  assert.match(found('glibc='), /another C library/);
  assert.match(found('swarm=active\nlistening=0949'), /^[^\n]*"skein takeover"[^\n]*$/);
  assert.match(found('swarm=active'), /If a panel .* use another server .* yourself.*takeover/);
  assert.match(found('listening=0949\nlistening=1F0B'), /2377 is in use.*\n.*7947 is in use/);
  assert.equal(found('listening=0949', { role: 'worker' }), '');
  assert.match(found('docker=stopped'), /not running/);
  assert.equal(found('docker=', { installsDocker: true }), '');
  assert.match(
    found('skein=\nversion=', { whyNoUpload: 'use --package' }),
    /^Skein is not installed; use --package$/,
  );
  const upload = { path: 'skein', kind: 'binary', sha256: '', bytes: 1 } as const;
  assert.match(found('', { upload }), /beside the host's \/usr\/bin\/skein/);
  assert.equal(found('', { upload: { ...upload, kind: 'deb' } }), '');
});

test('[SET1] Docker from a snap is refused, also while it is stopped', () => {
  assert.match(found('snap=active\nsnap=disabled'), /"snap remove docker"/);
  assert.match(found('docker=\nsnap=inactive\nsnap=enabled', { installsDocker: true }), /a snap/);
  assert.equal(found('snap=inactive\nsnap=not-found'), '');
  assert.equal(found('snap=active', { executor: 'process' }), '');
});

test('[SET1] what cannot be installed is an obstacle', () => {
  const upload = { path: 'skein', kind: 'archive', sha256: '', bytes: 1 } as const;
  const bare = 'skein=\nversion=\nmissing=libatomic.so.1\nmissing=tar\nmissing=restic';
  assert.equal(found(bare, { upload }), '');
  assert.match(
    found(bare, { upload, installsPrograms: false }),
    /^.*libatomic1 is missing.*\n.*tar is missing.*$/,
  );
});

test('an address that a node reports is used only if it is plain', () => {
  assert.deepEqual(endpointOf('[fd00::1]:7947'), { host: 'fd00::1', port: 7947 });
  for (const text of ['a b:1', 'a;b:1', '-a:1', 'a', 'a:1\n'])
    assert.equal(endpointOf(text), undefined);
});
