/** A real bridge and firewall, in network and mount namespaces that only their test has. */
import { describe, test } from 'node:test';
import { missingCommands } from '../../../../../../test/support/run.ts';
import { run } from '../../../../../shared/host/run.ts';

const skip =
  (process.getuid?.() !== 0 || missingCommands('ip', 'nft', 'iptables', 'unshare').length > 0) &&
  'needs root, ip, nft, iptables and unshare';

const PRELUDE = `
  import assert from 'node:assert/strict';
  import { execSync } from 'node:child_process';
  import { until } from '../../../../../../test/support/until.ts';
  import { forwardFinding } from '../../../../../main/status/problems/nodes/forward-blocked.ts';
  import { filterBridge } from '../../../../mesh/bridge-netfilter.ts';
  import { areCutApart } from './bridge-probe.ts';
  import { ForwardCheck } from './forward-check.ts';
  const sh = (command) => execSync('set -e; ' + command);
  sh('mount -t tmpfs none /run; iptables -N DOCKER-USER; iptables -A FORWARD -j DOCKER-USER');
  sh('ip link add br-1 up type bridge; ip address add 10.0.0.1/24 dev br-1');
  await filterBridge('br-1');
  const members = [2, 3].map((n) => {
    sh('n=' + n + '; ip netns add c$n; ip link add v$n up master br-1 type veth peer name eth0 netns c$n;' +
      'ip -n c$n address add 10.0.0.$n/24 dev eth0; ip -n c$n link set eth0 up');
    return { namespace: '/run/netns/c' + n, address: '10.0.0.' + n };
  });
  await until('the bridge forwards', 60_000, () => areCutApart(...members).then((isCut) => !isCut, () => false));
  const Containers = Object.fromEntries(members.map((each) => [each.namespace, { IPv4Address: each.address + '/24' }]));
  let listings = 0;
  const docker = {
    listNetworks: async () => { listings += 1; return [{ Id: '1' }]; },
    getNetwork: () => ({ inspect: async () => ({ Containers }) }),
    getContainer: (SandboxKey) => ({ inspect: async () => ({ NetworkSettings: { SandboxKey } }) }),
  };
  const check = new ForwardCheck(docker, console);
`;

async function onHost(script: string): Promise<void> {
  const node = [process.execPath, '--input-type=module', '-e', PRELUDE + script];
  await run('unshare', ['--net', '--mount', ...node], {
    cwd: import.meta.dirname,
    timeoutMs: 120_000,
  });
}

const FIREWALLS = {
  'an nftables policy':
    "nft 'table inet own { chain pass { type filter hook forward priority 0; policy drop; }; }'",
  'a rejection in DOCKER-USER': 'iptables -A DOCKER-USER -j REJECT',
};

describe('forward rules', { skip, concurrency: true }, () => {
  for (const [title, command] of Object.entries(FIREWALLS)) {
    test(`[DOC170] ${title} that is added later is reported until the advice is followed`, () =>
      onHost(`
        assert.deepEqual([await check.plugins(2), await check.plugins(2), listings], [[], [], 1]);
        sh(${JSON.stringify(command)});
        const { name } = await until('it is reported', 60_000, async () => (await check.plugins(2))[0]);
        sh(forwardFinding(name).command.replace('ssh root@HOST', 'sh -ec'));
        await until('it has ended', 60_000, async () => (await check.plugins(2)).length === 0);
        assert.equal(await areCutApart(...members), false);
      `));
  }

  test("[DOC170] the containers' own firewalls are not taken for the host's", () =>
    onHost(`
      for (const [chain, error] of [['INPUT', /receives no datagrams/], ['OUTPUT', /EPERM/]]) {
        for (const { namespace } of members) sh('nsenter --net=' + namespace + ' iptables -P ' + chain + ' DROP');
        await assert.rejects(areCutApart(...members), error);
      }
      assert.deepEqual(await check.plugins(2), []);
    `));
});
