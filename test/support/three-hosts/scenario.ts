/** Three managers for a script that `launch.ts` has started in its own namespaces. All hosts end with the script. */
import assert from 'node:assert/strict';
import { inspect } from 'node:util';
import { hostTemplate } from '../../chaos/real/lab/cache.ts';
import { joinCgroup } from '../../chaos/real/lab/cgroups.ts';
import { createNetwork, Host, type RunPaths } from '../../chaos/real/lab/host.ts';
import { shell } from '../../chaos/real/lab/shell.ts';
import { HOST_NAMES } from '../../chaos/real/observations.ts';
import { imagesDirectory } from '../images.ts';
import { until } from '../until.ts';

export const WAIT_MS = 300_000;

export const options: RunPaths & { readonly binary: string; readonly fault: string } = JSON.parse(
  process.argv[2] ?? '',
);
assert.equal(process.ppid, 1, 'cannot run outside a namespace');
joinCgroup(options.cgroup);
await createNetwork();
export const hosts = HOST_NAMES.map((name) => new Host(name, options, options.binary));
/** The host that takes the commands. */
let manager = hosts[0] ?? assert.fail();

export const skein = (...words: readonly string[]): Promise<string> =>
  manager.shell(
    `cd '${options.work}'; timeout ${WAIT_MS / 1000} '${options.binary}' ${words.join(' ')}`,
  );

export function sendCommandsTo(host: Host): void {
  manager = host;
}

export const print = (line: string): boolean => process.stdout.write(`${line}\n`);

async function startCluster(): Promise<void> {
  const template = await hostTemplate(manager);
  await Promise.all(
    hosts.map(async (host) => {
      await shell(`cp ${template}/*.ext4 '${host.directory}'`);
      await host.powerOn();
      await host.shell(
        `for image in node redis; do docker load -i ${imagesDirectory()}/$image.tar; done`,
      );
    }),
  );
  manager.flags = ['--default-addr-pool=10.64.128.0/17'];
  manager.skein.start();
  const token = await until('the cluster exists', WAIT_MS, () => skein('cluster token -q manager'));
  for (const host of hosts.slice(1)) {
    host.flags = [`--join-addr=${manager.address}:2377`, `--join-token=${token}`];
    host.skein.start();
  }
  await until(
    'all nodes are ready',
    WAIT_MS,
    async () => (await skein('node ls')).match(/ ready /g)?.length === hosts.length,
  );
}

export async function homeOf(volume: string): Promise<Host> {
  const name = await skein(`volume ls --filter=name=${volume} --format={{.Node}}`);
  return hosts.find((host) => host.name === name) ?? assert.fail(`${volume} is on "${name}"`);
}

export async function runScenario(stack: string, scenario: () => Promise<void>): Promise<never> {
  try {
    await startCluster();
    await scenario();
  } catch (error) {
    print(inspect(error));
    for (const table of ['node ls', `stack ps --no-trunc ${stack}`, 'volume ls', 'problems']) {
      const { stdout, stderr } = await manager.command(...table.split(' '));
      print(stdout + stderr);
    }
    process.exitCode = 1;
  }
  process.exit();
}
