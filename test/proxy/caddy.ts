/** Caddy with its default reverse proxy, as the reference for Skein's. */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';
import { CADDY } from '../support/caddy-program.ts';
import { freePort } from '../support/cluster.ts';
import type { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import type { Case } from './cases.ts';
import { HOST, type Ports } from './client.ts';

export async function startCaddy(
  undo: Undo,
  cluster: TestCluster,
  tasks: Record<Case['task'], number>,
): Promise<Ports> {
  const {
    certificatePem: certificate,
    keyPem: key,
    rootPem: ca,
  } = await cluster.member(HOST, Role.WORKER);
  const [http, https] = [await freePort(), await freePort()];
  const routes = Object.entries(tasks).map(([task, port]) => ({
    match: [{ path: [`/${task}/*`] }],
    handle: [
      {
        handler: 'reverse_proxy',
        upstreams: [{ dial: `127.0.0.1:${port}` }],
        transport: { protocol: 'http', versions: [task === 'h2c' ? 'h2c' : '1.1'] },
      },
    ],
  }));
  const common = { routes, protocols: ['h1', 'h2'], automatic_https: { disable: true } };
  const servers = {
    http: { ...common, listen: [`127.0.0.1:${http}`] },
    https: { ...common, listen: [`127.0.0.1:${https}`], tls_connection_policies: [{}] },
  };
  const tls = { certificates: { load_pem: [{ certificate, key }] }, disable_ocsp_stapling: true };
  const home = mkdtempSync(join(tmpdir(), 'skein-caddy-'));
  undo.add(`remove ${home}`, () => rmSync(home, { recursive: true, force: true }));
  const config = join(home, 'caddy.json');
  writeFileSync(
    config,
    JSON.stringify({ admin: { disabled: true }, apps: { tls, http: { servers } } }),
  );
  const child = spawn(CADDY.path, ['run', '--config', config], { env: { HOME: home } });
  undo.add('stop Caddy', () => void child.kill('SIGKILL'));
  let log = '';
  child.stderr.on('data', (chunk) => (log += String(chunk)));
  await until(
    'Caddy has started',
    60_000,
    () => child.exitCode !== null || log.includes('serving initial configuration'),
  );
  if (child.exitCode !== null) throw new Error(`cannot start Caddy: ${log}`);
  return { http, https, ca };
}
