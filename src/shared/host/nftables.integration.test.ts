/** Skein's tables with the real nft, in several versions. Each runs in a network namespace of its own. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../test/support/long.ts';
import { NEW_PROGRAMS, OLD_PROGRAMS } from '../../../test/support/program-versions.ts';

const whyNot =
  spawnSync('unshare', ['--net', 'nft', 'list', 'tables']).status !== 0 && 'needs root and nft';

const from = (path: string): string => JSON.stringify(import.meta.resolve(path));

const PLAN = `
  import { VirtualIpPlan } from ${from('../../workers/mesh/core/virtual-ip-plan.ts')};
  import { tableChanges, tableContent } from ${from('../../workers/mesh/core/virtual-ip-rules.ts')};
  const plan = new VirtualIpPlan();
  const earlier = plan.virtualIps.watch();
  const serve = (serviceId, address, state = { isHealthy: true }) => {
    plan.setService({ serviceId, name: serviceId, address: serviceId, peer: true, singlePeer: true });
    plan.setMember(address, { taskId: address, serviceId, names: [], address, ...state });
  };
  const rules = () => {
    plan.commit();
    const { virtualIps, starting } = plan;
    return { source: '10.0.0.1', attachments: ['10.0.0.1'], virtualIps: virtualIps.values, starting, keepsSource: true };
  };
  const update = async () => {
    await runNft(['-f', '-'], tableChanges('ip skein_vip_a', rules(), earlier));
    earlier.clear();
  };
`;

/** Prints how many tasks get no connection in one round, as a service grows past one group and shrinks again. */
const BALANCE = `
  import { execSync } from 'node:child_process';
  import { once } from 'node:events';
  import { connect, createServer } from 'node:net';
  import { runNft } from ${from('./nft.ts')};
  ${PLAN}
  execSync('ip link set lo up && ip address add 10.0.0.1/8 dev lo');
  const addressOf = (n) => '10.2.' + (n % 7) + '.' + Math.floor(n / 7);
  const server = createServer().listen(80, '0.0.0.0');
  const output = 'chain output { type nat hook output priority -110; ip daddr vmap @services; }';
  await runNft(['-f', '-'], 'table ip skein_vip_a {\\n' + tableContent('lo', rules()) + '\\n' + output + '\\n}');
  for (const count of [300, 299, 5]) {
    for (let n = 0; n < 300; n += 1) serve('10.1.0.1', addressOf(n), { isHealthy: n < count });
    await update();
    const missed = new Set(Array.from({ length: count }, (_, n) => addressOf(n)));
    for (let n = 0; n < count; n += 1) {
      const client = connect(80, '10.1.0.1');
      const [socket] = await once(server, 'connection');
      missed.delete(socket.localAddress);
      for (const one of [client, socket]) one.destroy();
    }
    const groups = (await runNft(['list', 'chains'])).match(/_group/g) ?? [];
    console.log(missed.size, 'missed,', groups.length, 'groups');
  }
  server.close();
`;

const SCRIPT = `
  import { runNft } from ${from('./nft.ts')};
  import { Nftables } from ${from('./nftables.ts')};
  import { guardTable, sourcesTable } from ${from('../../workers/mesh/core/guard-rules.ts')};
  import { DnsRedirects } from ${from('../../workers/mesh/dns-redirects.ts')};
  import { clampMss } from ${from('../../workers/tasks/executors/docker/networks/mss-clamp.ts')};
  ${PLAN}
  for (let n = 0; n < 20; n += 1) serve('10.1.0.' + n, '10.2.0.' + n);
  const nftables = new Nftables();
  const onProblem = (problem) => { throw new Error(problem); };
  const write = (name, content) => nftables.table(name, { content: () => content, onProblem }).write();
  await write('inet skein_guard_a', guardTable(['docker0', 'br-0123456789ab']));
  await write('inet skein_sources', sourcesTable([]));
  await write('inet skein_sources', sourcesTable(['10.0.0.1/32', '10.0.0.0/16', '10.1.0.0/32', '::1/128']));
  // More than a pipe holds, and text that a shell would expand.
  await write('ip skein_vip_a', tableContent('lo', rules()) + '\\n# $(echo; echo bad)'.repeat(5000));
  serve('10.1.0.1', '10.2.0.1', { isHealthy: false, isStarting: true });
  await write('ip skein_vip_a', tableContent('lo', rules()));
  earlier.clear();
  serve('10.1.0.1', '10.2.0.1');
  serve('10.1.0.2', '10.2.0.2', { isHealthy: false, isStarting: true });
  await update();
  serve('10.1.0.20', '10.2.0.20');
  await update();
  await clampMss({ id: 'a', ipam: { configs: [{ subnet: '10.0.0.0/24' }] } }, 1400);
  await new DnsRedirects(nftables, onProblem).add({ networkId: 'a', gateway: '10.0.0.1', device: 'a' });
  console.log(await runNft(['list', 'ruleset']));
  await nftables.close();
`;

const HOST = { name: 'the host', directory: '/usr/sbin', skip: false };

for (const { name, directory, skip } of [OLD_PROGRAMS, HOST, NEW_PROGRAMS]) {
  const output = (script: string): string =>
    execFileSync('unshare', ['--net', process.execPath, '--input-type=module', '-e', script], {
      encoding: 'utf8',
      timeout: 120_000,
      env: { ...process.env, PATH: `${directory}:${process.env['PATH']}` },
    });

  if (RUNS_LONG || name === HOST.name) {
    test(`[VIP30] the nft of ${name} balances across groups`, { skip: whyNot || skip }, () => {
      const rounds = ['0 missed, 64 groups', '0 missed, 64 groups', '0 missed, 0 groups'];
      assert.deepEqual(output(BALANCE).trim().split('\n'), rounds);
    });
  }

  test(`[NFT4] the nft of ${name} loads every table`, { skip: whyNot || skip }, () => {
    const ruleset = output(SCRIPT);
    assert.deepEqual(ruleset.match(/(?<=^table \w+ skein_)[a-z]+/gm), [
      'guard',
      'sources',
      'vip',
      'mss',
      'vip',
    ]);
    assert.match(ruleset, /10\.2\.0\.20\b/);
  });
}
