import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { onlyAddsAddresses } from './address-changes.ts';

const meta = { version: { index: 2 } };

test('a node only adds addresses if it joins a network and nothing else changes', () => {
  const judge = (old: Init<Node>, next: Init<Node>): boolean =>
    onlyAddsAddresses({
      kind: 'node',
      action: 'update',
      old: Node.create(old),
      object: Node.create({ ...next, meta }),
    });
  const attachments = [{ addresses: ['10.0.0.2/24'] }];
  assert.equal(judge({}, { attachments }), true);
  assert.equal(judge({ attachments }, {}), false);
  assert.equal(
    judge({}, { attachments, spec: { availability: NodeSpecAvailability.DRAIN } }),
    false,
  );
});

test('a service only adds addresses if it gets its first endpoint and nothing else changes', () => {
  const judge = (old: Init<Service>, next: Init<Service>): boolean =>
    onlyAddsAddresses({
      kind: 'service',
      action: 'update',
      old: Service.create(old),
      object: Service.create({ ...next, meta }),
    });
  assert.equal(judge({}, { endpoint: {} }), true);
  assert.equal(judge({ endpoint: { ports: [{ publishedPort: 80 }] } }, { endpoint: {} }), false);
  assert.equal(judge({}, { endpoint: {}, specVersion: { index: 2 } }), false);
});
