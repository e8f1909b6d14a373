/** A laptop and two servers, with the same delay and rate between any two of them. */
import { readFileSync } from 'node:fs';
import { shellQuote } from '../../src/shared/kit/shell-quote.ts';
import { LabNetwork } from '../../test/support/lab-network.ts';
import { bootLaptop, type Laptop, SETUP } from '../../test/support/laptop.ts';
import type { Latency } from '../../test/support/latency.ts';
import type { SshHost } from '../../test/support/ssh-hosts.ts';
import { Swarm } from '../../test/support/swarm.ts';
import type { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';

export const WAIT_MS = 600_000;
export const IMAGE = 'node:26-alpine';
export const DEPLOY = './skein stack deploy --resolve-image=never --timeout=10m';

/** Answers an upload with its digest, and anything else with the file /tmp/data. */
const SERVER = `require('http').createServer(async (request, response) => {
  if (request.method !== 'PUT') return require('fs').createReadStream('/tmp/data').on('error', () => response.end()).pipe(response);
  const hash = require('crypto').createHash('sha256');
  for await (const chunk of request) hash.update(chunk);
  response.end(hash.digest('hex'));
}).listen(8000)`;

export type Role = 'manager' | 'worker';

export const swarmOf = (host: SshHost): Swarm => new Swarm(host.pathOf('/run/skein.sock'));

export class Site {
  readonly laptop: SshHost;
  /** The leader, to which the laptop connects. */
  readonly first: SshHost;
  /** The server that runs the web service. */
  readonly second: SshHost;
  readonly skein: Laptop['skein'];
  #role: Role = 'worker';

  private constructor({ laptop, skein }: Laptop, first: SshHost, second: SshHost) {
    this.laptop = laptop;
    this.skein = skein;
    this.first = first;
    this.second = second;
  }

  static async start(undo: Undo, path: Latency, binary: string | undefined): Promise<Site> {
    const lab = await bootLaptop(undo, new LabNetwork(undo), { stack: 'site', images: [] });
    const [first, second] = await Promise.all([
      lab.addServer('first', 'node'),
      lab.addServer('second', 'node'),
    ]);
    const { laptop, skein } = lab;
    if (binary !== undefined)
      await laptop.write('skein', `#!/bin/sh\nexec ${shellQuote(binary)} "$@"\n`, '755');
    await skein('cluster', 'init', ...SETUP, `ssh://root@${first.address}`);
    await skein('node', 'add', ...SETUP, `ssh://root@${second.address}`);
    const site = new Site(lab, first, second);
    await site.writeStack('site', 'second', {
      command: ['node', '-e', SERVER],
      expose: ['8000'],
      'x-skein': { routes: ['site.test'] },
    });
    await laptop.sh(`${DEPLOY} -c site/compose.yaml site; ./skein cert root >root.pem`);
    for (const { namespace } of [laptop, first, second])
      namespace.delay({ ...path, roundTripMs: path.roundTripMs / 2 });
    return site;
  }

  /** Writes NAME/compose.yaml, with one service `app`. */
  async writeStack(name: string, node: string, keys: object): Promise<void> {
    const deploy = {
      placement: { constraints: [`node.hostname==${node}`] },
      update_config: { monitor: '1s' },
    };
    const app = { image: IMAGE, pull_policy: 'never', stop_signal: 'SIGKILL', deploy, ...keys };
    await this.laptop.write(`${name}/compose.yaml`, JSON.stringify({ services: { app } }));
  }

  /** Promotes or demotes the second server, and waits until that has taken effect. */
  async setRole(role: Role): Promise<void> {
    if (role === this.#role) return;
    this.#role = role;
    await this.first.sh(`skein node ${role === 'manager' ? 'promote' : 'demote'} second`);
    await until(`the second server is a ${role}`, WAIT_MS, async () => {
      using swarm = swarmOf(role === 'manager' ? this.second : this.first);
      const { managerStatus } = await swarm.readyNode('second', WAIT_MS);
      return (managerStatus !== undefined) === (role === 'manager');
    });
    await until('its task is reachable', WAIT_MS, () =>
      this.first.sh('skein exec site_app true </dev/null'),
    );
  }
}

/** Runs a script in the service's container, through the host's own Docker Engine. */
export async function inTask(host: SshHost, service: string, script: string): Promise<string> {
  const id = await until(
    `${service} runs`,
    WAIT_MS,
    async () => (await host.sh('docker ps -qf "name=$1"', service)).trim() || undefined,
  );
  return host.sh('docker exec "$1" sh -ec "$2"', id, script);
}

export function receivedBytes(host: SshHost): number {
  return Number(/eth0: *(\d+)/.exec(readFileSync(host.pathOf('/proc/1/net/dev'), 'utf8'))?.[1]);
}
