/**
 * Plants a marked value in every kind of secret, and looks for it afterwards. The user is a script: it has no terminal,
 * reads no warning, and keeps every key in the project's directory. It changes something only when a command fails.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import {
  existsSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { codeOf } from '../../src/shared/kit/why.ts';
import type { Method } from '../../src/shared/rpc/service.ts';
import { MESSAGES } from '../../src/shared/wire/gen/descriptor.ts';
import { SERVICES } from '../../src/shared/wire/gen/services.ts';
import { filesContaining } from '../support/files-containing.ts';
import { bareServerWith, bootGuideLab, type GuideLab } from '../support/guides/lab.ts';
import { whyNoLaptop } from '../support/laptop.ts';
import type { SshHost } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const WAIT_MS = 180_000;

/** The project's `.env`, which is imported as its stored variables. */
const VARIABLES = {
  ENVIRONMENT: 'marked-environment',
  COMMAND: 'marked-command',
  CHECK: 'marked-check',
  HOOK: 'marked-hook',
  /** A failing check and a failing hook print it. */
  OUTPUT: 'marked-output',
  BUILD_ARGUMENT: 'marked-build-argument',
  LABEL: 'marked-label',
  SECRET: 'marked-secret',
  CONFIG: 'marked-config',
  ROUTE_HEADER: 'marked-route-header',
  ROUTE_PASSWORD: `ana:$2y$05$${'markedroutepassword'.padEnd(53, 'a')}`,
  UNUSED: 'marked-unused',
};

/** The places where a value belongs. Docker stores a build argument in the image's history, as under Compose. */
const EXPECTED: Readonly<Record<string, readonly string[]>> = {
  "the server's processes": ['COMMAND', 'CHECK', 'HOOK', 'argument of run'],
  "the admin's output": ['OUTPUT'],
  "the server's log": ['OUTPUT'],
  images: ['BUILD_ARGUMENT'],
  "the client's configs of images": ['BUILD_ARGUMENT'],
};

const CLUSTER_FILE = `name: prod
servers:
  ssh://root@203.0.113.1: { role: manager }
backup_targets:
  vault:
    location: s3:https://s3.example.com/BUCKET/shop
    passphrase: { file: passphrase.txt }
    credentials: { file: s3.env }
dns_providers:
  example.com: { type: cloudflare, token: { file: token.txt } }
registries:
  registry.invalid: { username: ana, password: { file: registry.txt } }
alerts:
  team: { type: slack, url: { file: slack-url.txt }, after: 0s }
`;

const FAIL_IF_BROKEN = '[ ! -e /data/broken ] || { echo cannot use $$OUTPUT; exit 1; }';
const COMPOSE_FILE = `name: shop
x-skein: { variables: cluster }
x-common: &common
  build: { context: ., args: { KEY: "\${BUILD_ARGUMENT}" } }
  command: [sh, -c, "busybox httpd -f -p 8000 & wait", "\${COMMAND}"]
  environment: { PASSWORD: "\${ENVIRONMENT}", OUTPUT: "\${OUTPUT}" }
  restart: always
  stop_grace_period: 0s
  labels: { key: "\${LABEL}" }
  deploy: { labels: { key: "\${LABEL}" }, update_config: { monitor: 1s } }
services:
  web:
    <<: *common
    volumes: ["state:/data", ".:/site:ro"]
    secrets: [key]
    configs: [settings]
    healthcheck: { test: ': \${CHECK}; ${FAIL_IF_BROKEN}', interval: 4s, retries: 1 }
    x-skein:
      routes:
        - { host: shop.example.com, port: 8000, auth: { basic: staff }, headers: { X-Key: "\${ROUTE_HEADER}" } }
  db:
    <<: *common
    volumes: ["data:/data"]
volumes:
  state:
  data:
    x-skein:
      backup:
        to: vault
        before: [sh, -c, '${FAIL_IF_BROKEN}', "\${HOOK}"]
        after: [echo, "\${HOOK}"]
        after_restore: [echo, "\${HOOK}"]
        drill: { check: [echo, "\${HOOK}"] }
secrets:
  key: { environment: SECRET }
  staff: { environment: ROUTE_PASSWORD }
configs:
  settings: { content: "\${CONFIG}" }
`;

