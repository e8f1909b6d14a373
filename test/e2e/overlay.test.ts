/**
 * Containers of stock Docker Engines, each with a network of its own, on one overlay network of a Skein
 * cluster: they find each other by name, and reach each other; also an engine that joins when the first
 * manager is gone.
 */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import type { Task } from '../../src/shared/wire/gen/objects.ts';
import { EndpointSpecResolutionMode } from '../../src/shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { containerOf, type Swarm } from '../support/swarm.ts';
import { until } from '../support/until.ts';

/** Engines tell each other all that they know every 30 s, and news at once. */
const KNOWN_MS = 35_000;

/** Serves the name of its container. */
const SERVE =
  'mkdir /www; hostname > /www/index.html; httpd -p 80 -h /www; ' +
  "trap 'exit 0' TERM; while :; do sleep 1 & wait; done";

const addressOf = ({ networks }: Task): string => networks[0]?.addresses[0]?.split('/')[0] ?? '';

/** An engine with its one task. */
type Host = { readonly name: string; readonly engine: DockerEngine; readonly task: Task };

/** The cluster as it is seen at a manager, and where that is joined. */
type Fixture = { readonly swarm: Swarm; readonly address: string };

const NETWORK = 'inner';

/** An engine joins, and gets a service of one task on the network. */
async function host(lab: Lab, { swarm, address }: Fixture, name: string): Promise<Host> {
  const { engine } = await lab.startEngine(name);
  const { worker } = (await swarm.cluster()).rootCa.joinTokens;
  await engine.docker('swarm', 'join', '--token', worker, address);
  const nodeId = await engine.docker('info', '-f', '{{.Swarm.NodeID}}');
  await swarm.nodeIs(nodeId, NodeStatusState.READY, 10_000);
  const { networks } = await swarm.control.ListNetworks({ filters: { names: [NETWORK] } });
  const service = await swarm.createService({
    annotations: { name },
    task: {
      runtime: {
        case: 'container',
        value: { image: 'busybox:latest', command: ['sh', '-c', SERVE] },
      },
      placement: { constraints: [`node.id==${nodeId}`] },
      networks: [{ target: networks[0]?.id ?? '' }],
    },
    mode: { case: 'replicated', value: { replicas: 1n } },
    endpoint: { mode: EndpointSpecResolutionMode.DNSRR },
  });
  const [task] = await swarm.running(service, 1, 40_000);
  return { name, engine, task: task ?? assert.fail('it runs') };
}

/** The one's container finds and reaches the other's. */
async function reaches({ engine, task }: Host, other: Host): Promise<void> {
  const inside = (...command: readonly string[]): Promise<string> =>
    engine.inside(containerOf(task), ...command);
  const address = addressOf(other.task);
  for (const asksFor of [other.name, `tasks.${other.name}`]) {
    await until(`${asksFor} is found at ${address}`, KNOWN_MS, async () => {
      const words = (await inside('nslookup', asksFor).catch(() => '')).split(/\s+/);
      return words.includes(address);
    });
  }
  const answer = await inside('wget', '-qO-', `http://${other.name}/`);
  assert.equal(answer, containerOf(other.task).slice(0, 12));
}

describe('stock Docker Engines on one overlay network', { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;
  const hosts: Host[] = [];
  before(async () => {
    lab = new Lab();
    await lab.startManager();
    await lab.swarm.control.CreateNetwork({ spec: { annotations: { name: NETWORK } } });
  });
  after(() => lab[Symbol.dispose]());

  test('containers of two engines reach each other by tasks.NAME and by service name', async () => {
    for (const name of ['one', 'two']) hosts.push(await host(lab, lab, name));
    const [one, two] = hosts;
    assert.ok(one !== undefined && two !== undefined);
    await Promise.all([reaches(one, two), reaches(two, one)]);
  });

  test("an engine that joins after another manager took over reaches the other engines' containers", async () => {
    const place = await lab.replaceManager('successor');
    const third = await host(lab, place, 'three');
    for (const other of hosts) await Promise.all([reaches(third, other), reaches(other, third)]);
  });
});
