/** Docker's credential helpers, which the leader runs for registries whose passwords expire. */
import * as v from 'valibot';
import { run, RunError } from '../../../../shared/host/run.ts';
import { type Credentials, serverAddressOf } from '../../../../shared/model/images/registries.ts';
import type { RegistryLogin } from '../../../../shared/wire/gen/registries.ts';
import type { RegistriesContext } from './context.ts';

const TIMEOUT_MS = 20_000;
export const CREDENTIAL_BYTES_MAX = { username: 256, password: 16_384 } as const;

const Output = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({
    Username: v.pipe(v.string(), v.nonEmpty(), v.maxBytes(CREDENTIAL_BYTES_MAX.username)),
    Secret: v.pipe(v.string(), v.nonEmpty(), v.maxBytes(CREDENTIAL_BYTES_MAX.password)),
  }),
);

/** @throws Error whose message has none of the helper's output, which may hold a secret */
export async function runHelper(
  { variables: env }: Pick<RegistriesContext, 'variables'>,
  { host, helper }: Pick<RegistryLogin, 'host' | 'helper'>,
  signal: AbortSignal,
): Promise<Credentials> {
  const program = `docker-credential-${helper}`;
  const input = serverAddressOf(host);
  const options = {
    env,
    signal,
    input,
    timeoutMs: TIMEOUT_MS,
    outputBytesMax: 1 << 16,
    isUnprotected: true,
  };
  const stdout = await run(program, ['get'], options).catch((error: unknown) => {
    if (!(error instanceof RunError)) throw error;
    const { failure, exitCode, message } = error;
    if (failure === 'missing')
      throw new Error(`${program} is not in the leader's PATH; install it on every manager`);
    if (failure !== 'exit') throw new Error(message);
    const how = exitCode === undefined ? 'was killed' : `exited with status ${exitCode}`;
    throw new Error(
      `${program} ${how}; to see why, run "echo ${input} | ${program} get" on the leader`,
    );
  });
  const output = v.safeParse(Output, stdout);
  if (!output.success) throw new Error(`${program} did not print a user name and a secret as JSON`);
  return { username: output.output.Username, password: output.output.Secret };
}
