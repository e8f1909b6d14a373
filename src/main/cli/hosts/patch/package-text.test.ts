import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { warningsOf } from '../../present/plan.ts';
import { packageNotes, packagesText } from './package-text.ts';

const NONE = { packages: [], engines: [], keptBack: [], oldKernels: [] };

test('[PAT14] the plan has both versions of Docker', () => {
  const engines = [
    { name: 'docker-ce', from: '5:28.5.1-1~debian.13', to: '5:29.0.0-1~debian.13' },
    { name: 'containerd', from: '1.7.24~ds1-6', to: '1.7.24~ds1-7' },
  ];
  assert.equal(
    packagesText({ ...NONE, packages: ['docker-ce', 'containerd'], engines }, true),
    '2, with docker-ce 28.5.1 to 29.0.0 and containerd 1.7.24~ds1-6 to 1.7.24~ds1-7',
  );
});

test('[PAT14] a server whose upgrades apt keeps back is not up to date, and old kernels are named', () => {
  const details = { ...NONE, keptBack: ['engine', 'library'], oldKernels: ['6.1.0-9-amd64'] };
  const node = Node.create({ description: { hostname: 's0' } });
  assert.equal(packagesText(NONE, false), 'up to date');
  assert.deepEqual(packageNotes(node, NONE), []);
  assert.equal(packagesText(details, false), 'none; 2 kept back');
  assert.match(
    warningsOf(packageNotes(node, details)),
    /keeps back engine, library on s0.*\n.*s0 has old kernels.*6\.1\.0-9-amd64.*apt-get autoremove/,
  );
});
