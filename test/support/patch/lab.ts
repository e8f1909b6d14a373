/** The production guide's cluster on three whole Debian servers, which boot again when they have shut down. */
import assert from 'node:assert/strict';
import { copyFileSync, existsSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildBinary } from '../../chaos/real/lab/cache.ts';
import { bootGuideLab, type GuideLab } from '../guides/lab.ts';
import { CLUSTER_FILE } from '../guides/production.ts';
import { Reader } from '../guides/reader.ts';
import { imagesDirectory } from '../images.ts';
import { type Laptop, whyNoLaptop } from '../laptop.ts';
import type { Latencies } from '../latency.ts';
import { TEST_BINARY } from '../skein-command.ts';
import { serverDirectory, type SshHost } from '../ssh-hosts.ts';
import type { Undo } from '../undo.ts';
import { until } from '../until.ts';
import { installScript, publishScript, statusScript } from './packages.ts';

export const WAIT_MS = 300_000;
const PACKAGE = 'example';
const POLL_MS = 200;

/** `order?N` responds with N once that order is committed. */
const APPLICATION = {
  Dockerfile: `FROM postgres:18-alpine
COPY start order /www/cgi-bin/
CMD ["sh", "/www/cgi-bin/start"]
`,
  start: `[ ! -e /run/secrets/db_password ] || export PGPASSWORD=$(cat /run/secrets/db_password)
chmod +x /www/cgi-bin/order
echo hello >/www/index.html
trap exit INT TERM; busybox httpd -f -p 8000 -h /www & wait
`,
  order: String.raw`#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n'
psql -h db -U shop -Atqc "insert into orders values ($QUERY_STRING) returning id" 2>&1
`,
};

export const whyNoPatchLab = (): string | undefined =>
  whyNoLaptop() ??
  (existsSync(serverDirectory('trixie')) ? undefined : 'needs Debian: run "npm test -- install"');

/** The laptop's package is a script that starts `binary`, so that no upload passes the slow link. */
async function bootServer(laptop: Laptop, name: string, api: URL, binary: string) {
  const server = await laptop.addDebian('trixie', name);
  mkdirSync(dirname(server.pathOf(binary)), { recursive: true });
  copyFileSync(binary, server.pathOf(binary));
  // This machine's kernel may lack WireGuard.
  copyFileSync('/usr/bin/wireguard-go', server.pathOf('/usr/bin/wireguard-go'));
  await server.write(
    '/etc/systemd/system/forward.socket',
    `[Socket]\nListenStream=127.0.0.1:${api.port}\n[Install]\nWantedBy=sockets.target\n`,
  );
  await server.write(
    '/etc/systemd/system/forward.service',
    `[Service]\nExecStart=/usr/lib/systemd/systemd-socket-proxyd ${api.host}\n`,
  );
  await server.sh('systemctl enable --quiet --now forward.socket');
  await server.sh(installScript(PACKAGE));
  return server;
}

type Options = {
  readonly composeFile: string;
  readonly latencies: Latencies;
  /** How long a server is off during a reboot. These servers have no firmware or kernel that would take time. */
  readonly offMs: number;
  readonly log: (text: string) => void;
};

type Volume = {
  readonly node: string;
  readonly failover: string;
  readonly copies: readonly { node: string }[];
};

export class PatchLab implements AsyncDisposable {
  readonly guide: GuideLab;
  readonly reader: Reader;
  /** The names of the servers that have shut down, in that order. */
  readonly reboots: string[] = [];
  /** The most servers that were off at one time. */
  mostOff = 0;
  readonly #booting = new Set<SshHost>();
  readonly #power: Promise<unknown>;
  #isOpen = true;

  private constructor(guide: GuideLab, { offMs, log }: Options) {
    this.guide = guide;
    this.reader = new Reader(guide, log);
    this.#power = Promise.all(guide.servers.map((server) => this.#keepOn(server, offMs)));
  }