/** The pause keeps the build in the process list. */
const DOCKERFILE = 'FROM busybox\nARG KEY\nRUN sleep 1\nCOPY . /app\n';

/** The stand-in for S3, and a command line as the user has typed it. */
const OWN_PROCESSES = /rclone.serve|run.--detach/;

/** The command lines of a host's processes, from now on. */
function watchProcesses(host: SshHost, undo: Undo): ReadonlySet<string> {
  const lines = new Set<string>();
  const timer = setInterval(() => {
    for (const pid of readdirSync(host.pathOf('/proc')).filter(Number)) {
      try {
        lines.add(readFileSync(host.pathOf(`/proc/${pid}/cmdline`), 'utf8'));
      } catch (error) {
        if (codeOf(error) !== 'ENOENT' && codeOf(error) !== 'ESRCH') throw error;
      }
    }
  }, 100);
  undo.add('stop reading the process list', () => clearInterval(timer));
  return lines;
}

/** Runs commands in the project's directory, and keeps what they print. */
class Script {
  readonly outputs: string[] = [];
  readonly #lab: GuideLab;

  constructor(lab: GuideLab) {
    this.#lab = lab;
  }

  async try(line: string): Promise<{ readonly code: number | null; readonly stdout: string }> {
    const setup = `exec 2>&1 </dev/null; cd shop; mkdir -p ~/tmp
      export TMPDIR=$HOME/tmp DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1`;
    const result = await this.#lab.laptop.try('sh', '-ec', `${setup}\n${this.#lab.adapt(line)}`);
    this.outputs.push(result.stdout);
    return result;
  }

  async run(line: string): Promise<string> {
    const { code, stdout } = await this.try(line);
    assert.equal(code, 0, `${line}\n${stdout}`);
    return stdout;
  }

  /** Adds each of `files` to `.dockerignore` only when a refusal names it. */
  async deploy(files: readonly string[]): Promise<void> {
    const { code, stdout } = await this.try('skein deploy');
    if (code === 0) return;
    const error = stdout.slice(stdout.indexOf('Error: '));
    const named = files.filter((name) => error.includes(name));
    assert.ok(named.length > 0, stdout);
    await this.run(`printf '%s\\n' ${named.join(' ')} >>.dockerignore`);
    await this.deploy(files.filter((name) => !named.includes(name)));
  }
}

/** Leads from a socket to the manager's HTTP listener, which is on the server's loopback address. */
const RELAY = `net.createServer((client) => stream.pipeline(client, net.connect(7950, '127.0.0.1'), client, () => {})).listen('/run/viewer.sock')`;

/** Requests to the manager's HTTP listener with a viewer's token. */
class Viewer {
  readonly #socketPath: string;
  readonly #token: string;

  private constructor(socketPath: string, token: string) {
    this.#socketPath = socketPath;
    this.#token = token;
  }

  static async open(server: SshHost, token: string): Promise<Viewer> {
    await server.sh('"$1" -e "$2" >/dev/null 2>&1 &', process.execPath, RELAY);
    const socketPath = server.pathOf('/run/viewer.sock');
    await until('the relay listens', WAIT_MS, () => existsSync(socketPath));
    return new Viewer(socketPath, token);
  }

