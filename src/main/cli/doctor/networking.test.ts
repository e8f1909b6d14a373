import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  notInstalled,
  type ProgramName,
  versionProblem,
} from '../../../shared/model/nodes/programs.ts';
import { NodeVolumeAbilities } from '../../../shared/wire/gen/volumes.ts';
import { nodePorts, type Probes } from './node-ports.ts';
import { type Host, programs, user, triedPrograms, wireGuard } from './programs.ts';

const without = (...missing: readonly string[]): Host => ({
  isRoot: !missing.includes('root'),
  hasProgram: (name) => !missing.includes(name),
  hasModule: (name) => !missing.includes(name),
});

test('a missing program is named with its package and its consequence', () => {
  assert.equal(programs(without()).state, 'good');
  const { state, text, advice } = programs(without('nft', 'wg'));
  assert.deepEqual([state, text], ['weak', 'missing: nft, wg']);
  assert.match(
    advice,
    /^apt-get install nftables wireguard-tools \(without nft, there are no virtual IPs.*encrypted/,
  );
  assert.match(advice, /containers can reach the tunnel ports/);
  assert.match(user(without('root')).advice, /no virtual IPs, names resolve to task addresses/);
  assert.equal(wireGuard(without()).state, 'good');
  assert.match(wireGuard(without('wireguard')).text, /^wireguard-go/);
  assert.match(wireGuard(without('wireguard', 'wireguard-go')).advice, /cannot span/);
});

/** A host with a plain and an encrypted network. Only the plain one's bridge has an address of its own. */
function probes(...answering: readonly string[]): Probes {
  const outputs: Record<string, string> = {
    'ip -o link': [
      '4: br-a: <UP> mtu 1450 \\ link/ether 02:42:0a:00:01:05 brd ff:ff:ff:ff:ff:ff',
      '5: skvxa: <UP> mtu 1500 master br-a \\ link/ether 52:00:00:00:00:01 brd ff:ff:ff:ff:ff:ff',
      '6: br-b: <UP> mtu 1370 \\ link/ether 02:42:99:99:99:99 brd ff:ff:ff:ff:ff:ff',
      '7: skvxb: <UP> mtu 1500 master br-b \\ link/ether 52:00:00:00:00:02 link-netns skein-1',
    ].join('\n'),
    'ip -o -4 address': '4: br-a    inet 10.0.1.5/32 scope global br-a',
    'bridge fdb show dev skvxa':
      '02:42:0a:00:01:07 dst 192.0.2.2 self permanent\n02:42:0a:00:01:08 dst 192.0.2.2 self permanent\n',
    'bridge fdb show dev skvxb': '02:42:0a:00:02:07 dst 192.0.2.2 self permanent\n',
  };
  return {
    output: (...words) => outputs[words.join(' ')] ?? '',
    dial: async ({ host, port, localAddress = '' }) => {
      if (!answering.includes(`${localAddress}>${host}:${port}`)) return 'silent';
      return localAddress === '' ? 'open' : 'refused';
    },
  };
}

test('a port is open if anything behind it answers, and is not called open without a test', async () => {
  const [mesh, container] = ['>192.0.2.2:7947', '10.0.1.5>10.0.1.8:9'];
  const textOf = async (...answering: readonly string[]): Promise<string> =>
    (await nodePorts(undefined, probes(...answering))).text;
  assert.equal(await textOf(mesh, container), 'open: TCP 7947, UDP 7947; not tested: UDP 7948');
  assert.equal(await textOf(mesh), 'unreachable: UDP 7947 on 192.0.2.2');
  assert.equal(await textOf(container), 'unreachable: TCP 7947 on 192.0.2.2');
  const listed = await nodePorts([{ host: '192.0.2.3', port: 8000 }], probes(container));
  assert.deepEqual([listed.state, listed.text], ['weak', 'unreachable: TCP 8000 on 192.0.2.3']);
  const alone = await nodePorts(undefined, { ...probes(), output: () => '' });
  assert.match(alone.text, /^not tested/);
});

const tried = (name: ProgramName, version: string, problem = '') => ({ name, version, problem });
const RESTIC = tried('restic', '0.14.0');

const node = (hostname: string, hasRestic: boolean) =>
  NodeVolumeAbilities.create({ hostname, abilities: { hasRsync: true, hasRestic } });

test('the nodes that lack a program for volumes are named', () => {
  assert.equal(triedPrograms([tried('rsync', '3.2.7'), RESTIC], [node('a', true)]).state, 'good');
  const { state, text, advice } = triedPrograms(
    [tried('rsync', '', notInstalled('rsync')), RESTIC],
    [node('a', true), node('b', false)],
  );
  assert.deepEqual([state, text], ['weak', 'missing: rsync on this host; restic on b']);
  assert.match(
    advice,
    /^apt-get install rsync restic \(without rsync, .* backed up or restored\)$/,
  );
});

test('[PRG4] doctor shows the versions, and names the nodes with one that is unusable', () => {
  const reporting = (hostname: string, version: string) => {
    const abilities = { programs: [tried('restic', version, versionProblem('restic', version))] };
    return NodeVolumeAbilities.create({ hostname, abilities });
  };
  assert.equal(triedPrograms([RESTIC], [reporting('a', '0.14.0')]).text, 'restic 0.14.0');
  assert.deepEqual(triedPrograms([RESTIC], [reporting('a', '0.18.1'), node('old', true)]), {
    state: 'good',
    text: 'restic 0.14.0 on this host; restic 0.18.1 on a; restic of unknown version on old',
    advice: '',
  });
  const { state, text, advice } = triedPrograms([RESTIC], [reporting('a', '0.12.1')]);
  assert.deepEqual([state, text], ['weak', 'unusable: restic 0.12.1 on a']);
  assert.match(advice, /^restic 0\.12\.1 is too old, and Skein needs 0\.14\.0 or newer; install a/);
  assert.equal(triedPrograms([tried('nft', '1.0.9')], [node('old', true)]).text, 'nft 1.0.9');
});
