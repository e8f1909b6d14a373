/** Runs `nft`. */
import { delegateRun } from './delegated-run.ts';
import { RunError } from './run.ts';

/** Resolves with the output. Rejects with the error message. */
export type RunNft = (args: readonly string[], input?: string) => Promise<string>;

export const NFT_NEEDS_ROOT = 'nftables needs root';

const TIMEOUT_MS = 30_000;

/**
 * A child's standard input is a socket in Node, and some versions of nft (0.9.8, 1.0.9) read only a pipe or a file.
 * A here-document is one of these. Unlike in a pipeline, nft replaces the shell, so the timeout stops nft itself.
 */
const WITH_INPUT = 'exec nft "$@" <<END\n$(cat)\nEND';
/** Of the shell. */
const EXIT_NOT_FOUND = 127;

function causeOf({ failure, exitCode, stderr, message }: RunError): string {
  if (failure === 'missing' || exitCode === EXIT_NOT_FOUND)
    return 'nft is not installed (package nftables)';
  if (failure === 'timeout') return `nft did not finish within ${TIMEOUT_MS / 1000} s`;
  return stderr.split('\n', 2).join(': ') || message.replace('/bin/sh', 'nft');
}

/** Replaces the message of a process that may not use nftables. */
export const nftProblem = (message: string): string =>
  /not permitted|must be root/.test(message) ? NFT_NEEDS_ROOT : message;

async function runCommand([program = '', ...args]: readonly string[], input = ''): Promise<string> {
  try {
    return await delegateRun(program, args, { timeoutMs: TIMEOUT_MS, input });
  } catch (error) {
    if (!(error instanceof RunError)) throw error;
    throw program === 'nsenter' && error.failure === 'missing' ? error : new Error(causeOf(error));
  }
}

export const runNft: RunNft = (args, input = '') =>
  runCommand([...(input === '' ? [] : ['/bin/sh', '-c', WITH_INPUT]), 'nft', ...args], input);

/** Runs a shell script that calls nft, in the network namespace at that path if there is one. */
export function runNftScript(
  script: string,
  args: readonly string[],
  namespace: string | undefined,
): Promise<string> {
  const enter = namespace === undefined ? [] : ['nsenter', `--net=${namespace}`];
  return runCommand([...enter, '/bin/sh', '-c', script, 'nft', ...args]);
}
