import { CommandError } from './command-error.ts';

/** For the commands that run a node on this machine, or act on one (REM5). @throws CommandError */
export function requireLinux(command: string): void {
  if (process.platform === 'linux') return;
  throw new CommandError(
    `cannot run "skein ${command}" on this machine: a node needs Linux. Run it on a server, ` +
      'or set one up from here with "skein cluster init ssh://USER@HOST"',
  );
}
