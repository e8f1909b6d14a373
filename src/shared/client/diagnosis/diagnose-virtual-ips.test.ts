import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Service, Task } from '../../wire/gen/objects.ts';
import { EndpointSpecResolutionMode } from '../../wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../wire/gen/types.ts';
import { diagnoseVirtualIps, virtualIpWarning } from './diagnose-virtual-ips.ts';

const nodeOf = (id: string, plugins: Record<string, string>): Node =>
  Node.create({
    id,
    status: { state: NodeStatusState.READY },
    description: {
      engine: { plugins: Object.entries(plugins).map(([type, name]) => ({ type, name })) },
    },
  });

const nodes = [
  nodeOf('serving', { Runtime: 'docker', VirtualIP: 'nftables' }),
  nodeOf('rootless', { Runtime: 'docker' }),
  nodeOf('processes', { Runtime: 'process' }),
  nodeOf('engine', { Network: 'overlay' }),
];

const EXPECTED = /^no virtual IPs on rootless: containers there resolve service names to task addr/;

test('service ps names the Skein workers without virtual IPs that run its tasks on a network', () => {
  const web = Service.create({ id: 'web' });
  const messages = (networks: { network: { id: string } }[]): string[] => {
    const task = Task.create({ serviceId: 'web', status: { state: TaskState.RUNNING }, networks });
    const rows = nodes.map((node) => ({ task, node }));
    return diagnoseVirtualIps(web, rows).map(({ message }) => message);
  };
  assert.match(messages([{ network: { id: 'net' } }]).join('\n'), EXPECTED);
  assert.deepEqual(messages([]), []);
});

function warningFor(mode: EndpointSpecResolutionMode, among = nodes): Promise<string | undefined> {
  const spec = { endpoint: { mode }, task: { networks: [{ target: 'net' }] } };
  const control = {
    ListNodes: async () => ({ nodes: among }),
    GetService: async () => ({ service: Service.create({ spec }) }),
  };
  return virtualIpWarning(control, ['web']);
}

test('a deploy warns if a service asks for a virtual IP and a worker serves none', async () => {
  const { VIP, DNSRR } = EndpointSpecResolutionMode;
  assert.match((await warningFor(VIP)) ?? '', EXPECTED);
  assert.equal(await warningFor(DNSRR), undefined);
  assert.equal(await warningFor(VIP, nodes.toSpliced(1, 1)), undefined);
});

test("the warning about virtual IPs has the node's own cause, and does not advise what the node has", async () => {
  const broken = nodeOf('a', { Runtime: 'docker', Tunnel: 'vxlan', NftablesError: 'bad input' });
  const warning = (await warningFor(EndpointSpecResolutionMode.VIP, [broken])) ?? '';
  assert.match(warning, /with each update; bad input$/);
});
