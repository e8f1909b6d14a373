import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Parser } from '@oclif/core';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { socket, useCluster } from '../../commands/testing/typed.ts';
import { localSsh } from '../../cluster/ssh/testing/local-ssh.ts';
import { withCluster } from '../connection.ts';
import { factsIn } from './facts.ts';
import { networkIn } from './host-network.ts';
import { HostSetup, setupFlags } from './host-setup.ts';
import { redirect, redirectWorkers } from './redirect.ts';

useCluster();

const [OLD, NEW] = ['10.0.0.2:2377', '10.0.0.9:2377'];
const fileWith = (address: string): string =>
  `SKEIN_OPTIONS="--join-addr ${address} --label a=b"\nSKEIN_ADVERTISE_ADDR=10.0.0.3\n`;
const managerAt = (addr: string): Node => Node.create({ id: 'node1', managerStatus: { addr } });

/** Its host records the input of each script, and runs none. */
async function setUp(t: TestContext) {
  const { address, directory } = localSsh(t, { login: 'cat >>input; echo skein-script-output' });
  const { flags } = await Parser.parse([], { flags: setupFlags });
  return { directory, setup: new HostSetup(address.text, flags, () => undefined) };
}

test('[SET35] only a join address that does not work is replaced, and other settings stay', async (t) => {
  const { setup, directory } = await setUp(t);
  for (const [address, outcome] of [
    [OLD, 'open'],
    [NEW, 'silent'],
    [OLD, 'silent'],
  ] as const) {
    const shell = async (_: string, action: string) =>
      action === 'test a port' ? outcome : fileWith(address);
    await redirect(
      setup,
      { ...networkIn(''), name: 'h', ssh: undefined, shell },
      factsIn('active=worker'),
      NEW,
    );
  }
  assert.equal(readFileSync(join(directory, 'input'), 'utf8'), fileWith(NEW));
});

test('[SET35] a worker that cannot be told is named, unless the old address remains', async (t) => {
  const { setup } = await setUp(t);
  const move = { host: networkIn(''), before: managerAt(OLD), after: managerAt(NEW), hosts: {} };
  await withCluster(socket.path, async ({ control }) => {
    const lines = async (change: object) =>
      (await redirectWorkers(setup, control, { ...move, ...change })).join();
    assert.match(await lines({}), /^w1 .*no login.*"skein node add /);
    assert.match(await lines({ hosts: { node2: setup.address.text } }), /no longer on ssh:/);
    assert.equal(await lines({ host: networkIn('own=10.0.0.2 lan') }), '');
    assert.equal(await lines({ before: managerAt(NEW) }), '');
  });
});
