/** Traefik and Prometheus in front of the shop. Both find its tasks through the manager's Docker API socket. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import { loadClientImage } from '../client-images.ts';
import type { Hosts } from '../hosts.ts';
import { routeFlags, throughTraefik, traefikStack } from '../traefik.ts';
import { scrapeWithPrometheus } from './prometheus.ts';
import { eventually, type Shop } from './shop.ts';
import { isServing } from './status.ts';

const PROMETHEUS_STACK = `
services:
  prometheus:
    image: prom/prometheus:v2
    command: [--config.file=/etc/prometheus.yml, --storage.tsdb.path=/tmp/data]
    configs: [{ source: prometheus, target: /etc/prometheus.yml }]
    ports: [{ target: 9090, published: 9090, mode: host }]
    volumes: ['/var/run/docker.sock:/var/run/docker.sock']
    networks: [sites]
    deploy:
      labels: { com.skein.docker-socket: read-only }
      placement: { constraints: [node.role == manager] }
configs:
  prometheus: { file: ./prometheus.yml }
`;

/** The shop has no metrics, so all targets are dropped. Prometheus lists them anyway. */
const PROMETHEUS_CONFIG = `
scrape_configs:
  - job_name: tasks
    dockerswarm_sd_configs:
      - host: unix:///var/run/docker.sock
        role: tasks
        refresh_interval: 2s
        filters: [{ name: desired-state, values: [running] }]
    relabel_configs: [{ action: drop }]
`;

type Targets = { data: { droppedTargets: { discoveredLabels: Record<string, string> }[] } };

function deploy(hosts: Hosts): Promise<string> {
  const file = (name: string, text: string): string => {
    writeFileSync(join(hosts.directory, name), text);
    return join(hosts.directory, name);
  };
  file('prometheus.yml', PROMETHEUS_CONFIG);
  const files = [
    file('traefik.yaml', traefikStack('shop_front', hosts.manager.name)),
    file('prometheus.yaml', PROMETHEUS_STACK),
  ];
  return hosts.skein('stack', 'deploy', '--timeout=5m', ...files.flatMap((f) => ['-c', f]), 'edge');
}

async function routesToAllReplicas(shop: Shop, site: string): Promise<void> {
  await eventually(`Traefik routes ${site} to every replica`, async () => {
    const tasks = (await shop.tasks('shop_web')).filter(isServing);
    const seen = new Set<string>();
    for (let sent = 0; sent < 2 * tasks.length; sent += 1) {
      seen.add(
        JSON.parse(await throughTraefik(shop.hosts.manager.namespace.address, site)).replica,
      );
    }
    assert.deepEqual(seen, new Set(await shop.hostnames(tasks)));
    return seen.size > 0;
  });
}

async function prometheusFindsAllTasks({ swarm, manager }: Hosts): Promise<void> {
  await eventually('Prometheus finds all tasks', async () => {
    const response = await fetch(`http://${manager.namespace.address}:9090/api/v1/targets`);
    const { data }: Targets = JSON.parse(await response.text());
    const found = data.droppedTargets
      .map(({ discoveredLabels }) => discoveredLabels)
      .filter((labels) => labels['__meta_dockerswarm_task_state'] === 'running')
      .map((labels) => labels['__meta_dockerswarm_task_id']);
    const { tasks } = await swarm.control.ListTasks({});
    const running = tasks.filter(({ status }) => status.state === TaskState.RUNNING);
    assert.deepEqual(new Set(found), new Set(running.map(({ id }) => id)));
    return true;
  });
}

/** Sends requests during `action`, and returns one line for each: `ok`, or its error. */
async function requestsDuring(hosts: Hosts, action: () => Promise<void>): Promise<string> {
  const results: string[] = [];
  const done = new AbortController();
  const requests = (async (): Promise<void> => {
    while (!done.signal.aborted) {
      // The home page also resolves Redis within one second, which a restarting node's DNS does not promise.
      const request = throughTraefik(hosts.manager.namespace.address, 'shop.test', '/health');
      results.push(await request.then(() => 'ok', String));
      await sleep(200);
    }
  })();
  await action().finally(() => done.abort());
  await requests;
  return `${results.join('\n')}\n`;
}

/** Deploys both, updates the shop, restarts the manager, and removes them again. Then Prometheus scrapes Skein itself. */
export async function serveThroughTraefik(shop: Shop): Promise<void> {
  const { hosts } = shop;
  const { manager } = hosts;
  const route = (...sites: readonly string[]): Promise<string> =>
    hosts.skein('service', 'update', '--detach', ...routeFlags(sites, 8000), 'shop_web');
  const clients = async (): Promise<string[]> =>
    (await hosts.containers([manager])).filter((line) => line.includes('edge_'));
  await loadClientImage(manager.engine, 'traefik');
  await loadClientImage(manager.engine, 'prometheus');
  await route('shop.test');
  await deploy(hosts);
  const before = await clients();
  await routesToAllReplicas(shop, 'shop.test');
  await prometheusFindsAllTasks(hosts);

  // The update comes second: it shows that both still see changes after the restart.
  const duringRestart = await requestsDuring(hosts, async () => {
    await hosts.stopNode(manager);
    await hosts.startNode(manager);
    await route('shop.test', 'new.test');
    await routesToAllReplicas(shop, 'new.test');
  });
  assert.match(duringRestart, /^(?:ok\n)+$/);
  const duringUpdate = await requestsDuring(hosts, async () => {
    await hosts.skein('service', 'update', '--force', '--timeout=5m', 'shop_web');
    await routesToAllReplicas(shop, 'shop.test');
  });
  // Traefik polls, so a stopping replica may close a connection on which it has just sent a request. It does
  // not retry such a request. The next one must succeed, and the route must never disappear.
  assert.match(duringUpdate, /^(?:(?:.*502 Bad Gateway\n)?ok\n)+$/);
  await prometheusFindsAllTasks(hosts);

  assert.doesNotMatch(await deploy(hosts), /updated/i);
  assert.deepEqual(await clients(), before, 'neither client was restarted');
  await Promise.all([hosts.skein('stack', 'rm', 'edge'), scrapeWithPrometheus(hosts)]);
}
