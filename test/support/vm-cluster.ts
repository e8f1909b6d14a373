/** Two virtual machines as managers, a third manager on the laptop, and a database that appends rows to a file. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Finished } from './run.ts';
import { until } from './until.ts';
import type { Vm, VmLab } from './vm-lab.ts';

export type VmCluster = {
  readonly lab: VmLab;
  readonly h1: Vm;
  readonly h2: Vm;
  readonly binary: string;
  readonly oldBinary: string;
};

const WAIT_MS = 900_000;
/** Frequent questions would take the CPU from the machines. */
const PAUSE_MS = 5000;
const RAFT_TICK = '--raft-tick=500';

/** An emulated manager stalls for seconds. The laptop's manager has a shorter timeout, so it usually wins an election. */
const SLOW_MANAGER = `[Service]
ExecStart=
ExecStart=/usr/local/bin/skein manager $SKEIN_OPTIONS ${RAFT_TICK} --election-tick=40`;

/** Appends the query as a row, and responds with all rows once they are on the disk. */
const ROWS_SCRIPT = String.raw`#!/bin/busybox sh
set -e
if [ -n "$QUERY_STRING" ]; then
  echo "$QUERY_STRING" >>/data/rows
  busybox sync /data/rows /data
fi
printf 'Content-Type: text/plain\r\n\r\n'
exec busybox cat /data/rows
`;

const RELAY_SCRIPT = String.raw`#!/bin/busybox sh
printf 'Content-Type: text/plain\r\n\r\n'
exec busybox wget -qO- http://db/cgi-bin/rows
`;

/** Boots a server with the image `box`. Its ufw admits SSH, the database's clients and the laptop's manager. */
export async function bootServer(lab: VmLab): Promise<Vm> {
  lab.write('box/cgi-bin/rows', ROWS_SCRIPT, 0o755);
  lab.write('box/cgi-bin/relay', RELAY_SCRIPT, 0o755);
  const vm = await lab.boot();
  await vm.sh(`ufw allow 22,8080/tcp
    ufw allow proto tcp from ${lab.address} to any port 2377,7947
    ufw --force enable
    mkdir /etc/systemd/system/skein-manager.service.d
    echo '${SLOW_MANAGER}' >/etc/systemd/system/skein-manager.service.d/emulation.conf`);
  await vm.importImage('box');
  return vm;
}

const socketOf = (lab: VmLab): string => join(lab.directory, 'skein.sock');

/** It initializes the cluster, so that the leader's work is not emulated. */
export function startLaptopManager({ lab, binary }: VmCluster): void {
  const flags = [
    ['--hostname=laptop', '--executor=none', '--state-dir=state', '--publish-addr=none'],
    [`--listen-control-api=${socketOf(lab)}`, `--advertise-addr=${lab.address}`],
    [RAFT_TICK, '--election-tick=20'],
  ].flat();
  lab.start('laptop', ...lab.clock(), 'SKEIN_HOLD_ON_RESTART=0', binary, 'manager', ...flags);
}

/** Runs a command on the laptop. Without `--socket`, it asks the manager there, which costs the machines nothing. */
export const trySkein = ({ lab, binary }: VmCluster, line: string): Promise<Finished> =>
  lab.try(...lab.clock(), `SKEIN_SOCKET=${socketOf(lab)}`, binary, ...line.split(' '));

/** The same, and returns its output. It must exit with 0. */
export async function skein(cluster: VmCluster, line: string): Promise<string> {
  const { code, stdout, stderr } = await trySkein(cluster, line);
  assert.equal(code, 0, `skein ${line}\n${stdout}${stderr}`);
  return stdout.trim();
}

/** Repeats the assertions until they pass. */
export async function eventually(what: string, check: () => Promise<unknown>): Promise<void> {
  let attempts = 0;
  await until(what, WAIT_MS, async () => {
    if ((attempts += 1) > 1) await sleep(PAUSE_MS);
    await check();
    return true;
  });
}

/** The cluster's tables and the end of the daemon logs, for the message of a failure. */
export async function describeCluster(cluster: VmCluster): Promise<string> {
  const { lab, h1, h2 } = cluster;
  const tables = ['node ls', 'stack ps --no-trunc app', 'volume ls --all', 'problems'];
  const outputs = await Promise.all([
    ...tables.map((line) => trySkein(cluster, line)),
    ...[h1, h2].map((vm) => vm.try('journalctl -n60 -ocat -u "skein-*"')),
    lab.try('tail', '-n30', 'laptop.log', 'h1.log', 'h2.log'),
  ]);
  return outputs.map(({ stdout, stderr }) => stdout + stderr).join('--\n');
}
