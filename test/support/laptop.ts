/** A laptop with Docker, and the servers that it reaches through SSH. They have only sshd, systemd and Docker 28. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { cliDirectory, DEFAULT_CLI, whyNoCli } from '../docker-clients/clients.ts';
import { whyNoEngine } from './dockerd.ts';
import { imagesDirectory, whyNoImages } from './images.ts';
import type { LabNetwork } from './lab-network.ts';
import type { Latencies } from './latency.ts';
import { skeinCommand } from './skein-command.ts';
import { type ServerSuite, SshHost, whyNoSshHosts } from './ssh-hosts.ts';
import type { Undo } from './undo.ts';

/** The flags of `cluster init` and `node add`. */
export const SETUP = ['--package=skein', '--timeout=5m'];

export const whyNoLaptop = (): string | undefined =>
  whyNoSshHosts() ?? whyNoEngine('28') ?? whyNoImages() ?? whyNoCli();

const IMPORT_BUSYBOX = `box=$(mktemp -d); cd $box; mkdir bin tmp; cp /bin/busybox bin; chmod 755 .
  chroot . /bin/busybox --install -s /bin; tar -c . | docker import - busybox`;

/** There is no registry, so the host gets its images beforehand: those of `images.ts`, or `busybox`. */
async function installDocker(host: SshHost, images: readonly string[]): Promise<void> {
  await host.installDocker(
    join(cliDirectory(DEFAULT_CLI), 'bin/docker'),
    images
      .filter((image) => image !== 'busybox')
      .map((image) => join(imagesDirectory(), `${image}.tar`)),
  );
  if (images.includes('busybox')) await host.sh(IMPORT_BUSYBOX);
}

export type Laptop = {
  readonly laptop: SshHost;
  /** Boots a server on which the laptop can log in. */
  readonly addServer: (name: string, ...images: readonly string[]) => Promise<SshHost>;
  /** The same with a whole Debian, which has no Docker yet. The login is admin, and the default name is the suite. */
  readonly addDebian: (suite: ServerSuite, name?: string) => Promise<SshHost>;
  /** Runs `skein` on the laptop, and returns both outputs. It must exit with 0. */
  readonly skein: (...words: readonly string[]) => Promise<string>;
  /** The cluster's tables and the end of the daemon logs, for the message of a failure. */
  readonly describe: () => Promise<string>;
};

export async function bootLaptop(
  undo: Undo,
  network: LabNetwork,
  options: {
    readonly stack: string;
    readonly images: readonly string[];
    readonly latencies?: Latencies;
  },
): Promise<Laptop> {
  const laptop = await SshHost.boot('laptop', '', network, undo);
  const { latencies = {} } = options;
  if (latencies.client !== undefined) laptop.namespace.delay(latencies.client);
  await installDocker(laptop, options.images);
  const publicKey = await laptop.sh(
    'mkdir .ssh; ssh-keygen -q -t ed25519 -N "" -f .ssh/id_ed25519; cat .ssh/id_ed25519.pub',
  );
  // Stands in for the binary, so that the set-up copies only a few bytes.
  await laptop.write('skein', `#!/bin/sh\nexec ${skeinCommand().join(' ')} "$@"\n`, '755');
  const servers: SshHost[] = [];

  async function trust(server: SshHost, keyFile: string): Promise<SshHost> {
    const hostKey = await server.sh(`cat /etc/ssh/${keyFile}.pub`);
    await laptop.sh('echo "$1" >>.ssh/known_hosts', `${server.address} ${hostKey}`);
    if (latencies.server !== undefined) server.namespace.delay(latencies.server);
    servers.push(server);
    return server;
  }
  const addDebian = async (suite: ServerSuite, name: string = suite): Promise<SshHost> =>
    trust(
      await SshHost.bootDebian({ name, suite }, publicKey, network, undo),
      'ssh_host_ed25519_key',
    );
  async function addServer(name: string, ...images: readonly string[]): Promise<SshHost> {
    const server = await SshHost.boot(name, publicKey, network, undo);
    await installDocker(server, images);
    return trust(server, 'host_key');
  }
  async function describe(): Promise<string> {
    const tables = [`stack ps --no-trunc ${options.stack}`, 'problems', 'volume ls', 'cert ls'];
    const outputs = await Promise.all([
      ...tables.map((line) => laptop.try('./skein', ...line.split(' '))),
      ...servers.map((server) => server.try('journalctl', '-n30', '-ocat', '-uskein-*')),
    ]);
    return outputs.map(({ stdout, stderr }) => stdout + stderr).join('--\n');
  }
  async function skein(...words: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await laptop.try('./skein', ...words);
    if (code === 0) return stderr + stdout;
    return assert.fail(`skein ${words.join(' ')}\n${stderr}${stdout}${await describe()}`);
  }
  return { laptop, addServer, addDebian, skein, describe };
}
