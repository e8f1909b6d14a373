/** Runs `nft`. Both the main thread and other threads do, so the caller supplies `execFile`. */

/** Resolves with the output. Rejects with the error message. */
export type RunNft = (args: readonly string[], input?: string) => Promise<string>;

type Failure = Error & { code?: string | number | null | undefined; killed?: boolean | undefined };

/** What is needed of `execFile` in node:child_process. */
type ExecFile = (
  program: string,
  args: readonly string[],
  options: { maxBuffer: number; timeout: number; encoding: 'utf8' },
  done: (error: Failure | null, stdout: string, stderr: string) => void,
) => {
  stdin: { on(event: 'error', listener: () => void): unknown; end(input: string): unknown } | null;
};

export const NFT_NEEDS_ROOT = 'nftables needs root';

const TIMEOUT_MS = 30_000;

/**
 * A child's standard input is a socket in Node, and some versions of nft (0.9.8, 1.0.9) read only a pipe or a file.
 * A here-document is one of these. Unlike in a pipeline, nft replaces the shell, so the timeout stops nft itself.
 */
const WITH_INPUT = 'exec nft "$@" <<END\n$(cat)\nEND';
/** Of the shell. */
const EXIT_NOT_FOUND = 127;

function causeOf(error: Failure, stderr: string): string {
  if (error.code === 'ENOENT' || error.code === EXIT_NOT_FOUND)
    return 'nft is not installed (package nftables)';
  if (error.killed === true) return `nft did not finish within ${TIMEOUT_MS / 1000} s`;
  return stderr.trim().split('\n', 2).join(': ') || `nft failed with exit code ${error.code}`;
}

/** Replaces the message of a process that may not use nftables. */
export const nftProblem = (message: string): string =>
  /not permitted|must be root/.test(message) ? NFT_NEEDS_ROOT : message;

export const nftRunner =
  (execFile: ExecFile): RunNft =>
  (args, input = '') => {
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    const options = { maxBuffer: Infinity, timeout: TIMEOUT_MS, encoding: 'utf8' } as const;
    const [program, before] = input === '' ? ['nft', []] : ['/bin/sh', ['-c', WITH_INPUT, 'nft']];
    const child = execFile(program, [...before, ...args], options, (error, stdout, stderr) =>
      error === null ? resolve(stdout) : reject(new Error(causeOf(error, stderr))),
    );
    // If nft exits before it has read its input, the callback above reports why.
    child.stdin?.on('error', () => undefined);
    child.stdin?.end(input);
    return promise;
  };
