/**
 * One stack runs on a Docker 28 swarm and on Skein, and its containers ask both the same DNS questions.
 * On Skein the clients and most services are on different hosts, and the clients' host has a native
 * nftables firewall. Every host resolves outside names through a server on its loopback.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { taskName } from '../../src/shared/model/names.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import { defaultEngineVersion } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { missingCommands, run } from '../support/run.ts';
import { containerOf, Swarm } from '../support/swarm.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { NODE_MOUNTS } from '../support/web.ts';

const TIMEOUT_MS = 180_000;

/** Docker's only node satisfies both constraints. */
const STACK = `
x-box: &box { image: busybox, command: sleep 9999, stop_signal: SIGKILL }
x-far: &far { placement: { constraints: [node.hostname!=near] } }
x-client: &client
  <<: *box
  volumes: ${JSON.stringify(NODE_MOUNTS.map(({ source, target }) => `${source}:${target}:ro`))}
  deploy: { placement: { constraints: [node.hostname!=far] } }
services:
  app: { <<: *client, networks: [shared, closed, default], hostname: app-host }
  inner: { <<: *client, networks: [closed] }
  dots: { <<: *client }
  web:
    <<: *box
    hostname: web-{{.Task.Slot}}
    networks: { default: { aliases: [www, www.example.test] } }
    deploy: { <<: *far, replicas: 2 }
  db:
    <<: *box
    networks: { default: { aliases: [store] } }
    deploy: { <<: *far, endpoint_mode: dnsrr }
  cache: { <<: *box, networks: { shared: { aliases: [store, fast] } }, deploy: *far }
  vault: { <<: *box, networks: { closed: { aliases: [store, fast] } }, deploy: *far }
networks:
  shared: {}
  closed: { internal: true }
`;
const TASK_COUNT = 8;

const WEB_TASKS = 'web.1@default web.2@default';

/**
 * By client: `TYPE NAME`, and the answer that both must give. Type `getaddrinfo` is the C library's lookup.
 * In a name, `{name:T}`, `{id:T}` and `{ip:T@NETWORK}` are the container name, short ID and address of task T.
 */
const QUESTIONS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  app: {
    'A web': 'vip:web@default',
    'A WEB': 'vip:web@default',
    'A s_web': 'vip:web@default',
    'A www': 'vip:web@default',
    'A www.example.test': 'vip:web@default',
    'A web.s_default': 'vip:web@default',
    'A s_web.s_default': 'vip:web@default',
    'getaddrinfo web': 'vip:web@default',
    'A tasks.web': WEB_TASKS,
    'A tasks.s_web': WEB_TASKS,
    'A tasks.www': WEB_TASKS,
    'A tasks.web.s_default': WEB_TASKS,
    'A db': 'db.1@default',
    'A tasks.db': 'db.1@default',
    'A cache': 'vip:cache@shared',
    'A vault': 'vip:vault@closed',
    'A app': 'vip:app@default',
    'A tasks.app.s_shared': 'app.1@shared',
    'A store': 'db.1@default',
    'A store.s_shared': 'vip:cache@shared',
    'A store.s_closed': 'vip:vault@closed',
    'A tasks.fast': 'cache.1@shared',
    'A web-2': 'web.2@default',
    'A web-1.s_default': 'web.1@default',
    'A app-host.s_shared': 'app.1@shared',
    'A {name:web.1}': 'web.1@default',
    'A {name:cache.1}.s_shared': 'cache.1@shared',
    'A {id:db.1}': 'db.1@default',
    'PTR {ip:web.2@default}': '{name:web.2}.s_default',
    'PTR {ip:vault.1@closed}': '{name:vault.1}.s_closed',
    'PTR {ip:vip:web@default}': 'ENOTFOUND',
    'AAAA web': 'ENODATA',
    'MX web': 'ENODATA',
    'TXT www.example.test': 'outside',
    'SRV web': 'ENOTFOUND',
    'A web.s_shared': 'ENOTFOUND',
    'A tasks.web-1': 'ENOTFOUND',
    'A missing': 'ENOTFOUND',
    'A outside.test': '192.0.2.7',
  },
  inner: {
    'A vault': 'vip:vault@closed',
    'A tasks.store': 'vault.1@closed',
    'A web': 'ESERVFAIL',
    'A outside.test': 'ESERVFAIL',
  },
  dots: {
    'getaddrinfo web': 'vip:web@default',
    'getaddrinfo db': 'db.1@default',
    'getaddrinfo web-1': 'web.1@default',
    'getaddrinfo app-host': 'app.1@default',
    'getaddrinfo tasks.web': WEB_TASKS,
    'getaddrinfo outside.test': '192.0.2.7',
    'A cache.s_shared': 'ENOTFOUND',
  },
};

/** Where Skein answers like Docker Compose, and not like a swarm (NAM8, NAM15). */
const SKEIN_ANSWERS: typeof QUESTIONS = {
  app: { 'A app': 'app.1@default', 'PTR {ip:vip:web@default}': 's_web.s_default' },
};

