import { readFileSync } from 'node:fs';

const MS_PER_TICK = 10;

/** The CPU time of this process's children that have ended. It has a resolution of 10 ms. */
export function commandsCpuMs(): number {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ') ?? [];
  return (Number(fields[13]) + Number(fields[14])) * MS_PER_TICK;
}
