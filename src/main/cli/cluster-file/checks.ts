/** Reports the refusals of the commands' and the daemon's validators as problems of the file. */
import { ClientError } from '../../../shared/client/errors.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import { SyntaxProblem } from '../../../shared/spec/syntax/problem.ts';
import { ConfigError } from '../../../shared/stack/problems.ts';
import type { SourcePosition } from '../../../shared/stack/source/tree.ts';
import { CertificateError } from '../../base/x509/certificates.ts';
import { CommandError } from '../command-error.ts';

const REFUSALS = [SyntaxProblem, CommandError, ClientError, RpcError, CertificateError];

export function refuseIf(problem: string | undefined): void {
  if (problem !== undefined) throw new SyntaxProblem(problem);
}

export const keyOfFlag = (flag: string): string => flag.replace(/-file$/, '').replaceAll('-', '_');

/** For the messages of set-up, which also quote the flags of other commands. */
export const withKeys = (line: string): string =>
  line
    .replace('--install-docker', '"install_docker: true"')
    .replace('with --advertise-addr', 'with "advertise_addr"');

/** @param check makes no call to the cluster. @throws ConfigError that names keys instead of flags */
export async function checkedAt<T>(
  place: SourcePosition,
  subject: string,
  check: () => T | Promise<T>,
): Promise<T> {
  try {
    return await check();
  } catch (error) {
    if (!(error instanceof Error) || !REFUSALS.some((each) => error instanceof each)) throw error;
    const cause = error.message.replaceAll(
      /(?<=^|[ (])--([a-z-]+)/g,
      (_, flag: string) => `"${keyOfFlag(flag)}"`,
    );
    throw new ConfigError([{ ...place, text: `${subject}: ${cause}` }]);
  }
}

/** Like `Promise.all`, but one ConfigError has the problems of all. */
export async function allChecked<T>(checks: readonly Promise<T>[]): Promise<T[]> {
  const problems = (await Promise.allSettled(checks)).flatMap((result) =>
    result.status === 'rejected' && result.reason instanceof ConfigError
      ? result.reason.problems
      : [],
  );
  if (problems.length > 0) throw new ConfigError(problems);
  return Promise.all(checks);
}
