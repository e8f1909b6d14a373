import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { onlyAddsAddresses } from './address-changes.ts';

const meta = { version: { index: 2 } };

const judgeNode = (old: Init<Node>, next: Init<Node>): boolean =>
  onlyAddsAddresses({
    kind: 'node',
    action: 'update',
    old: Node.create(old),
    object: Node.create({ ...next, meta }),
  });

test('a node only adds addresses if it joins a network and nothing else changes', () => {
  const attachments = [{ addresses: ['10.0.0.2/24'] }];
  assert.equal(judgeNode({}, { attachments }), true);
  assert.equal(judgeNode({ attachments }, {}), false);
  assert.equal(
    judgeNode({}, { attachments, spec: { availability: NodeSpecAvailability.DRAIN } }),
    false,
  );
});

const judgeService = (old: Init<Service>, next: Init<Service>): boolean =>
  onlyAddsAddresses({
    kind: 'service',
    action: 'update',
    old: Service.create(old),
    object: Service.create({ ...next, meta }),
  });

test('a service only adds addresses if it gets its first endpoint and nothing else changes', () => {
  assert.equal(judgeService({}, { endpoint: {} }), true);
  assert.equal(
    judgeService({ endpoint: { ports: [{ publishedPort: 80 }] } }, { endpoint: {} }),
    false,
  );
  assert.equal(judgeService({}, { endpoint: {}, specVersion: { index: 2 } }), false);
});
