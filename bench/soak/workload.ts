/**
 * The soak test's workload: a small site, with the deploys, commands and visits of an ordinary day.
 */
import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import * as skein from '../../src/main/api.ts';
import { newKey } from '../../src/main/base/x509/certificates.ts';
import { constrainedRoot, siteCertificate } from '../../src/main/base/x509/sites.ts';
import { callPath, type LiveFrame, type ViewQuery } from '../../src/shared/console/protocol.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import type { Hosts } from '../../test/support/hosts.ts';
import { HttpsClient, VERSIONS } from '../../test/support/https-client.ts';
import { until } from '../../test/support/until.ts';
import type { Operation } from './load.ts';

export const CONSOLE_PORT = 7950;
const HOST = 'soak.test';
const DAY_MS = 86_400_000;
const START_MS = 600_000;

const shell = (script: string): string[] => ['sh', '-c', `trap exit TERM; ${script}`];

/** The site's Compose services. Compose reads `$$` as `$`. */
const site = (version: number): object => ({
  web: {
    image: 'busybox',
    command: shell('seq 500 > /tmp/index.html; httpd -f -v -p 8000 -h /tmp & wait'),
    environment: { VERSION: String(version) },
    deploy: { replicas: 2, update_config: { order: 'start-first' } },
    'x-skein': { routes: [`${HOST}:8000`] },
  },
  logger: {
    image: 'busybox',
    command: shell(
      'while :; do for i in $$(seq 10); do echo "order $$RANDOM$$RANDOM of customer $$RANDOM was paid"; done; sleep 2 & wait; done',
    ),
    deploy: { mode: 'global' },
  },
  cron: { image: 'busybox', command: ['date'], 'x-skein': { schedule: '* * * * *' } },
});

const JOB = {
  job: {
    image: 'busybox',
    command: ['seq', '100'],
    networks: ['site'],
    deploy: { mode: 'replicated-job' },
  },
};

const VIEWS: readonly ViewQuery[] = [
  { view: 'services' },
  { view: 'service', name: 'site_web' },
  { view: 'nodes' },
  { view: 'logs', stack: 'site', tail: 100, follow: true },
];

export type Certificate = { readonly ca: string; readonly chain: string; readonly key: string };

/**
 * Creates the certificate for the route and the console, signed by a CA that exists only for this
 * run.
 */
export async function newCertificate(): Promise<Certificate> {
  const valid = { notBeforeMs: Date.now() - DAY_MS, notAfterMs: Date.now() + 90 * DAY_MS };
  const [keyPem, key] = await Promise.all([newKey(), newKey()]);
  const ca = constrainedRoot(keyPem, 'soak', [HOST], valid);
  return { ca, key, chain: siteCertificate(key, [HOST], valid, { certificatePem: ca, keyPem }) };
}

export class Workload {
  readonly #hosts: Hosts;
  readonly #cluster: Hosts['swarm']['client'];
  readonly #certificate: Certificate;
  #bearer = '';

  constructor(hosts: Hosts, certificate: Certificate) {
    this.#hosts = hosts;
    this.#cluster = hosts.swarm.client;
    this.#certificate = certificate;
  }

