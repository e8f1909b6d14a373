/** Identifies a process. PIDs are reused, but the combination of PID, start time and boot ID is unique. */
import { readdirSync, readFileSync } from 'node:fs';
import { readKernelFile } from '../files.ts';

export type ProcessIdentity = {
  readonly pid: number;
  /** Clock ticks from the boot to the process's start. */
  readonly startTicks: number;
  readonly bootId: string;
};

export type ProcessState =
  | { readonly is: 'running' }
  /** A zombie. The exit code is 128 + n after signal n. */
  | { readonly is: 'ended'; readonly exitCode: number | undefined };

const BOOT_ID = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();

/** Undefined if no process has this PID. */
export function identify(pid: number): ProcessIdentity | undefined {
  const fields = stat(pid);
  return fields && { pid, startTicks: Number(fields[START_TIME]), bootId: BOOT_ID };
}

/** Undefined if the process no longer exists, even if its PID has been reused. */
export function stateOf({ pid, startTicks, bootId }: ProcessIdentity): ProcessState | undefined {
  if (bootId !== BOOT_ID) return undefined;
  const fields = stat(pid);
  if (fields === undefined || Number(fields[START_TIME]) !== startTicks) return undefined;
  if (fields[STATE] !== 'Z' && fields[STATE] !== 'X') return { is: 'running' };
  const status = fields[EXIT_CODE];
  return { is: 'ended', exitCode: status === undefined ? undefined : exitCodeOf(Number(status)) };
}

/** The PIDs of the processes whose environment is readable and contains this entry. */
export function processesWith(entry: string): number[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => readKernelFile(`/proc/${pid}/environ`)?.split('\0').includes(entry) === true);
}

/** Positions among the fields of `/proc/PID/stat` that follow the name. */
const STATE = 0;
const START_TIME = 19;
const EXIT_CODE = 49;

function stat(pid: number): string[] | undefined {
  // The name is in parentheses, and may itself contain parentheses.
  const text = readKernelFile(`/proc/${pid}/stat`);
  return text
    ?.slice(text.lastIndexOf(')') + 2)
    .trim()
    .split(' ');
}

function exitCodeOf(waitStatus: number): number {
  const signal = waitStatus & 0x7f;
  return signal === 0 ? waitStatus >> 8 : 128 + signal;
}