/** Runs in a container: prints the answers to the questions in its arguments. */
const CLIENT_PROGRAM = `
  const dns = require('node:dns/promises');
  const ask = async ([type, name]) => {
    if (type === 'getaddrinfo') return (await dns.lookup(name, { all: true })).map((one) => one.address);
    if (type !== 'PTR') return (await dns.resolve(name, type)).flat();
    return dns.resolvePtr(name.split('.').reverse().join('.') + '.in-addr.arpa');
  };
  const answers = process.argv.slice(1).map((text) => ask(text.split(' ')).catch((error) => [error.code]));
  Promise.all(answers).then((all) => console.log(JSON.stringify(all)));
`;

/** The resolver on a host's loopback. It knows two records. */
const RESOLVER_PROGRAM = `
  const { decode, encode } = require('dns-packet');
  const known = { 'A outside.test': '192.0.2.7', 'TXT www.example.test': 'outside' };
  const socket = require('node:dgram').createSocket('udp4', (query, { address, port }) => {
    const { id, questions } = decode(query);
    const data = known[questions[0].type + ' ' + questions[0].name];
    const answers = data === undefined ? [] : [{ ...questions[0], data }];
    const flags = 0x180 | (data === undefined && questions[0].name !== 'outside.test' ? 3 : 0);
    socket.send(encode({ id, type: 'response', flags, questions, answers }), port, address);
  });
  socket.bind(53, '127.0.0.1');
`;

const FIREWALL = `table inet own {
  chain input { type filter hook input priority 0; policy drop; iifname { lo, eth0 } accept; }
}`;

/** A cluster, and the engine that runs the clients. */
type Cluster = { readonly swarm: Swarm; readonly engine: DockerEngine };

/** The values of the placeholders in `QUESTIONS`, or undefined until all tasks run. */
async function placeholders({ control }: Swarm): Promise<Map<string, string> | undefined> {
  const [{ tasks }, { services }, { networks }] = await Promise.all([
    control.ListTasks({}),
    control.ListServices({}),
    control.ListNetworks({}),
  ]);
  const live = tasks.filter(({ desiredState }) => desiredState <= TaskState.RUNNING);
  const running = live.filter(({ status }) => status.state === TaskState.RUNNING);
  const hasNdots = running.some(({ spec: { runtime } }) => {
    return runtime?.case === 'container' && runtime.value.dnsConfig?.options.length === 1;
  });
  if (running.length !== TASK_COUNT || !hasNdots) return undefined;
  const values = new Map<string, string>();
  const address = (owner: string, networkId: string | undefined, cidr = ''): void => {
    const network = networks.find(({ id }) => id === networkId)?.spec.annotations.name;
    values.set(`ip:${owner}@${network}`.replaceAll('s_', ''), cidr.split('/')[0] ?? '');
  };
  for (const task of running) {
    const short = `${task.serviceAnnotations.name.replace('s_', '')}.${task.slot}`;
    values.set(`name:${short}`, taskName(task)).set(`id:${short}`, containerOf(task).slice(0, 12));
    for (const { network, addresses } of task.networks) address(short, network?.id, addresses[0]);
  }
  for (const { spec, endpoint } of services) {
    for (const { networkId, addr } of endpoint?.virtualIps ?? []) {
      address(`vip:${spec.annotations.name}`, networkId, addr);
    }
  }
  return values;
}

/** Asks a client's questions, and writes the answers in the notation of `QUESTIONS`. */
async function answersOf(
  { swarm, engine }: Cluster,
  client: string,
  questions: readonly string[],
): Promise<Record<string, string>> {
  const values = await until('all tasks run', TIMEOUT_MS, () => placeholders(swarm));
  const valueOf = (key: string): string => values.get(key) ?? assert.fail(`no ${key}`);
  const asked = questions.map((text) => text.replace(/\{(.*)\}/, (_, key: string) => valueOf(key)));
  const command = ['/node', '-e', CLIENT_PROGRAM, ...asked];
  const answers: string[][] = JSON.parse(
    await engine.inside(valueOf(`id:${client}.1`), ...command),
  );
  const notation = (answer: string): string => {
    // Docker 20.10 passes the worker's REFUSED on, where Docker 28 turns it into SERVFAIL.
    if (answer === 'EREFUSED' && defaultEngineVersion() !== '28') return 'ESERVFAIL';
    for (const [key, value] of values) {
      if (key.startsWith('ip:') && answer === value) return key.slice('ip:'.length);
      if (key.startsWith('name:') && answer.startsWith(value))
        return answer.replace(value, `{${key}}`);
    }
    return answer;
  };
  const texts = answers.map((answer) => answer.map(notation).toSorted().join(' '));
  return Object.fromEntries(questions.map((question, index) => [question, texts[index] ?? '']));
}

/** Asks until the answers are as expected, for a minute: names reach other hosts shortly after their tasks run. */
async function settledAnswers(
  cluster: Cluster,
  client: string,
  expected: Readonly<Record<string, string>>,
): Promise<Record<string, string>> {
  const untilMs = performance.now() + 60_000;
  let answers: Record<string, string>;
  do answers = await answersOf(cluster, client, Object.keys(expected));
  while (!isDeepStrictEqual(answers, expected) && performance.now() < untilMs);
  return answers;
}

