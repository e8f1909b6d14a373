/** A laptop and hosts with systemd and sshd, and the packages that `cluster upgrade` installs there. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { LabNetwork } from './lab-network.ts';
import { type Finished, run } from './run.ts';
import { skeinCommand } from './skein-command.ts';
import { SshHost } from './ssh-hosts.ts';
import type { Undo } from './undo.ts';

const PACKAGING = join(import.meta.dirname, '../../packaging');

/** Each request has a new connection, and none is repeated. It ends with its standard input. */
const LOAD = `
  const result = { answered: 0, slowestMs: 0, failures: [] };
  process.stdin.resume();
  const get = (url) => new Promise((resolve, reject) => {
    const options = { agent: false, headers: { host: 'web.test' }, signal: AbortSignal.timeout(90000) };
    http.get(url, options, (response) => resolve(response.toArray())).on('error', reject);
  });
  Promise.all(process.argv.slice(1).map(async (url) => {
    while (!process.stdin.readableEnded) {
      const beganMs = Date.now();
      const body = await get(url).then((chunks) => chunks.join(''), String);
      if (body === 'hello\\n') result.answered += 1;
      else result.failures.push([new Date(beganMs).toISOString(), url, body].join(' '));
      result.slowestMs = Math.max(result.slowestMs, Date.now() - beganMs);
      await timers.promises.setTimeout(100);
    }
  })).then(() => console.log(JSON.stringify(result)));`;

type Load = { readonly answered: number; readonly slowestMs: number; readonly failures: string[] };
type NodeRow = Readonly<Record<'hostname' | 'status' | 'version', string>> & {
  readonly leader: boolean;
};

export class UpgradeLab {
  readonly laptop: SshHost;
  readonly hosts: ReadonlyMap<string, SshHost>;

  private constructor(laptop: SshHost, hosts: ReadonlyMap<string, SshHost>) {
    this.laptop = laptop;
    this.hosts = hosts;
  }

  static async boot(undo: Undo, ...names: readonly string[]): Promise<UpgradeLab> {
    const directory = mkdtempSync(join(tmpdir(), 'skein-upgrade-'));
    undo.add('remove the key', () => rmSync(directory, { recursive: true }));
    const key = join(directory, 'key');
    run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', key);
    const network = new LabNetwork(undo);
    const boot = (name: string) =>
      SshHost.boot(name, readFileSync(`${key}.pub`, 'utf8'), network, undo);
    const laptop = await boot('laptop');
    await laptop.write('.ssh/id_ed25519', readFileSync(key, 'utf8'), '600');
    await laptop.write('.ssh/config', 'StrictHostKeyChecking accept-new\nLogLevel ERROR\n');
    const hosts = await Promise.all(names.map(async (name) => [name, await boot(name)] as const));
    return new UpgradeLab(laptop, new Map(hosts));
  }

  host(name: string): SshHost {
    return this.hosts.get(name) ?? assert.fail(`no host "${name}"`);
  }

  onAll(script: string): Promise<string[]> {
    return Promise.all(this.hosts.values().map((host) => host.sh(script)));
  }

  try(line: string): Promise<Finished> {
    return this.laptop.try('sh', '-c', `exec "$@" ${line}`, 'sh', ...skeinCommand());
  }

  /** Both outputs of a command that must exit with this code. */
  async skein(line: string, expected = 0): Promise<string> {
    const { code, stdout, stderr } = await this.try(line);
    if (code === expected) return stdout + stderr;
    const logs = await this.onAll('journalctl -q -n15 -ocat "-uskein-*" || true');
    return assert.fail(`skein ${line}: exit code ${code}\n${stdout}${stderr}${logs.join('--\n')}`);
  }

  async nodes(): Promise<NodeRow[]> {
    const lines = (await this.skein('node ls --format json')).trim().split('\n');
    return lines.map((line): NodeRow => JSON.parse(line));
  }

  /** Writes a program on the laptop that prints a later version, and otherwise runs this script. */
  async writeFaulty(name: string, script: string, generation = 1): Promise<void> {
    const version = `[ "$1" != --version ] || exec echo skein/99.0.0 linux node state-${generation}`;
    await this.laptop.write(name, `#!/bin/sh\n${version}\n${script}\n`, '755');
  }

  /** Writes `skein.deb` with the release's scripts and units. The hosts have no repository, so it depends on nothing. */
  async writeDeb(host: SshHost, binary: string): Promise<void> {
    await host.sh(
      `install -D "$1" deb/usr/bin/skein
      install -D -t deb/DEBIAN "$2"/debian/*
      install -D -m644 -t deb/usr/lib/systemd/system "$2"/systemd/*
      printf 'Package: skein\\nVersion: 1\\nArchitecture: all\\nMaintainer: none\\nDescription: test\\n' >deb/DEBIAN/control
      dpkg-deb -Znone -b deb skein.deb; rm -r deb`,
      binary,
      PACKAGING,
    );
    await this.onAll(`mkdir -p /var/lib/dpkg /var/lib/apt/lists/partial /var/lib/apt/archives/partial /var/log/apt
      touch /var/lib/dpkg/status; rm -rf /etc/apt/sources.list* /etc/apt/apt.conf.d/*
      echo 'Dir::Cache "/var/lib/apt";' >/etc/apt/apt.conf`);
  }

  /** Requests port 8080 and the route of every host while `work` runs. */
  async underLoad(work: () => Promise<void>): Promise<Load> {
    const urls = [...this.hosts.values()].flatMap(({ address }) =>
      [80, 8080].map((port) => `http://${address}:${port}/`),
    );
    const [enter, ...words] = this.laptop.prefix;
    const child = spawn(enter, [...words, process.execPath, '-e', LOAD, ...urls], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const output = text(child.stdout);
    await work().finally(() => child.stdin.end());
    return JSON.parse(await output);
  }
}
