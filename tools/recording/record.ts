/**
 * `npm run recording` makes the README's recording, docs/recording.svg. It deploys a site on three Docker hosts in
 * network namespaces, and kills one of them while a client sends requests. Only the titles are written here: the
 * terminal shows what the commands printed, and the status line what the client counted, including failures.
 * It needs root and Docker, like the end-to-end tests.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { whyNoEngine } from '../../test/support/dockerd.ts';
import { type Host, Hosts, WAIT_MS } from '../../test/support/hosts.ts';
import { HttpsClient } from '../../test/support/https-client.ts';
import { whyNoImages } from '../../test/support/images.ts';
import { isServing, type TaskRow } from '../../test/support/shop/status.ts';
import { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';
import { drawSvg, type Frame, type Line } from './svg.ts';

const SITE = 'shop.test';
const REPLICAS = 4;
/** The proxy prefers a local replica. With one on the manager, no request would go to the host that is killed. */
const PROJECT = {
  'compose.yaml': `services:
  web:
    build: .
    expose: [8000]
    deploy:
      replicas: ${REPLICAS}
      placement: { constraints: [node.role == worker] }
    x-skein:
      routes: [${SITE}]
`,
  Dockerfile: 'FROM node:26-alpine\nCOPY server.js /\nCMD ["node", "/server.js"]\n',
  'server.js': `const id = crypto.randomUUID();
require('node:http').createServer((_, response) => response.end(id)).listen(8000);
`,
};

const SPEED = 2;
const FRAME_MS = 250;
const REQUEST_MS = 100;
/** A slower response counts as a failure, as in the manual's figures for availability. */
const TIMEOUT_MS = 5000;
/** Time to read a screen. */
const READ_MS = 3000 * SPEED;

assert.equal(whyNoEngine() ?? whyNoImages(), undefined);
using undo = new Undo();
const hosts = await Hosts.start({ undo, names: ['server1', 'server2', 'server3'] });
const victim = hosts.workers.at(-1) ?? assert.fail();
const project = join(hosts.directory, 'shop');
mkdirSync(project);
for (const [name, text] of Object.entries(PROJECT)) writeFileSync(join(project, name), text);

let title: Line = { text: 'Deploy a Compose file to three servers', color: 'plain' };
let body: Line[] = [];
const requests = { succeeded: 0, failed: 0, slowestMs: 0 };
const answeringReplicas = new Set<string>();

/** Runs a command in the project, and adds it and its output to `lines` as they come. */
async function type(command: string, lines: Line[]): Promise<void> {
  lines.push({ text: `$ ${command}`, color: 'command' });
  const words = command.split(' ').flatMap((word) => (word === 'skein' ? hosts.commandLine : word));
  const child = spawn('sh', ['-c', 'exec "$@" 2>&1', 'sh', ...words], { cwd: project });
  const exited = once(child, 'exit');
  for await (const text of createInterface(child.stdout)) {
    lines.push({ text, color: /\bdown\b/.test(text) ? 'bad' : 'plain' });
  }
  const [code] = await exited;
  assert.equal(code, 0, lines.map(({ text }) => text).join('\n'));
}

/** Replaces the terminal with the current nodes and tasks, as `watch` does. */
async function showTables(): Promise<void> {
  const nodes: Line[] = [];
  const tasks: Line[] = [];
  await Promise.all([type('skein node ls', nodes), type('skein ps', tasks)]);
  body = [...nodes, { text: '', color: 'plain' }, ...tasks];
}

async function watchTables(ms: number): Promise<void> {
  for (const endMs = performance.now() + ms; performance.now() < endMs; await sleep(FRAME_MS)) {
    await showTables();
  }
}

async function request(client: HttpsClient): Promise<void> {
  const sentMs = performance.now();
  const succeeds = client.fetch('/').then(
    (response) => {
      if (response.status === 200) answeringReplicas.add(response.text);
      return response.status === 200;
    },
    () => false,
  );
  const hasSucceeded = await Promise.race([succeeds, sleep(TIMEOUT_MS, false)]);
  requests[hasSucceeded ? 'succeeded' : 'failed'] += 1;
  requests.slowestMs = Math.max(requests.slowestMs, performance.now() - sentMs);
}

function status(): Line {
  const { succeeded, failed, slowestMs } = requests;
  if (succeeded + failed === 0) return { text: 'No requests yet', color: 'dim' };
  const counts = `${succeeded} succeeded, ${failed} failed, slowest ${(slowestMs / 1000).toFixed(1)} s`;
  return {
    text: `GET https://${SITE} through ${hosts.manager.name}: ${counts}`,
    color: failed === 0 ? 'good' : 'bad',
  };
}

/** As in a power cut, the host goes silent first, so that nobody sees its connections close. */
async function kill(host: Host): Promise<void> {
  const containers = (await host.engine.docker('ps', '--quiet')).split('\n').filter(Boolean);
  assert.notEqual(containers.length, 0, `${host.name} has no task`);
  hosts.isolate(host);
  title = { text: `${host.name} is killed`, color: 'bad' };
  await hosts.node(host)?.kill();
  await host.engine.docker('kill', ...containers);
}

const frames: Frame[] = [];
const startMs = performance.now();
const elapsedMs = (): number => performance.now() - startMs;

function capture(): void {
  const ms = frames.length === 0 ? 0 : elapsedMs();
  const text = `${Math.floor(ms / 1000)} s, played at ${SPEED}x`;
  frames.push({
    atMs: ms / SPEED,
    screen: { title, clock: { text, color: 'dim' }, body: [...body], status: status() },
  });
}

await type('cat compose.yaml', body);
capture();
using camera = setInterval(capture, FRAME_MS);
await sleep(READ_MS);
await type('skein deploy', body);

const ca = await hosts.skein('cert', 'root');
const { address } = hosts.manager.namespace;
using client = new HttpsClient({ host: SITE, address, port: 443, ca }, 'HTTP/1.1');
const sent: Promise<void>[] = [];
using sender = setInterval(() => sent.push(request(client)), REQUEST_MS);
await sleep(READ_MS);
await showTables();
title = { text: 'The two worker nodes share the requests', color: 'plain' };
await watchTables(READ_MS);

assert.equal(answeringReplicas.size, REPLICAS, 'every replica gets requests');
await kill(victim);
await until('the other worker node runs every replica', WAIT_MS, async () => {
  const serving = (await hosts.list<TaskRow>('ps')).filter(isServing);
  await showTables();
  return serving.filter(({ node }) => node !== victim.name).length === REPLICAS;
});
title = { text: `${victim.name} is down, and its tasks have moved`, color: 'good' };
await watchTables(READ_MS);
clearInterval(sender);
await Promise.all(sent);
clearInterval(camera);
capture();

const svg = drawSvg(frames, (elapsedMs() + READ_MS) / SPEED);
writeFileSync(join(import.meta.dirname, '../../docs/recording.svg'), svg);
console.log(status().text);