  static async boot(undo: Undo, options: Options): Promise<PatchLab> {
    const binary = TEST_BINARY ?? (await buildBinary());
    const guide = await bootGuideLab(undo, 3, options.latencies, {
      bootServer: (laptop, name, api) => bootServer(laptop, name, api, binary),
    });
    await guide.laptop.write('package', `#!/bin/sh\nexec ${binary} "$@"\n`, '755');
    const lab = new PatchLab(guide, options);
    lab.reader.enterProject('shop');
    const files = {
      ...APPLICATION,
      'cluster.yaml': guide.adapt(CLUSTER_FILE).replaceAll('root@', 'admin@'),
      'compose.yaml': guide.adapt(options.composeFile),
    };
    for (const [name, text] of Object.entries(files)) await lab.reader.write(name, text);
    await lab.reader.saveKeys({
      'shop.env': 'DB_PASSWORD=example\n',
      'passphrase.txt': 'the passphrase of the backups\n',
      ...guide.accounts,
    });
    return lab;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOpen = false;
    await this.#power;
  }

  async #keepOn(server: SshHost, offMs: number): Promise<void> {
    while (this.#isOpen) {
      await sleep(POLL_MS);
      if (server.isOn) continue;
      this.reboots.push(this.nameOf(server));
      this.mostOff = Math.max(this.mostOff, this.#booting.add(server).size);
      server.namespace.unplug();
      await sleep(offMs);
      server.namespace.plugIn();
      await server.powerOn();
      this.#booting.delete(server);
    }
  }

  nameOf(server: SshHost): string {
    return `server${this.guide.servers.indexOf(server) + 1}`;
  }

  server(name: string): SshHost {
    return this.guide.servers.find((each) => this.nameOf(each) === name) ?? assert.fail(name);
  }

  /** Creates the cluster and the shop, and waits until its data could fail over. */
  async deploy(): Promise<void> {
    const { guide, reader } = this;
    await guide.laptop.sh(
      'cd shop; skein cluster apply --create --yes --package="$HOME/package" --timeout=5m',
    );
    const image = join(imagesDirectory(), 'postgres.tar');
    for (const server of guide.servers) {
      copyFileSync(image, server.pathOf('/var/tmp/postgres.tar'));
      await server.sh('docker load -qi /var/tmp/postgres.tar');
    }
    await reader.type('skein env import ~/shop-keys/shop.env; skein stack deploy');
    await this.sql('create table orders (id int primary key)');
    await this.untilHealthy();
  }

  /** Returns the rows. */
  async sql(statement: string): Promise<readonly string[]> {
    const script = 'cd shop; skein exec db -- psql -U shop -Atqc "$1" </dev/null';
    return (await this.guide.laptop.sh(script, statement)).match(/.+/g) ?? [];
  }

  async volume(): Promise<Volume> {
    const volume: Volume = JSON.parse(
      await this.guide.laptop.sh('skein volume inspect shop_pgdata --format=json'),
    );
    return volume;
  }

  /** The nodes that are drained or down. */
  async nodesOut(): Promise<readonly string[]> {
    const table = await until('a manager answers', WAIT_MS, () =>
      this.guide.laptop.sh('skein node ls --format "{{.Hostname}} {{.Status}} {{.Availability}}"'),
    );
    return table.match(/^\S+(?= (?!ready active$))/gim) ?? [];
  }

  async assertHealthy(): Promise<void> {
    assert.deepEqual(await this.nodesOut(), []);
    assert.match(
      await this.guide.laptop.sh('skein service ls --format={{.State}}'),
      /^(?:serving\n)+$/,
    );
    assert.equal((await this.volume()).failover, 'ready');
  }

  /** The database has changed places with its standby, so the third server has no copy. */
  async assertSwapped(before: Volume): Promise<void> {
    const { node, copies } = await this.volume();
    assert.deepEqual(
      [node, ...copies.map((copy) => copy.node)],
      [before.copies[0]?.node, before.node],
    );
  }

  async untilHealthy(): Promise<void> {
    await until('the cluster is healthy', WAIT_MS, async () => {
      await sleep(1000);
      await this.assertHealthy();
      return true;
    });
  }

  /** Offers each server another version of the package. */
  async publish(version: number, postinst: string): Promise<void> {
    for (const server of this.guide.servers)
      await server.sh(publishScript(PACKAGE, version, postinst));
  }

  /** The package's state and version on each server. */
  packages(): Promise<readonly string[]> {
    return Promise.all(this.guide.servers.map((server) => server.sh(statusScript(PACKAGE))));
  }
}
