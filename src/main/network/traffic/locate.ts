/**
 * Finds the traffic processes of a state directory. Each listens on `worker/traffic/PID.sock`, has the name
 * `skein-traffic`, and ends on SIGTERM. Under systemd, each is in a unit `skein-traffic-*.scope`.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { codeOf } from '../../../shared/kit/why.ts';

/** The first argument of a traffic process; see tools/binary/boot.ts. */
export const TRAFFIC_ARGUMENT = '--traffic';

export const trafficDirectory = (stateDir: string): string =>
  resolve(stateDir, 'worker', 'traffic');

export const socketName = (pid: number): string => `${pid}.sock`;

/** A file of /proc/PID; empty if the process has ended. */
export function readProcessFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ESRCH') return '';
    throw error;
  }
}

/** The process IDs that the sockets name, oldest first. A killed process leaves its socket behind. */
export function socketPids(directory: string): number[] {
  const createdMs = (pid: number): number =>
    statSync(join(directory, socketName(pid)), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return (existsSync(directory) ? readdirSync(directory) : [])
    .filter((name) => /^\d+\.sock$/.test(name))
    .map((name) => Number.parseInt(name, 10))
    .toSorted((a, b) => createdMs(a) - createdMs(b));
}

export const isTrafficProcess = (pid: number): boolean =>
  readProcessFile(pid, 'cmdline').split('\0').includes(TRAFFIC_ARGUMENT);

/** The running processes, oldest first. All but the last are finishing their connections. */
export const trafficPids = (stateDir: string): number[] =>
  socketPids(trafficDirectory(stateDir)).filter(isTrafficProcess);

/** Does nothing if the process has ended. */
export function signalTrafficProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    if (isTrafficProcess(pid)) process.kill(pid, signal);
  } catch (error) {
    if (codeOf(error) !== 'ESRCH') throw error;
  }
}
