import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Parser } from '@oclif/core';
import { Cluster, Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole, NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { testCluster } from '../../cluster/ca/testing/identities.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { localSsh } from '../../cluster/ssh/testing/local-ssh.ts';
import { type Facts, factsIn } from './facts.ts';
import { networkIn } from './host-network.ts';
import { HostSetup, setupFlags } from './host-setup.ts';
import { mustRejoin, rejoin } from './rejoin.ts';
import { JOINING_NOTE } from './units.ts';

const DAY_MS = 86_400_000;
const { member } = await testCluster();
const certificateOf = async (role: Role): Promise<Buffer> =>
  Buffer.from((await member('n', role)).certificatePem);
const certificate = await certificateOf(Role.WORKER);
const node = Node.create({ id: 'n', certificate: { certificate } });
const factsWith = (pem: Buffer, unit = 'active=worker'): Facts =>
  factsIn(`certificate=${pem.toString('base64')}\n${unit}`);

const onDay = (day: number, pem = certificate): Facts =>
  factsWith(pem, `active=worker\nnow=${Math.floor((Date.now() + day * DAY_MS) / 1000)}`);

test('[SET120] only a worker that is down and has an expired certificate needs a token', async () => {
  const ready = Node.create({ ...node, status: { state: NodeStatusState.READY } });
  assert.equal(mustRejoin(onDay(91), node), true);
  assert.equal(mustRejoin(onDay(89), node), false);
  assert.equal(mustRejoin(onDay(91), ready), false);
  const ofManager = onDay(91, await certificateOf(Role.MANAGER));
  assert.equal(mustRejoin(ofManager, node), false);
});

const shell = async (): Promise<string> => 'SKEIN_OPTIONS="--label a=b"\n';

/** Its host records the input of each script, and runs none. */
async function setUp(t: TestContext) {
  const { address, directory } = localSsh(t, { login: 'cat >input; echo skein-script-output' });
  const { flags } = await Parser.parse([], { flags: setupFlags });
  const setup = new HostSetup(address.text, flags, () => undefined);
  const host = { ...networkIn(''), name: 'h', ssh: undefined, shell };
  const cluster = Cluster.create({ rootCa: { joinTokens: { worker: 'W', manager: 'M' } } });
  return {
    input: join(directory, 'input'),
    run: (facts: Facts, recorded = node): Promise<void> =>
      rejoin(setup, { host, facts, node: recorded, cluster, address: '10.0.0.2:2377' }),
  };
}

test('[SET120] a node that joins again keeps its options, and gets the token of its current role', async (t) => {
  const { input, run } = await setUp(t);
  const lines = `SKEIN_OPTIONS="--label a=b --join-addr 10.0.0.2:2377"\n${JOINING_NOTE}\n`;
  await run(factsWith(certificate));
  assert.equal(readFileSync(input, 'utf8'), `${lines}SKEIN_JOIN_TOKEN=W\n`);
  await run(factsWith(certificate), { ...node, role: NodeRole.MANAGER });
  assert.equal(readFileSync(input, 'utf8'), `${lines}SKEIN_JOIN_TOKEN=M\n`);
});

test('[SET121] a host with another key, or without a unit, is not changed', async (t) => {
  const { input, run } = await setUp(t);
  await assert.rejects(run(factsWith(await certificateOf(Role.WORKER))), /recorded another one/);
  await assert.rejects(run(factsWith(certificate, '')), /restart it yourself/);
  assert.equal(existsSync(input), false);
});
