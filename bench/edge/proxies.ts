/** Starts the proxies that are compared, each as a separate process in front of the same task. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';
import { localRootCertificate } from '../../src/shared/client/routes/certificates.ts';
import { searchRequests } from '../../src/shared/client/log-search/requests.ts';
import { Cluster, freePort } from '../../test/support/cluster.ts';
import { HttpsClient, type Site } from '../../test/support/https-client.ts';
import type { Daemon } from '../../test/support/daemon.ts';
import type { Undo } from '../../test/support/undo.ts';
import { ProcessStat } from '../support/process-stat.ts';
import { requireProgram } from '../support/programs.ts';

export type Proxy = Omit<Site, 'port'> & {
  readonly name: string;
  /** The HTTPS port of each node that takes requests. */
  readonly ports: readonly number[];
  readonly processes: readonly ProcessStat[];
};

export type Proxies = {
  /** A Skein worker that runs the task itself. */
  readonly oneNode: Proxy;
  /** A Skein manager that forwards to the task on that worker. */
  readonly twoNodes: Proxy;
  /** The manager and two workers. Each takes requests, and runs a replica of a second service. */
  readonly threeNodes: Proxy;
  readonly rivals: readonly Proxy[];
  /** How many measured requests Skein's request log has. */
  readonly countLogged: () => Promise<number>;
};

export const HOST = 'bench.test';
const REPLICAS_HOST = 'replicas.test';

const TASK = `
  const bodies = { '/small': Buffer.alloc(1024, 'x'), '/large': Buffer.alloc(1 << 20, 'x'), '/port': process.env.PORT };
  require('node:http').createServer(({ url }, response) => response.end(bodies[url])).listen(process.env.PORT, '127.0.0.1');
`;

type Rival = { readonly directory: string; readonly port: number; readonly task: string };

/** Writes the certificate for Caddy and Traefik, and resolves with its root CA. */
export async function writeCertificate(directory: string): Promise<string> {
  const { certificatePem, keyPem, rootPem } = await (await testCluster()).member(HOST, Role.WORKER);
  writeFileSync(join(directory, 'cert.pem'), certificatePem);
  writeFileSync(join(directory, 'key.pem'), keyPem);
  return rootPem;
}

export function caddy({ directory, port, task }: Rival, address = '127.0.0.1'): string[] {
  const server = {
    listen: [`${address}:${port}`],
    protocols: ['h1', 'h2'],
    automatic_https: { disable: true },
    tls_connection_policies: [{}],
    routes: [
      {
        match: [{ host: [HOST] }],
        handle: [{ handler: 'reverse_proxy', upstreams: [{ dial: task }] }],
      },
    ],
  };
  const files = { certificate: join(directory, 'cert.pem'), key: join(directory, 'key.pem') };
  const tls = { certificates: { load_files: [files] }, disable_ocsp_stapling: true };
  const config = { admin: { disabled: true }, apps: { tls, http: { servers: { server } } } };
  writeFileSync(join(directory, 'caddy.json'), JSON.stringify(config));
  return ['run', '--config', join(directory, 'caddy.json')];
}

function traefik({ directory, port, task }: Rival): string[] {
  const files = { certFile: join(directory, 'cert.pem'), keyFile: join(directory, 'key.pem') };
  const http = {
    routers: { site: { rule: `Host(\`${HOST}\`)`, service: 'site', tls: {} } },
    services: { site: { loadBalancer: { servers: [{ url: `http://${task}` }] } } },
  };
  writeFileSync(
    join(directory, 'routes.yaml'),
    JSON.stringify({ http, tls: { certificates: [files] } }),
  );
  return [
    '--global.checknewversion=false',
    '--global.sendanonymoususage=false',
    `--entrypoints.web.address=127.0.0.1:${port}`,
    `--providers.file.filename=${join(directory, 'routes.yaml')}`,
  ];
}

const RIVALS = [
  { name: 'caddy', argsOf: caddy },
  { name: 'traefik', argsOf: traefik },
] as const;

/** Resolves with the address of the task that answers at each of the proxy's ports. */
const reached = (cluster: Cluster, proxy: Proxy): Promise<string[]> =>
  Promise.all(
    proxy.ports.map(async (port) => {
      using client = new HttpsClient({ ...proxy, port }, 'HTTP/2');
      return await cluster.until(`${proxy.name} answers`, async () => {
        const { status, text } = await client.fetch('/port');
        return status === 200 && `127.0.0.1:${text}`;
      });
    }),
  );

async function countLogged({ client }: Cluster): Promise<number> {
  let count = 0;
  for await (const requests of searchRequests(client, {})) {
    count += requests.filter(({ path }) => path !== '/port').length;
  }
  return count;
}

const listen = (port: number): string[] => [
  `--listen-https=127.0.0.1:${port}`,
  '--listen-http=none',
];

const statsOf = (...nodes: readonly Daemon[]) => nodes.map(({ pid }) => new ProcessStat(pid));

/** Starts a three-node Skein cluster, since Skein's proxy runs only as part of a whole node. */
async function startSkein(undo: Undo) {
  const [near, far, third] = [await freePort(), await freePort(), await freePort()];
  const cluster = await Cluster.start({
    undo,
    heartbeatPeriodMs: 5000,
    executor: 'process',
    flags: listen(far),
  });
  const { manager } = cluster;
  const worker = await cluster.addWorker('worker', 'process', ...listen(near));
  const other = await cluster.addWorker('other', 'process', ...listen(third));
  for (const [name, host, replicas, placement] of [
    ['site', HOST, 1, { constraints: ['node.hostname==worker'] }],
    ['replicas', REPLICAS_HOST, 3, { maxReplicas: 1 }],
  ] as const) {
    const id = await cluster.createService(name, replicas, {
      annotations: { labels: { 'com.skein.route.0': `${host}:80` } },
      task: { ...cluster.program(process.execPath, '-e', TASK), placement },
    });
    await cluster.settles(id, replicas);
  }
  const site = { name: 'skein', host: HOST, ca: await localRootCertificate(cluster.client) };
  return {
    cluster,
    oneNode: { ...site, ports: [near], processes: statsOf(worker) },
    twoNodes: {
      ...site,
      name: 'skein, two nodes',
      ports: [far],
      processes: statsOf(manager, worker),
    },
    threeNodes: {
      ...site,
      host: REPLICAS_HOST,
      ports: [near, far, third],
      processes: statsOf(manager, worker, other),
    },
  };
}

export async function startProxies(undo: Undo, rivalNames: readonly string[]): Promise<Proxies> {
  const programs = RIVALS.filter(({ name }) => rivalNames.includes(name)).map((each) => ({
    ...each,
    command: requireProgram(each.name),
  }));
  const { cluster, ...own } = await startSkein(undo);
  const [task = ''] = await reached(cluster, own.oneNode);
  const { directory } = cluster;
  const ca = await writeCertificate(directory);
  const rivals: Proxy[] = [];
  for (const { name, command, argsOf } of programs) {
    const port = await freePort();
    const args = argsOf({ directory, port, task });
    const env = { PATH: process.env['PATH'], HOME: directory };
    const child = spawn(command, args, { stdio: 'ignore', env });
    undo.add(`stop ${name}`, () => void child.kill('SIGKILL'));
    rivals.push({
      name,
      host: HOST,
      ca,
      ports: [port],
      processes: [new ProcessStat(child.pid)],
    });
  }
  for (const proxy of [own.twoNodes, ...rivals])
    assert.deepEqual(await reached(cluster, proxy), [task]);
  await reached(cluster, own.threeNodes);
  return { ...own, rivals, countLogged: () => countLogged(cluster) };
}