const skip =
  whyNoEngine('28') ??
  whyNoEngine() ??
  (missingCommands('nft').length > 0 && 'this machine lacks nft');

describe('service discovery', { skip }, () => {
  const undo = new Undo();
  let lab: Lab;
  const clusters = new Map<string, Cluster>();

  /** A host with a resolver on its loopback, and an engine. */
  async function startHost(name: string, version?: '28') {
    const { address, prefix: inNamespace } = lab.network.namespace();
    const [nsenter = '', ...flags] = inNamespace;
    const resolver = spawn(nsenter, [...flags, process.execPath, '-e', RESOLVER_PROGRAM], {
      cwd: import.meta.dirname,
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    undo.add('stop the resolver', () => void resolver.kill());
    if (name === 'near') run(nsenter, ...flags, 'nft', FIREWALL);
    const directory = lab.folder(`${name}-engine`);
    const resolvConf = join(directory, 'resolv.conf');
    writeFileSync(resolvConf, 'nameserver 127.0.0.1\n');
    const mount = 'mount --bind "$0" /etc/resolv.conf && exec "$@"';
    const prefix = [...inNamespace, 'unshare', '--mount', 'sh', '-c', mount, resolvConf];
    const options = { directory, undo, prefix, flags: ['--bip=172.31.255.1/24'] };
    const engine = await DockerEngine.start({ ...options, ...(version && { version }) });
    return { address, prefix, directory, engine };
  }

  async function startDocker(file: string, name: string): Promise<Cluster> {
    const { address, directory, engine } = await startHost(name, '28');
    await engine.docker('swarm', 'init', `--advertise-addr=${address}`, `--listen-addr=${address}`);
    await engine.docker('stack', 'deploy', '--resolve-image=never', '-c', file, 's');
    // Docker removes a network with its last task, so none is replaced while the others are starting.
    await until('the tasks run on Docker', TIMEOUT_MS, async () => {
      return (await engine.docker('ps', '--quiet')).split('\n').length === TASK_COUNT;
    });
    await engine.docker('service', 'update', '-d', '--dns-option-add=ndots:2', 's_dots');
    const swarm = new Swarm(join(directory, 'exec', 'swarm', 'control.sock'));
    undo.add('close the client', () => swarm[Symbol.dispose]());
    return { swarm, engine };
  }

  /**
   * A Docker swarm has been seen to give other answers for a whole run. That says nothing about Skein,
   * so a second swarm is asked before the expected answers count as wrong.
   */
  async function startReference(file: string): Promise<void> {
    let cluster = await startDocker(file, 'docker');
    for (const [client, expected] of Object.entries(QUESTIONS)) {
      const answers = await settledAnswers(cluster, client, expected);
      if (isDeepStrictEqual(answers, expected)) continue;
      const others = Object.entries(answers).filter(([key, value]) => value !== expected[key]);
      console.error(`The first Docker swarm answered ${client}: ${JSON.stringify(others)}`);
      cluster = await startDocker(file, 'second-docker');
      break;
    }
    clusters.set('Docker', cluster);
  }

  async function startSkein(file: string): Promise<void> {
    const [near, far] = await Promise.all([startHost('near'), startHost('far')]);
    for (const [name, { prefix, engine }] of Object.entries({ near, far })) {
      const socket = `--engine-addr=unix://${engine.socketPath}`;
      await lab.startWorkerIn(prefix, name, '--executor=docker', socket);
    }
    for (const name of ['near', 'far']) await lab.swarm.readyNode(name, TIMEOUT_MS);
    for (const command of [
      ['stack', 'deploy', '-d', '-c', file, 's'],
      ['service', 'update', '-d', '--dns-option-add=ndots:2', 's_dots'],
    ]) {
      const { code, stderr } = await lab.skein(...command);
      assert.equal(code, 0, stderr);
    }
    clusters.set('Skein', { swarm: lab.swarm, engine: near.engine });
  }

  before(async () => {
    lab = new Lab();
    undo.add('remove the lab', () => lab[Symbol.dispose]());
    const file = join(lab.folder('stack'), 'stack.yaml');
    writeFileSync(file, STACK);
    await lab.startManager();
    // Both must have finished starting before a failure cleans up.
    const results = await Promise.allSettled([startReference(file), startSkein(file)]);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  });
  after(() => undo[Symbol.dispose]());

  for (const [client, common] of Object.entries(QUESTIONS)) {
    for (const name of ['Docker', 'Skein']) {
      const expected = name === 'Skein' ? { ...common, ...SKEIN_ANSWERS[client] } : common;
      test(`${name} answers the ${Object.keys(expected).length} questions of ${client}`, async () => {
        const cluster = clusters.get(name) ?? assert.fail(`${name} has not started`);
        assert.deepEqual(await settledAnswers(cluster, client, expected), expected);
      });
    }
  }
});
