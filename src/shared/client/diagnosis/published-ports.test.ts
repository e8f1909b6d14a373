import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Service } from '../../wire/gen/objects.ts';
import { NodePorts } from '../../wire/gen/routes.ts';
import { NodeStatusState } from '../../wire/gen/types.ts';
import { diagnosePorts, PortMesh, servedPortTexts } from './published-ports.ts';

const NODE = Node.create({
  id: 'n1',
  description: { hostname: 'one' },
  status: { state: NodeStatusState.READY },
});

const serviceWith = (numbers: readonly number[], labels = {}): Service =>
  Service.create({
    spec: {
      annotations: { name: 'web', labels },
      endpoint: { ports: numbers.map((port) => ({ publishedPort: port, targetPort: port })) },
    },
  });

test('a range of ports is shown as one entry for each state', () => {
  const numbers = Array.from({ length: 10_000 }, (_, at) => 10_000 + at);
  const ports = numbers.map((port) => ({ port, error: port < 10_100 ? '' : 'too many' }));
  const mesh = new PortMesh([NODE], [NodePorts.create({ nodeId: 'n1', ports })]);
  const unserved = '*:10100-19999->10100-19999/tcp (not served: too many)';
  const service = serviceWith(numbers);
  assert.deepEqual(servedPortTexts(service, mesh), ['*:10000-10099->10000-10099/tcp', unserved]);
  assert.deepEqual(
    diagnosePorts(service, mesh).map(({ message }) => message),
    [`port ${unserved}`],
  );
});

test('[MSH13] a port at its limit is shown with the node, and with each of its addresses', () => {
  const ports = [{ port: 80, warning: 'limit reached' }, { port: 81 }];
  const mesh = new PortMesh([NODE], [NodePorts.create({ nodeId: 'n1', ports })]);
  const service = serviceWith([80, 81], {
    'com.skein.port.80/tcp': 'address=127.0.0.1 address=::1',
  });
  const limited = '127.0.0.1:80->80/tcp, [::1]:80->80/tcp (on one: limit reached)';
  assert.deepEqual(servedPortTexts(service, mesh), [limited, '*:81->81/tcp']);
  assert.deepEqual(
    diagnosePorts(service, mesh).map(({ code, message }) => [code, message]),
    [['port-at-limit', `port ${limited}`]],
  );
});
