/**
 * What the guides assume: a laptop, and servers that have only sshd, systemd and Docker. S3, Cloudflare and the webhooks
 * are stand-ins, and the domain ends in .test, so the cluster issues the certificates.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { BACKUP_PROGRAMS } from '../backup-programs.ts';
import { CloudflareStandIn } from '../cloudflare.ts';
import { LabNetwork } from '../lab-network.ts';
import { bootLaptop, type Laptop } from '../laptop.ts';
import type { Latencies } from '../latency.ts';
import type { SshHost } from '../ssh-hosts.ts';
import type { Undo } from '../undo.ts';
import { Webhook } from '../webhook.ts';

export type GuideLab = Laptop & {
  /** They are named server1, server2 and so on, and stand for 203.0.113.1, 203.0.113.2 and so on. */
  readonly servers: readonly SshHost[];
  readonly addServers: (count: number) => Promise<void>;
  readonly cloudflare: CloudflareStandIn;
  readonly webhook: Webhook;
  /** The files with the keys and URLs of the stand-ins, by their names in the guides. */
  readonly accounts: Readonly<Record<string, string>>;
  /** Replaces the example addresses in a command or a file with the lab's. */
  readonly adapt: (text: string) => string;
};

async function startService(host: SshHost, name: string, command: string): Promise<void> {
  await host.write(`/etc/systemd/system/${name}.service`, `[Service]\nExecStart=${command}\n`);
  await host.sh('systemctl daemon-reload; systemctl start "$1"', name);
}

/** Skein sends a token without TLS only to loopback, so each server forwards a port to the stand-in. */
async function forwardLoopback(server: SshHost, { hostname, port }: URL): Promise<void> {
  await server.write(
    '/etc/forward.cjs',
    `const net = require('net');
net.createServer((client) => require('stream').pipeline(client, net.connect(${port}, '${hostname}'), client, () => {})).listen(${port}, '127.0.0.1');`,
  );
  await startService(server, 'forward', `${process.execPath} /etc/forward.cjs`);
}

/** The server must forward the port of `api` from its loopback address. */
export type BootServer = (laptop: Laptop, name: string, api: URL) => Promise<SshHost>;

export const bareServerWith =
  (...images: readonly string[]): BootServer =>
  async ({ addServer }, name, api) => {
    const server = await addServer(name, ...images);
    await forwardLoopback(server, api);
    return server;
  };

export async function bootGuideLab(
  undo: Undo,
  serverCount: number,
  latencies: Latencies = {},
  { bootServer = bareServerWith('postgres'), images = ['postgres', 'node'] } = {},
): Promise<GuideLab> {
  const network = new LabNetwork(undo, 'public');
  const booted = await bootLaptop(undo, network, { stack: 'shop', images, latencies });
  const { laptop } = booted;
  const webhook = await Webhook.start(network.address);
  undo.add('stop the webhook', () => webhook[Symbol.dispose]());
  const cloudflare = new CloudflareStandIn('example.test');
  undo.add('stop the DNS provider', () => cloudflare[Symbol.dispose]());
  const api = new URL(await cloudflare.listen(network.address));
  const servers: SshHost[] = [];
  async function addServers(count: number): Promise<void> {
    const names = Array.from({ length: count }, (_, at) => `server${servers.length + at + 1}`);
    servers.push(...(await Promise.all(names.map((name) => bootServer(booted, name, api)))));
  }
  await addServers(serverCount);
  await laptop.sh('mkdir -p /var/lib/s3/backups; cp skein /usr/local/bin/');
  await startService(
    laptop,
    's3',
    `${join(BACKUP_PROGRAMS, 'rclone')} serve s3 --addr ${laptop.address}:9000 --auth-key testkeyid,testsecretkey /var/lib/s3`,
  );
  const accounts = {
    's3.env': 'AWS_ACCESS_KEY_ID=testkeyid\nAWS_SECRET_ACCESS_KEY=testsecretkey\n',
    'token.txt': cloudflare.token,
    'slack-url.txt': webhook.url('/team'),
    'monitor-url.txt': webhook.url('/monitor'),
  };
  const adapt = (text: string): string =>
    text
      .replaceAll(
        /203\.0\.113\.(\d)/g,
        (_, at) => servers[Number(at) - 1]?.address ?? assert.fail(),
      )
      .replace(/cluster init|cluster apply|node add/, '$& --package=$HOME/skein --timeout=5m')
      .replace('https://s3.example.com/BUCKET', `http://${laptop.address}:9000/backups`)
      .replaceAll('example.com', 'example.test')
      .replaceAll('preview.example.net', 'preview.test')
      .replace('type: cloudflare', `$&, api_url: "http://127.0.0.1:${api.port}${api.pathname}"`);
  return { ...booted, servers, addServers, cloudflare, webhook, accounts, adapt };
}
