/** The cgroups of a run, with either version of cgroups. No namespace removes them. */
import { existsSync, globSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { codeOf } from '../../../support/run.ts';

export const ROOT = '/sys/fs/cgroup';
export const IS_V2 = existsSync(join(ROOT, 'cgroup.controllers'));
const ACCOUNTING = IS_V2 ? ROOT : join(ROOT, 'cpuacct');

/** Moves this process and its future children into the group, which counts their CPU time and gets an equal share of it. */
export function joinCgroup(name: string): void {
  for (const controller of IS_V2 ? [ROOT] : [ACCOUNTING, join(ROOT, 'cpu')]) {
    const directory = join(controller, name, 'processes');
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, 'cgroup.procs'), '0');
  }
}

export function cpuSeconds(name: string): number {
  const text = readFileSync(join(ACCOUNTING, name, IS_V2 ? 'cpu.stat' : 'cpuacct.usage'), 'utf8');
  return Number(/\d+/.exec(text)?.[0]) / (IS_V2 ? 1e6 : 1e9);
}

export function hasProcesses(name: string): boolean {
  try {
    return readFileSync(join(ACCOUNTING, name, 'cgroup.procs'), 'utf8') !== '';
  } catch (error) {
    // The second is for a group that is removed while it is read.
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENODEV') return false;
    throw error;
  }
}

/** Removes a group whose processes have been killed. @throws Error while some of them still exist */
export function removeCgroup(name: string): true {
  // With version 1, a paused container does not die until it is thawed.
  for (const file of globSync(`${ROOT}/freezer/${name}/**/freezer.state`))
    writeFileSync(file, 'THAWED');
  const groups = globSync(`${ROOT}/${IS_V2 ? '' : '*/'}${name}/**/cgroup.procs`).map(dirname);
  for (const group of groups.toSorted().toReversed()) if (existsSync(group)) rmdirSync(group);
  return true;
}
