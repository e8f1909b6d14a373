/** A node's process is frozen for longer than the manager's kernel keeps a closed link. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';

const skip = spawnSync('unshare', ['--net', 'true']).status !== 0 && 'needs root';

const from = (path: string): string => JSON.stringify(import.meta.resolve(path));

const SHORT_TIMES = `
  import { LINK } from ${from('../rpc/connection.ts')};
  LINK.keepaliveMs = 1000;
  LINK.silence = { checkMs: 100, probeMs: 300, hostMs: 1000, processMs: 1500 };`;

const NODE = `${SHORT_TIMES}
  import { silentLog as log } from ${from('../../log.ts')};
  import { implement } from ${from('../rpc/service.ts')};
  import { ManagerLinks } from ${from('./manager-links.ts')};
  const { identity, address } = JSON.parse(process.argv[1]);
  const services = [implement('CA', { GetRootCACertificate: () => ({ certificate: Buffer.alloc(1) }) })];
  new ManagerLinks({ services, identity: () => identity, randBelow: () => 0, log }).setManagers([address]);
  setInterval(() => undefined, 60_000);`;

const MANAGER = `${SHORT_TIMES}
  import { execSync, spawn } from 'node:child_process';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { linkChange, linked } from ${from('./testing/linked.ts')};
  execSync('ip link set lo up; sysctl -qw net.ipv4.tcp_fin_timeout=1');
  const { links, cluster, listener: { address } } = await linked();
  const credentials = await cluster.member('n', 'swarm-worker');
  const identity = { nodeId: 'n', organization: cluster.organization, roles: [], credentials };
  const args = ['--input-type=module', '-e', ${JSON.stringify(NODE)}, JSON.stringify({ identity, address })];
  const node = spawn(process.execPath, args, { stdio: 'inherit' });
  await linkChange(links, 'n');
  node.kill('SIGSTOP');
  await links.askAll(['n'], 'CA', (client, options) => client.GetRootCACertificate({}, options), { timeoutMs: 60_000 });
  while (execSync('ss -Htn').length > 0) await sleep(200);
  console.log(links.list().length);
  node.kill('SIGCONT');
  await linkChange(links, 'n');
  console.log(links.list().length);
  process.exit();`;

test('[LNK3] a node that was frozen during a call opens its link again', { skip }, () => {
  const flags = ['--net', '--pid', '--fork', '--mount-proc', '--kill-child'];
  const manager = [process.execPath, '--input-type=module', '-e', MANAGER];
  const options = { encoding: 'utf8', timeout: 120_000, killSignal: 'SIGKILL' } as const;
  assert.equal(execFileSync('unshare', [...flags, ...manager], options), '0\n1\n');
});
