/**
 * A site that Docker Compose runs on a server: Postgres, a web service that stores a row and a file for each request,
 * and nginx on port 80. A laptop reaches the server through SSH.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { COMPOSE_DIRECTORY } from '../compose/docker-compose.ts';
import { stepsIn } from './guides/pages.ts';
import { imagesDirectory } from './images.ts';
import { LabNetwork } from './lab-network.ts';
import { bootLaptop, type Laptop } from './laptop.ts';
import type { TestRegistry } from './registry.ts';
import type { SshHost } from './ssh-hosts.ts';
import type { Undo } from './undo.ts';
import { until } from './until.ts';

const WAIT_MS = 180_000;
export const SERVER_DIRECTORY = '/var/lib/blog';

const STORE = `#!/bin/sh
psql -qh db -U postgres -c "insert into visits values ($QUERY_STRING)" >&2 || exit
echo "$QUERY_STRING" >"/uploads/visit-$QUERY_STRING" || exit
printf 'Content-Type: text/plain\\n\\nstored'
`;
const WEB = `mkdir -p /tmp/www/cgi-bin; cd /tmp/www; echo up >index.html
printf %s "$STORE" >cgi-bin/store; chmod +x cgi-bin/store; exec busybox httpd -f -p 8000`;
const NGINX = `server { listen 80; location / {
  resolver 127.0.0.11 valid=1s ipv6=off; set $web web; proxy_pass http://$web:8000; proxy_connect_timeout 1s; } }`;

const literal = (text: string): string => text.replaceAll('$', () => '$$');

/** @param routed the addresses of routes. Without any, nginx has port 80 */
export function siteFile(image: string, ...routed: readonly string[]): string {
  const routes = routed.map((address) => `${address},tls=off`);
  const common = { image, restart: 'always' };
  const db = {
    ...common,
    environment: { POSTGRES_PASSWORD: 'example' },
    volumes: ['pgdata:/var/lib/postgresql/data'],
  };
  const web = {
    ...common,
    entrypoint: ['sh', '-c', literal(WEB)],
    environment: { PGPASSWORD: 'example', STORE: literal(STORE) },
    stop_signal: 'KILL',
    expose: [8000],
    depends_on: ['db'],
    volumes: ['./uploads:/uploads', { type: 'tmpfs', target: '/var/lib/postgresql/data' }],
    ...(routes.length > 0 && { 'x-skein': { routes } }),
  };
  const proxy = {
    image: 'nginx:stable-alpine',
    pull_policy: 'missing',
    restart: 'always',
    ports: ['80:80'],
    depends_on: ['web'],
    volumes: ['./nginx.conf:/etc/nginx/conf.d/default.conf:ro'],
  };
  const services = { db, web, ...(routes.length === 0 && { proxy }) };
  return JSON.stringify({ name: 'blog', services, volumes: { pgdata: {} } });
}

/** Sends one request after the other, and remembers which the site has acknowledged. */
export class Visitors implements AsyncDisposable {
  readonly acknowledged: number[] = [];
  /** What the site's DNS name points to. */
  address: string;
  readonly #ending = new AbortController();
  readonly #visiting: Promise<void>;
  #lastMs = performance.now();
  #gapMs = 0;

  constructor(address: string) {
    this.address = address;
    this.#visiting = this.#visit();
  }

  /** Resolves with the longest time without an acknowledgement during `work`, once the site serves again. */
  async gapOf(work: () => Promise<unknown>): Promise<number> {
    await this.served();
    this.#gapMs = 0;
    await work();
    await this.served();
    return this.#gapMs;
  }

  async served(): Promise<void> {
    const count = this.acknowledged.length + 3;
    await until('the site stores visits', WAIT_MS, () => this.acknowledged.length >= count);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ending.abort();
    await this.#visiting;
  }

  async #visit(): Promise<void> {
    for (let id = 1; !this.#ending.signal.aborted; id += 1) {
      const signal = AbortSignal.timeout(2000);
      const answer = await fetch(`http://${this.address}/cgi-bin/store?${id}`, { signal })
        .then((response) => response.text())
        .catch(String);
      if (answer === 'stored') {
        this.acknowledged.push(id);
        this.#gapMs = Math.max(this.#gapMs, performance.now() - this.#lastMs);
        this.#lastMs = performance.now();
      }
      await sleep(100);
    }
  }
}

