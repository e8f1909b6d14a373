import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeSpec, type Step } from '../../../shared/client/deploy/steps.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { NetworkSpec, ServiceSpec, type TaskSpec } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { unplaceableWarnings } from './unplaceable.ts';

const node = (hostname: string, driver: string, memoryBytes: number): Node =>
  Node.create({
    status: { state: NodeStatusState.READY },
    description: {
      hostname,
      resources: { memoryBytes },
      engine: { plugins: [{ type: 'Network', name: driver }] },
    },
  });

function create(name: string, task: Init<TaskSpec>, replicas = 1n): Step {
  const mode = { case: 'replicated', value: { replicas } } as const;
  const spec = encodeSpec(ServiceSpec, ServiceSpec.create({ annotations: { name }, task, mode }));
  return { op: 'create', kind: 'service', name, id: name, spec };
}

test('[CNS53] a plan names the services that no node can run, and no others', () => {
  const network = encodeSpec(NetworkSpec, NetworkSpec.create({ annotations: { name: 'back' } }));
  const onNetwork = { networks: [{ target: 'new' }] };
  const steps: Step[] = [
    { op: 'create', kind: 'network', name: 'back', id: 'new', spec: network },
    create('web', onNetwork),
    create('api', onNetwork),
    create('off', onNetwork, 0n),
    create('pinned', { placement: { constraints: ['node.hostname==big'] } }),
    create('large', { resources: { reservations: { memoryBytes: 2 ** 31 } } }),
    create('plain', {}),
  ];
  const small = node('small', 'host', 2 ** 30);
  const [ofNetwork = '', ...others] = unplaceableWarnings({ steps }, [small], []);
  assert.match(ofNetwork, /^no node can run web, api now: network back needs the overlay driver/);
  assert.deepEqual(others, [
    'no node can run pinned now: no node satisfies the constraint node.hostname==big',
    'no node can run large now: it reserves 2GiB of memory, more than any node has',
  ]);
  assert.deepEqual(
    unplaceableWarnings({ steps }, [small, node('big', 'overlay', 2 ** 32)], []),
    [],
  );
});
