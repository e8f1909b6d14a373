/** One pass: makes a destination equal to a directory, with rsync. */
import type { Duplex } from 'node:stream';
import { failureOf, run, type Exit } from './programs.ts';
import { type Changes, isWithin, LARGE_BYTES, type Survey } from './survey.ts';
import type { OnProgress } from './tools.ts';

/** A pass fails after this long without progress. */
export const STALL_MS = 120_000;
/** rsync keeps sending such small messages while it waits for a disk that has failed. */
const KEEP_ALIVE_BYTES_MAX = 16;

/** The rsync module that a receiver serves. */
export const MODULE = 'volume';

/** rsync's "remote shell": joins its input and output to descriptor 3, and ends when that closes. */
const RELAY = `sh -c "exec 4<&0; cat <&4 >&3 2>/dev/null & exec cat <&3" sh`;

const COMMON = [
  '-aHAX',
  '--numeric-ids',
  '--force',
  '--modify-window=-1',
  '--info=progress2',
  '--no-human-readable',
  // The engine assigns SELinux labels for its own host. Any filter turns off the default one for system.*.
  '--filter=-x security.selinux',
  '--filter=-x system.*',
];

const [PARTIAL, VANISHED] = [23, 24];
/** What rsync says about a file that was deleted, replaced or truncated while it was read. */
const CHANGED_MEANWHILE =
  /vanished|No such file or directory|(?:Not|Is) a directory|Too many levels of symbolic links|No data available|failed verification|^rsync (?:error|warning): some files/;

export type Destination = {
  /** Updating a file in place would also change its other names, which the source may have separated. */
  readonly hasHardLinks: boolean;
} & (
  | { readonly path: string }
  /** Each call starts an rsync server. */
  | { readonly connect: () => Promise<Duplex>; readonly compress: boolean }
);

export type Pass = {
  readonly source: string;
  readonly survey: Survey;
  /** Undefined to compare the content of every file. */
  readonly changes: Changes | undefined;
  readonly to: Destination;
  /** The source is being written to, so a later pass must follow. */
  readonly isLive: boolean;
  readonly lowPriority: boolean;
  readonly onProgress?: OnProgress;
  readonly stallMs?: number;
};

/** The size of a database page, or more where the checksums of a huge file would take too much memory. */
const blockSize = (largestFile: number): number =>
  Math.min(128 << 10, Math.max(8 << 10, 2 ** Math.ceil(Math.log2(largestFile / 2 ** 20))));

/** One run of rsync. Without `paths` it covers the whole directory. */
type Run = { readonly args: readonly string[]; readonly paths?: readonly string[] };

/** With `--whole-file`, rsync empties a file before it writes to it, so no old bytes can remain. */
function localRuns({ changes, to }: Pass): readonly Run[] {
  const args = ['--sparse', ...(to.hasHardLinks ? [] : ['--inplace'])];
  return [changes ? { args: [...args, '-r'], paths: changes.paths } : { args }];
}

/**
 * A transfer of differences never combines `--sparse` with `--inplace`: rsync 3.2.7 then keeps the old bytes where a
 * file now ends in zeros, and 3.2.3 fails. Files without holes are updated in place, so that a small change to a
 * large file writes little. The others are rewritten, as are the small files of a whole tree.
 */
function remoteRuns({ changes, survey, to }: Pass): readonly Run[] {
  const small = ['--sparse', '-r', `--max-size=${LARGE_BYTES - 1}`];
  const files = changes
    ? [...changes.files, ...survey.large.filter(({ path }) => isWithin(changes.trees, path))]
    : survey.large;
  const pathsOf = (isSparse: boolean): string[] =>
    files.filter((file) => file.isSparse === isSparse).map(({ path }) => path);
  return [
    { args: small, ...(changes && { paths: [...changes.trees] }) },
    { args: to.hasHardLinks ? [] : ['--inplace'], paths: pathsOf(false) },
    { args: ['--sparse'], paths: pathsOf(true) },
  ];
}

/** For a program that reads names which end with a zero byte. */
export const pathList = (paths: readonly string[]): Buffer =>
  Buffer.from(`${paths.join('\0')}\0`, 'latin1');

const listedPaths = ({ isLive }: Pass): string[] => [
  '--from0',
  '--files-from=-',
  ...(isLive ? ['--ignore-missing-args'] : []),
];

/** For files that have the right content already. One with another size is replaced. */
export async function copyAttributes(
  pass: Pass,
  paths: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  if (paths.length === 0) return;
  const args = ['--size-only', '--sparse', ...listedPaths(pass)];
  await rsync(pass, args, { input: pathList(paths), signal });
}