export type ComposeSite = Laptop & {
  readonly server: SshHost;
  readonly image: string;
  /** Of the image that Compose runs. The tag has moved since. */
  readonly digest: string;
  /** Runs `docker compose` in the project's directory on the server. */
  readonly compose: (...words: readonly string[]) => Promise<string>;
};

/** Publishes the stand-in for Postgres 15. Each version has another digest. */
function publish(registry: TestRegistry, version: string): string {
  const archive = join(imagesDirectory(), 'postgres.tar');
  const read = (name: string): Buffer =>
    execFileSync('tar', ['-xOf', archive, name], { maxBuffer: 2 ** 30 });
  const config = JSON.stringify({ ...JSON.parse(String(read('older.json'))), author: version });
  return registry.putImage(
    'postgres',
    'latest',
    Buffer.from(config),
    read('layer.tar'),
    read('data.tar'),
  );
}

export async function installCompose(server: SshHost): Promise<void> {
  const program = join(COMPOSE_DIRECTORY, 'bin/docker-compose');
  await server.sh('mkdir -p .docker/cli-plugins; ln -s "$1" .docker/cli-plugins/', program);
}

export async function bootComposeSite(undo: Undo, registry: TestRegistry): Promise<ComposeSite> {
  const lab = await bootLaptop(undo, new LabNetwork(undo, 'public'), { stack: 'blog', images: [] });
  const server = await lab.addServer('one', 'nginx');
  registry.scheme = 'none';
  for (const host of [server, lab.laptop]) await registry.serveIn(host.namespace.prefix);
  const [image, digest] = [`${registry.host}/postgres:latest`, publish(registry, 'old')];
  await server.write(`${SERVER_DIRECTORY}/compose.yaml`, siteFile(image));
  await server.write(`${SERVER_DIRECTORY}/nginx.conf`, NGINX);
  await installCompose(server);
  const compose = (...words: readonly string[]): Promise<string> =>
    server.sh(`cd ${SERVER_DIRECTORY}; exec docker compose "$@"`, ...words);
  await compose('up', '-d');
  const create = 'create table if not exists visits (id int)';
  await until('Postgres answers', WAIT_MS, () =>
    server.sh(`docker exec blog-web-1 psql -h db -U postgres -c '${create}'`),
  );
  assert.notEqual(publish(registry, 'new'), digest);
  return { ...lab, server, image, digest, compose };
}

/** @param web the container that has the uploads, and reaches the database */
export async function assertVisits(server: SshHost, web: string, ids: readonly number[]) {
  const script = 'psql -At -h db -U postgres -c "table visits"; cat /uploads/visit-*';
  const stored = (await server.sh('docker exec "$1" sh -ec "$2"', web, script)).split('\n');
  const counts = Map.groupBy(stored, Number);
  assert.notEqual(ids.length, 0);
  assert.deepEqual(
    ids.filter((id) => counts.get(id)?.length !== 2),
    [],
  );
}

/** Types the commands of a guide on a host, in their order. */
export class Typist {
  /** The values of words in capitals, such as OLD_SERVER. */
  readonly placeholders = new Map<string, string>();
  readonly #host: SshHost;
  readonly #directory: string;
  readonly remaining: string[];

  constructor(page: string, host: SshHost, directory: string) {
    this.remaining = stepsIn(page).map(({ text }) => text);
    this.#host = host;
    this.#directory = directory;
  }

  /** Continues through the next command that contains `part`, which also gets `flags`. Returns its output. */
  async through(part: string, flags = ''): Promise<string> {
    const command = this.remaining.shift() ?? assert.fail(`the rest of the page has no "${part}"`);
    const isLast = command.includes(part);
    const line = command.replaceAll(/\b[A-Z_]+\b/g, (word) => this.placeholders.get(word) ?? word);
    const script = `exec 2>&1 </dev/null; cd ${this.#directory}; ${line} ${isLast ? flags : ''}`;
    const output = await this.#host.sh('bash -eo pipefail -c "$1"', script);
    return isLast ? output : this.through(part, flags);
  }
}
