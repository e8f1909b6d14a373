/**
 * Starts the setups that `traffic` compares. Each is nginx in a container, with a published port, a
 * DNS name and an HTTPS proxy.
 */
import { spawn } from 'node:child_process';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Hosts, WAIT_MS } from '../../test/support/hosts.ts';
import { imagesDirectory } from '../../test/support/images.ts';
import type { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';
import { caddy, HOST, writeCertificate } from '../edge/proxies.ts';
import { allProcesses, withDescendants } from '../peers/processes.ts';
import { requireProgram } from '../support/programs.ts';

export type Side = {
  readonly name: string;
  /** `ADDRESS:PORT` of the published port, and of the HTTPS proxy. */
  readonly published: string;
  readonly https: string;
  /** The process ID of Skein's daemon, or of Caddy. */
  readonly proxyPid: number;
  readonly enginePid: number;
  readonly containerPid: number;
};

export const SERVICE = 'web';
const IMAGE = 'nginx:stable-alpine';
const NGINX = 'events {} http { access_log off; sendfile on; server { listen 80; root /site; } }';
const COMMAND = ['nginx', '-c', '/site/nginx.conf', '-g', 'daemon off; user nginx;'];

export const processesOf = (pid: number): number[] => withDescendants(pid, allProcesses());

const siteOf = ({ directory }: Hosts): string => join(directory, 'site');

export async function startHost(undo: Undo, binary: string | undefined): Promise<Hosts> {
  const options = { undo, names: ['host'], images: false, docker: '28' } as const;
  const hosts = await Hosts.start({ ...options, ...(binary && { binary }) });
  await hosts.manager.engine.docker('load', `--input=${join(imagesDirectory(), 'nginx.tar')}`);
  const files = { 'nginx.conf': NGINX, small: Buffer.alloc(1024), large: Buffer.alloc(1 << 20) };
  mkdirSync(siteOf(hosts));
  for (const [name, data] of Object.entries(files)) writeFileSync(join(siteOf(hosts), name), data);
  for (const name of ['.', ...Object.keys(files)]) chmodSync(join(siteOf(hosts), name), 0o755);
  return hosts;
}

async function containerOf({ manager: { engine } }: Hosts, id: string) {
  const format = '--format={{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}';
  const [pid, address] = (await engine.docker('inspect', format, id)).split(' ');
  return { address, pids: { containerPid: Number(pid), enginePid: engine.pid } };
}

export async function skeinSide(name: string, hosts: Hosts): Promise<Side> {
  const { engine, namespace } = hosts.manager;
  const service = {
    image: IMAGE,
    command: COMMAND,
    ports: ['8080:80'],
    volumes: [`${siteOf(hosts)}:/site:ro`],
    'x-skein': { routes: [`${HOST}:80`] },
  };
  const file = join(hosts.directory, 'project', 'compose.yaml');
  mkdirSync(join(hosts.directory, 'project'));
  writeFileSync(file, JSON.stringify({ services: { [SERVICE]: service } }));
  await hosts.skein('stack', 'deploy', '--detach', '--resolve-image=never', '-c', file, 'bench');
  const id = await until(
    'the task runs',
    WAIT_MS,
    async () => (await engine.docker('ps', '-q')) || undefined,
  );
  return {
    name,
    published: `${namespace.address}:8080`,
    https: `${namespace.address}:443`,
    proxyPid: Number(hosts.node(hosts.manager)?.pid),
    ...(await containerOf(hosts, id)).pids,
  };
}

/** `docker run -p` and Caddy, on a host that also has a node. */
export async function dockerSide(undo: Undo, hosts: Hosts): Promise<Side> {
  const { directory } = hosts;
  const { engine, namespace } = hosts.manager;
  await engine.docker('network', 'create', '--subnet=172.31.254.0/24', 'plain');
  const flags = [
    `--name=${SERVICE}`,
    '--network=plain',
    '-p9080:80',
    `-v${siteOf(hosts)}:/site:ro`,
  ];
  await engine.docker('run', '--detach', ...flags, IMAGE, ...COMMAND);
  const { address, pids } = await containerOf(hosts, SERVICE);
  await writeCertificate(directory);
  const args = caddy({ directory, port: 9443, task: `${address}:80` }, namespace.address);
  const child = spawn('env', [...namespace.prefix, requireProgram('caddy'), ...args], {
    stdio: 'ignore',
    env: { PATH: process.env['PATH'], HOME: directory },
  });
  undo.add('stop caddy', () => void child.kill('SIGKILL'));
  return {
    name: 'docker',
    published: `${namespace.address}:9080`,
    https: `${namespace.address}:9443`,
    proxyPid: Number(child.pid),
    ...pids,
  };
}