  /** The path, the response's body and its status. A stream is read for `seconds` after its headers. */
  async read(path: string, body?: object, seconds = 60): Promise<string> {
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
    const headers = {
      host: '127.0.0.1:7950',
      authorization: `Bearer ${this.#token}`,
      'content-type': 'application/json',
    };
    const method = body === undefined ? 'GET' : 'POST';
    request({ socketPath: this.#socketPath, path, method, headers, agent: false }, resolve)
      .on('error', reject)
      .end(JSON.stringify(body));
    const response = await promise;
    let text = '';
    response.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
    using _ = setTimeout(() => response.destroy(), seconds * 1000);
    await once(response, 'close');
    return `${path} ${text}\n${response.statusCode}`;
  }

  async list(kind: string): Promise<{ id: string }[]> {
    const text = await this.read(`/api/Control/List${kind}`, {});
    return JSON.parse(text.slice(text.indexOf('{'), text.lastIndexOf('\n')))[kind.toLowerCase()];
  }

  /** Each call that the permissions table gives to a viewer, once for each object that it can name. */
  async readCalls(): Promise<string[]> {
    const fields = new Map<string, readonly unknown[]>([
      ['stack', ['shop']],
      ['since', ['2020-01-01T00:00:00Z']],
      ['of', ['services', 'cluster']],
      ['entries', [WATCH_ALL.entries]],
    ]);
    for (const kind of ['Node', 'Service', 'Task', 'Network', 'Cluster', 'Secret', 'Config']) {
      const ids = (await this.list(`${kind}s`)).map(({ id }) => id);
      fields.set(`${kind.toLowerCase()}Id`, ids);
    }
    const calls = Object.entries(SERVICES).flatMap(([service, methods]) =>
      Object.entries<Method>(methods)
        .filter(([, { access }]) => access === 'viewer')
        .map(([name, method]) => ({ path: `/api/${service}/${name}`, method })),
    );
    const texts: string[] = [];
    for (const { path, method } of calls) {
      const bodies = (MESSAGES[method.request.name] ?? []).flatMap(([, key]) =>
        (fields.get(key) ?? []).map((value) => ({ [key]: value })),
      );
      const seconds = method.responseStream ? 2 : undefined;
      const answers = await Promise.all([{}, ...bodies].map((it) => this.read(path, it, seconds)));
      assert.ok(
        WITHOUT_OBJECT.has(path) || answers.some((text) => text.endsWith('\n200')),
        `no request was valid:\n${answers.join('\n')}`,
      );
      texts.push(...answers);
    }
    return texts;
  }

  async readPages(): Promise<string[]> {
    const views = [
      ...['services', 'nodes', 'volumes'].map((view) => ({ view })),
      { view: 'stack', name: 'shop' },
      ...['shop_web', 'shop_db'].map((name) => ({ view: 'service', name })),
    ];
    const texts = await Promise.all([
      ...['/metrics', '/cluster/metrics', '/sd'].map((path) => this.read(path)),
      ...views.map((view) => this.read('/console/live', view, 5)),
    ]);
    for (const text of texts) assert.match(text, /\n200$/);
    return texts;
  }
}

const WATCH_ALL = {
  entries: ['service', 'task', 'secret', 'config', 'cluster', 'resource'].flatMap((kind) =>
    ['CREATE', 'UPDATE'].map((action) => ({ kind, action: `WATCH_ACTION_${action}` })),
  ),
  includeOldObject: true,
};

/** The cluster has no CSI volume, and no task with metrics of its own. */
const WITHOUT_OBJECT = new Set(['/api/Control/GetVolume', '/api/Metrics/ScrapeTask']);

test('[TOK3] [VAL2] no secret leaks by default', { skip: whyNoLaptop() }, async () => {
  using undo = new Undo();
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-leaks-'));
  const lab = await bootGuideLab(
    undo,
    1,
    {},
    { bootServer: bareServerWith(), images: ['busybox'] },
  );
  const { laptop, webhook } = lab;
  const [server = assert.fail()] = lab.servers;
  const keys = {
    'passphrase.txt': 'marked-passphrase',
    'registry.txt': 'marked-registry-password',
    'token.txt': lab.cloudflare.token,
    'slack-url.txt': webhook.url('/marked-webhook'),
  };
  const files = {
    ...keys,
    's3.env': lab.accounts['s3.env'] ?? assert.fail(),
    '.env': Object.entries(VARIABLES)
      .map(([name, value]) => `${name}='${value}'\n`)
      .join(''),
    'cluster.yaml': lab.adapt(CLUSTER_FILE),
    'compose.yaml': lab.adapt(COMPOSE_FILE),
    Dockerfile: DOCKERFILE,
  };
  for (const [name, text] of Object.entries(files)) await laptop.write(`shop/${name}`, text);
  const [onLaptop, onServer] = [watchProcesses(laptop, undo), watchProcesses(server, undo)];
  const script = new Script(lab);

  await script.run('skein cluster apply --create --yes; skein env import .env');
  // Written by the host itself, so that no command line of the test has them.
  await server.sh(`skein token create ana --role viewer -q >token
    sed 's/^/Authorization: Bearer /' token >viewer`);
  const viewer = await Viewer.open(server, (await server.sh('cat token')).trim());
  await server.write('watch.json', JSON.stringify(WATCH_ALL));
  await server.sh(
    'curl -sN -H@viewer --json @watch.json 127.0.0.1:7950/api/Watch/Watch >watched 2>&1 &',
  );

  await script.try('skein stack diff');
  await script.deploy(['.env', 's3.env', ...Object.keys(keys)]);
  await script.run('skein backup create shop_data');
  await script.run("skein run --detach db -- sh -c 'sleep 600; :' marked-run");
  const sent = await server.sh('docker exec $(docker ps -qf name=shop_web) tar -c /site | cat -v');
  assert.match(sent, /FROM busybox/);
  // Gives the services a previous spec.
  await script.run('skein service update --detach --label-add changed=yes shop_db');
  await script.try('skein cluster backup ~/plain.backup');
  await script.run('skein cluster backup ~/encrypted.backup --passphrase-file passphrase.txt');

  await script.run('skein exec db -- touch /data/broken');
  assert.match((await script.try('skein backup create shop_data')).stdout, /marked-output/);
  await script.try('skein exec web -- touch /data/broken');
  await until('an alert names the service', WAIT_MS, () =>
    webhook.received.some(({ body }) => /shop_web/.test(body) && /unhealthy/.test(body)),
  );
  assert.match(await script.run('skein service ps --no-trunc shop_web'), /marked-output/);
  await script.try('skein problems; skein doctor --production');

  const read = (await Promise.all([viewer.readCalls(), viewer.readPages()])).flat();
  const watched = await server.sh('cat watched');
  assert.match(watched, /unhealthy/);
  const texts = {
    'sent files': sent,
    "the admin's output": script.outputs.join('\n'),
    alerts: webhook.received.map(({ body }) => body).join('\n'),
    "the client's processes": [...onLaptop].filter((line) => !OWN_PROCESSES.test(line)).join('\n'),
    "the server's processes": [...onServer].join('\n'),
    "the server's log": await server.sh('journalctl -ocat "-uskein-*"'),
    ...Object.fromEntries(
      Map.groupBy([...read, `/api/Watch/Watch ${watched}`], (text) => text.split(' ', 1)[0])
        .entries()
        .map(([path, all]) => [`a viewer's ${path}`, all.join('\n')]),
    ),
  };
  const places = new Map<string, string>();
  for (const [place, text] of Object.entries(texts)) {
    const path = join(directory.path, String(places.size));
    writeFileSync(path, text);
    places.set(place, path);
  }
  await server.sh('docker save -o images.tar $(docker images -q)');
  places.set('images', server.pathOf('/var/lib/home/root/images.tar'));
  await laptop.sh('mv .cache/skein/configs /var/lib/configs');
  places.set("the client's configs of images", laptop.pathOf('/var/lib/configs'));
  await laptop.sh(
    'tar -cf /var/lib/left.tar $(printf " --exclude=./shop/%s" "$@") --exclude=.ssh .',
    ...Object.keys(files),
  );
  places.set("the client's files", laptop.pathOf('/var/lib/left.tar'));

  const secrets = {
    ...VARIABLES,
    ...keys,
    's3.env': /SECRET_ACCESS_KEY=(.+)/.exec(files['s3.env'])?.[1] ?? assert.fail(),
    'argument of run': 'marked-run',
    'API token': await server.sh('cat token'),
    'join token of workers': await server.sh('skein cluster token worker -q'),
    'join token of managers': await server.sh('skein cluster token manager -q'),
    "the CA's key, or another": 'PRIVATE KEY-----',
  };
  const leaks = [...places].flatMap(([place, path]) => {
    const found = Object.entries(secrets)
      .filter(([name]) => EXPECTED[place]?.includes(name) !== true)
      .filter(([, value]) => filesContaining(path, value.trim()).length > 0)
      .map(([name]) => name);
    return found.length === 0 ? [] : `${place}: ${found.join(', ')}`;
  });
  assert.deepEqual(leaks, []);
});
