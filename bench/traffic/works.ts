/** The client workloads of the `traffic` benchmark. Each checks its responses. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { HOST } from '../edge/proxies.ts';
import { commandsCpuMs } from '../mesh/commands-cpu.ts';
import { SERVICE, type Side } from './sides.ts';

export type Work = {
  readonly scenario: string;
  /** The number of requests in one round. */
  readonly count: number;
  /** What Skein is compared with. Against Caddy, only the proxies' CPU time counts. */
  readonly rival: 'docker' | 'caddy';
  /** Resolves with the client's CPU time in milliseconds. */
  readonly run: (side: Side, count: number) => Promise<number>;
};

const LIMITS = { timeout: 120_000 };

async function h2load(count: number, ...args: readonly string[]): Promise<number> {
  const beforeMs = commandsCpuMs();
  const { stdout } = await promisify(execFile)('h2load', ['--h1', `-n${count}`, ...args], LIMITS);
  assert.match(stdout, new RegExp(` ${count} succeeded.*status codes: ${count} 2xx`, 's'));
  return commandsCpuMs() - beforeMs;
}

const throughPort =
  (path: string, ...flags: readonly string[]): Work['run'] =>
  ({ published }, count) =>
    h2load(count, ...flags, `http://${published}${path}`);

const throughRoute =
  (path: string, ...flags: readonly string[]): Work['run'] =>
  ({ https }, count) =>
    h2load(count, ...flags, `--connect-to=${https}`, `https://${HOST}${path}`);

async function lookups({ containerPid }: Side, count: number): Promise<number> {
  const client = [
    process.execPath,
    join(import.meta.dirname, 'lookups.ts'),
    SERVICE,
    String(count),
  ];
  const args = [`--net=/proc/${containerPid}/ns/net`, ...client];
  return Number((await promisify(execFile)('nsenter', args, LIMITS)).stdout);
}

export const WORKS: readonly Work[] = [
  {
    scenario: 'short connection',
    count: 2000,
    rival: 'docker',
    run: throughPort('/small', '-c4', '-Hconnection: close'),
  },
  {
    scenario: 'request on an open connection',
    count: 8000,
    rival: 'docker',
    run: throughPort('/small', '-c32'),
  },
  {
    scenario: '1 MiB through a port',
    count: 250,
    rival: 'docker',
    run: throughPort('/large', '-c4'),
  },
  { scenario: 'lookup of a service', count: 1500, rival: 'docker', run: lookups },
  { scenario: 'HTTPS, 1 KiB', count: 5000, rival: 'caddy', run: throughRoute('/small', '-c32') },
  { scenario: 'HTTPS, 1 MiB', count: 300, rival: 'caddy', run: throughRoute('/large', '-c4') },
];
