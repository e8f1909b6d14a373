/** With the real kernel, in a network namespace of its own, and without an engine. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';

const PROBE = '--net ip link add probe type vxlan id 1 dstport 1';
const skip = spawnSync('unshare', PROBE.split(' ')).status !== 0 && 'needs root, ip and VXLAN';

const from = (path: string): string => JSON.stringify(import.meta.resolve(path));

const SCRIPT = `
  import { execSync } from 'node:child_process';
  import { mock } from 'node:test';
  import { Cancellation } from ${from('../../../../../shared/host/tasks/cancellation.ts')};
  import { VXLAN_LIST_OPTION } from ${from('../../../../../shared/model/networks/networks.ts')};
  import { Task } from ${from('../../../../../shared/wire/gen/objects.ts')};
  import { EngineNetworks } from ${from('./networks.ts')};
  mock.timers.enable({ apis: ['setInterval'] });
  let served = Promise.withResolvers();
  const networks = new EngineNetworks({
    docker: { listNetworks: async () => [], getNetwork: () => ({ inspect: async () => ({ Id: 'a' }) }) },
    log: { info() {}, warn: (_, text) => console.log(text) },
    names: { announce() {}, serve: async ({ tunnel }) => served.resolve(tunnel) },
  });
  const network = { id: 'n', driverState: { name: 'overlay', options: { [VXLAN_LIST_OPTION]: '4097' } } };
  execSync('ip link add br-a type bridge');
  await networks.ensure(Task.create({ networks: [{ network }] }), new Cancellation());
  mock.timers.tick(60_000);
  for (const change of ['del skvxn', 'set skvxn down', 'set skvxn nomaster']) {
    served = Promise.withResolvers();
    execSync('ip link ' + change);
    const pause = () => new Promise((resolve) => setTimeout(resolve, 20));
    do mock.timers.tick(10_000); while (!(await Promise.race([served.promise, pause()])));
    console.log(execSync('ip -o link show up dev ' + await served.promise).toString().trim());
    await new Promise(setImmediate);
  }
  execSync('ip link del br-a; ip link del skvxn');
  mock.timers.tick(60_000);
`;

test(
  '[DOC103] a deleted or disabled tunnel is created again, unless its bridge is gone',
  { skip },
  () => {
    const command = ['--net', process.execPath, '--input-type=module', '-e', SCRIPT];
    assert.match(
      execFileSync('unshare', command, { encoding: 'utf8', timeout: 120_000 }),
      /^(?:a network's tunnel was deleted.*\n\d+: skvxn: .* master br-a .*\n){3}$/,
    );
  },
);