export async function runPass(pass: Pass, signal: AbortSignal): Promise<void> {
  const { changes, survey, to, onProgress } = pass;
  const total = changes?.length ?? survey.length;
  const runs = ('path' in to ? localRuns : remoteRuns)(pass).filter(
    ({ paths }) => paths?.length !== 0,
  );
  let done = 0;
  onProgress?.(0, total);
  for (const { args, paths } of runs) {
    const before = done;
    const report = (bytes: number): void =>
      onProgress?.(Math.min((done = before + bytes), total), total);
    const scope = paths ? listedPaths(pass) : ['--delete'];
    const input = paths && pathList(paths);
    await rsync(pass, ['--ignore-times', ...args, ...scope], { input, report, signal });
  }
  if (changes !== undefined || 'connect' in to) await settle(pass, signal);
  onProgress?.(total, total);
}

/** Deletions, hard links and the attributes of directories. What has changed again meanwhile is left to the next pass. */
export const settle = (pass: Pass, signal: AbortSignal): Promise<void> =>
  rsync(pass, ['--sparse', '--delete', ...(pass.isLive ? ['--ignore-existing'] : [])], { signal });

type Step = {
  readonly input?: Uint8Array | undefined;
  readonly report?: (bytes: number) => void;
  readonly signal: AbortSignal;
};

async function rsync(pass: Pass, own: readonly string[], step: Step): Promise<void> {
  const { source, survey, to, lowPriority, stallMs = STALL_MS } = pass;
  const args = [...COMMON, ...own];
  if ('path' in to) {
    args.push('--whole-file', `${source}/`, `${to.path}/`);
  } else {
    // An unfinished file stays, as a start for the next pass and as the sign of a full disk.
    args.push('--partial');
    // Holes travel as zeros.
    if (to.compress) args.push('--compress', '--compress-choice=lz4');
    args.push(`--block-size=${blockSize(survey.largestFile)}`, `--timeout=${STALL_MS / 1000}`);
    args.push('--blocking-io', '-e', RELAY, `${source}/`, `peer::${MODULE}/`);
  }
  const stream = 'connect' in to ? await to.connect() : undefined;
  const stalled = new AbortController();
  using stall = setTimeout(() => {
    stalled.abort(new Error(`the copy made no progress for ${stallMs / 1000}s`));
  }, stallMs);
  const onSocket = (socket: Duplex): void => {
    if (stream === undefined) return;
    splice(stream, socket);
    for (const end of [stream, socket]) {
      end.on('data', ({ length }: Buffer) => length > KEEP_ALIVE_BYTES_MAX && stall.refresh());
    }
  };
  try {
    const exit = await run('rsync', args, {
      signal: AbortSignal.any([step.signal, stalled.signal]),
      lowPriority,
      ...(step.input && { input: step.input }),
      ...(stream && { onSocket }),
      ...(pass.isLive && { ignores: CHANGED_MEANWHILE }),
      onOutput: (text) => {
        stall.refresh();
        const bytes = [...text.matchAll(/\r *(\d+) +\d+%/g)].at(-1)?.[1];
        if (bytes !== undefined) step.report?.(Number(bytes));
      },
    });
    if (exit.code !== 0 && !(pass.isLive && isOnlyChange(exit))) throw failureOf('rsync', exit);
  } finally {
    stream?.destroy();
  }
}

const isOnlyChange = ({ code, errors }: Exit): boolean =>
  code === VANISHED || (code === PARTIAL && errors.trim() === '');

/** Joins a connection and a program's socket. A broken connection is the end of the program's input. */
export function splice(connection: Duplex, program: Duplex): void {
  // Both rsync processes report a broken connection through their exit codes.
  program.on('error', () => program.destroy());
  connection.on('error', () => connection.destroy());
  connection.pipe(program).pipe(connection);
  const hangUp = (): void => void program.end().resume();
  if (connection.destroyed) hangUp();
  else connection.once('close', hangUp);
  program.once('close', () => connection.end());
}

let lz4: Promise<boolean> | undefined;

/** Whether this host's rsync can compress with LZ4. */
export function hasLz4(): Promise<boolean> {
  let output = '';
  const onOutput = (text: string): void => void (output += text);
  lz4 ??= run('rsync', ['--version'], { signal: new AbortController().signal, onOutput }).then(
    () => /\blz4\b/.test(output),
    () => false,
  );
  return lz4;
}