  /** Resolves when every node serves the site. */
  async start(): Promise<void> {
    const { chain: chainPem, key: keyPem } = this.#certificate;
    await skein.addCertificate(this.#cluster, { name: 'site', chainPem, keyPem });
    const token = await skein.createToken(this.#cluster, { name: 'soak', role: 'operator' });
    this.#bearer = token.bearer;
    await this.#deploy('site', { services: site(0) }, AbortSignal.timeout(START_MS));
    for (const at of this.#hosts.all.keys()) {
      await until('the route is served', START_MS, () => this.#visit(at).then(() => true));
    }
  }

  get operations(): readonly Operation[] {
    return [
      {
        name: 'rolling update',
        everyMs: 60_000,
        run: (round, signal) => this.#deploy('site', { services: site(round + 1) }, signal),
      },
      { name: 'job', everyMs: 45_000, run: (round, signal) => this.#job(round, signal) },
      { name: 'exec', everyMs: 10_000, run: (round, signal) => this.#exec(round, signal) },
      { name: 'logs', everyMs: 10_000, run: (round, signal) => this.#logs(round, signal) },
      { name: 'console page', everyMs: 10_000, run: (round) => this.#page(round) },
      { name: 'API read', everyMs: 3000, run: (round) => this.#read(round) },
      { name: 'HTTPS visit of 5 requests', everyMs: 1000, run: (round) => this.#visit(round) },
    ];
  }

  async #deploy(name: string, file: object, signal: AbortSignal): Promise<void> {
    const desired = skein.readStack({ name, files: { 'compose.yaml': JSON.stringify(file) } });
    const plan = await skein.planDeploy(this.#cluster, desired);
    const { services } = await skein.apply(this.#cluster, plan);
    for await (const event of skein.followRollout(this.#cluster, services, { signal })) {
      if (event.type === 'failed') throw event.error;
    }
  }

  /**
   * Deploys and removes a job. Each is a new service, so any state that a node leaks for removed
   * services accumulates.
   */
  async #job(round: number, signal: AbortSignal): Promise<void> {
    const networks = { site: { external: true, name: 'site_default' } };
    try {
      await this.#deploy(`job${round}`, { services: JOB, networks }, signal);
    } finally {
      await skein.removeStack(this.#cluster, `job${round}`);
    }
  }

  async #exec(round: number, signal: AbortSignal): Promise<void> {
    const { id: serviceId } = await skein.findService(this.#cluster.control, 'site_logger');
    const { tasks } = await this.#cluster.control.ListTasks({
      filters: { serviceIds: [serviceId], desiredStates: [TaskState.RUNNING] },
    });
    let output = '';
    const exitCode = await skein.execInTask(this.#cluster, inTurn(tasks, round).id, {
      command: ['cat'],
      stdin: [Buffer.from('hello')],
      onOutput: (_, data) => void (output += Buffer.from(data).toString()),
      signal,
    });
    assert.deepEqual([exitCode, output], [0, 'hello']);
  }

  /** Alternates between a log search and a `--follow` that ends at its first new line. */
  async #logs(round: number, signal: AbortSignal): Promise<void> {
    const query = inTurn<skein.LogQuery>(
      [
        { stack: 'site', text: 'paid', tail: 200 },
        { references: ['site_logger'], tail: 0, follow: true },
      ],
      round,
    );
    let count = 0;
    for await (const lines of skein.searchLogs(this.#cluster, query, { signal })) {
      count += lines.length;
      if (query.follow === true) break;
    }
    assert.ok(count > 0, 'no line was found');
  }

  #console(): HttpsClient {
    const { address } = this.#hosts.manager.namespace;
    const { ca } = this.#certificate;
    return new HttpsClient({ host: HOST, address, port: CONSOLE_PORT, ca }, 'HTTP/1.1');
  }

  get #headers(): Record<string, string> {
    return { authorization: `Bearer ${this.#bearer}` };
  }

  /** Opens a live view, and closes it after its first heartbeat that follows content. */
  async #page(round: number): Promise<void> {
    using client = this.#console();
    const asked = { method: 'POST', headers: this.#headers };
    const { upload, response } = client.open(callPath('live'), asked);
    upload.end(JSON.stringify(inTurn(VIEWS, round)));
    const { status, body } = await response;
    assert.equal(status, 200);
    // Ignore the error from closing the client, which aborts the response after the loop has ended.
    const lines = createInterface({ input: body }).on('error', () => undefined);
    let hasContent = false;
    for await (const line of lines) {
      if (line === '') continue;
      const frame: LiveFrame = JSON.parse(line.slice('data: '.length));
      if (frame.type === 'error') throw new Error(frame.message);
      hasContent ||= frame.type === 'view' || frame.type === 'lines';
      if (hasContent && frame.type === 'heartbeat') return;
    }
    throw new Error('the stream has ended');
  }

  async #read(round: number): Promise<void> {
    const calls = ['Control/ListTasks', 'Problems/ListProblems', 'Usage/GetUsage'];
    const path = inTurn(['/metrics', ...calls.map((call) => `/api/${call}`)], round);
    using client = this.#console();
    const method = path === '/metrics' ? 'GET' : 'POST';
    const { status, text } = await client.fetch(path, { method, headers: this.#headers });
    assert.equal(status, 200, `${path}: ${status} ${text}`);
  }

  /** Requests the site on a new connection, rotating over the nodes and the HTTP versions. */
  async #visit(round: number): Promise<void> {
    const { all } = this.#hosts;
    const { address } = inTurn(all, round).namespace;
    const version = inTurn(VERSIONS, Math.floor(round / all.length));
    const { ca } = this.#certificate;
    using client = new HttpsClient({ host: HOST, address, port: 443, ca }, version);
    for (let request = 0; request < 5; request++) {
      const { status, text } = await client.fetch('/');
      assert.ok(status === 200 && text.endsWith('\n500\n'), `${status} ${text.slice(0, 100)}`);
    }
  }
}

const inTurn = <T>(choices: readonly T[], round: number): T =>
  choices[round % choices.length] ?? assert.fail('there is nothing to choose from');
