import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Parser } from '@oclif/core';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { StatusResponse } from '../../../shared/wire/gen/operations.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { localSsh } from '../../cluster/ssh/testing/local-ssh.ts';
import { factsIn } from './facts.ts';
import { networkIn } from './host-network.ts';
import { HostSetup, setupFlags } from './host-setup.ts';
import { correctAddress, suspectAddress } from './node-addresses.ts';
import { findPeers } from './peers.ts';

/** Its host accepts every script, and runs none. */
async function setUp(t: TestContext, ...words: string[]) {
  const { address } = localSsh(t, { login: 'cat >/dev/null; echo skein-script-output' });
  const { flags } = await Parser.parse(words, { flags: setupFlags });
  const lines: string[] = [];
  return { lines, setup: new HostSetup(address.text, flags, (line) => void lines.push(line)) };
}

const nodeThatIs = (state: NodeStatusState): Node =>
  Node.create({
    status: { state, addr: '10.0.0.1' },
    description: { hostname: 'three', engine: { plugins: [{ type: FACTS.mesh, name: '7947' }] } },
  });

test('a node that cluster apply has started is not reported as an existing one', async (t) => {
  const { setup, lines } = await setUp(t);
  const identity = { clusterId: 'c', nodeId: 'n', role: 'manager' } as const;
  await setup.resume(factsIn('daemon=yes\nunfinished=yes\n'), identity);
  await setup.resume(factsIn('daemon=yes\n'), identity);
  assert.deepEqual(lines.join('').match(/(?<=: ).* a manager/g), [
    'finishing its set-up as a manager',
    'already a manager',
  ]);
});

test('[SET32] a node that is down is named as untested', async (t) => {
  const { setup, lines } = await setUp(t);
  const logins = { manager: undefined, hosts: {} };
  assert.deepEqual(await findPeers(setup, [nodeThatIs(NodeStatusState.DOWN)], logins), []);
  assert.match(lines.join(''), /warning: .*neither tested nor opened.*: three\n$/);
});

for (const [ip, restarts] of [
  ['10.0.0.1', false],
  ['10.0.0.2', true],
] as const) {
  test(`[SET2] a node that was set up by hand restarts only for another address: ${ip}`, async (t) => {
    const { setup, lines } = await setUp(t, `--advertise-addr=${ip}`);
    const host = {
      ...networkIn(`own=${ip} lan`),
      name: 'h',
      ssh: undefined,
      shell: async () => '',
    };
    const node = nodeThatIs(NodeStatusState.READY);
    await correctAddress(setup, {
      host,
      facts: factsIn('active=worker'),
      node,
      peers: [],
      status: () => assert.fail(),
    });
    assert.equal(lines.join('').includes('restarting'), restarts);
  });
}

const hostAt = (ip: string) => ({
  ...networkIn(`own=${ip} lan`),
  name: 'h',
  ssh: undefined,
  shell: async () => 'SKEIN_OPTIONS="--advertise-remote-api 10.0.0.7:2377"',
});

test('[SET33] an address that the host has lost is named at once, and again after the wait', async (t) => {
  const { setup, lines } = await setUp(t, '--timeout=1ms');
  await suspectAddress(setup, hostAt('10.0.0.7'), factsIn('active=manager'));
  assert.equal(lines.length, 0);
  await suspectAddress(setup, hostAt('10.0.0.2'), factsIn('active=manager'));
  const cause = /advertises 10.0.0.7, but the host has 10.0.0.2; .*--advertise-addr/;
  assert.match(lines.join(''), cause);
  await assert.rejects(
    setup.untilReady('manager', async () => undefined),
    cause,
  );
});

test('[SET2] a manager does not restart for a new address while the quorum needs it', async (t) => {
  const { setup, lines } = await setUp(t, '--advertise-addr=10.0.0.2');
  const [manager = {}, ...others] = [1n, 2n, 3n].map((raftId) => ({
    nodeId: `m${raftId}`,
    raftId,
    leader: 1n,
  }));
  const move = (id: string, down: readonly string[]) => {
    const peers = others.map((member) =>
      down.includes(member.nodeId) ? { member } : { member, manager: member },
    );
    return correctAddress(setup, {
      host: hostAt('10.0.0.2'),
      facts: factsIn('active=manager'),
      node: Node.create({ id, managerStatus: {} }),
      peers: [],
      status: async () => StatusResponse.create({ manager, peers }),
    });
  };
  await assert.rejects(move('m2', ['m3']), /would lose quorum.*: m3/);
  assert.equal(lines.length, 0);
  await move('m2', []);
  await move('m3', ['m3']);
  await move('m1', ['m2', 'm3']);
  assert.equal(lines.filter((line) => line.includes('restarting')).length, 3);
});
