/** Docker's credential helpers, which the leader runs for registries whose passwords expire. */
import * as v from 'valibot';
import { run, RunError } from '../../shared/host/run.ts';
import { deepEqual } from '../../shared/kit/deep-equal.ts';
import { whyOf } from '../../shared/kit/why.ts';
import { type Credentials, serverAddressOf } from '../../shared/model/registries.ts';
import { millisOf, timestampOf } from '../../shared/model/time.ts';
import type { RegistryLogin } from '../../shared/wire/gen/registries.ts';
import type { RegistriesContext } from './context.ts';
import { allLogins, type LoginEntry, loginFor, putLogin } from './stored.ts';

/** Half the life of the shortest common tokens, Google's. */
const RENEW_MS = 30 * 60_000;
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
  const options = { env, signal, input, timeoutMs: TIMEOUT_MS, outputBytesMax: 1 << 16 };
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

async function renew(
  context: RegistriesContext,
  entry: LoginEntry,
  signal: AbortSignal,
): Promise<void> {
  const { store, env, log } = context;
  const { login } = entry;
  let next: LoginEntry;
  try {
    const { username, password } = await runHelper(context, login, signal);
    const updatedAt = timestampOf(env.nowMs());
    next = { ...entry, password, login: { ...login, username, updatedAt, error: '' } };
  } catch (cause) {
    signal.throwIfAborted();
    const error = whyOf(cause);
    if (error === login.error) return;
    log.warn({ registry: login.host, error }, 'cannot renew a registry login');
    next = { ...entry, login: { ...login, error } };
  }
  await store.update((tx) => {
    // The user may have logged out, or in again, while the helper ran.
    if (deepEqual(loginFor(tx, login.host), entry)) putLogin(tx, next);
  });
}

/** Runs the helpers that are due. One that fails stays due, and its login keeps its credentials. */
export async function renewLogins(context: RegistriesContext, signal: AbortSignal): Promise<void> {
  const nowMs = context.env.nowMs();
  const due = context.store
    .view(allLogins)
    .filter(({ login }) => login.helper !== '' && nowMs - millisOf(login.updatedAt) >= RENEW_MS);
  for (const entry of due) await renew(context, entry, signal);
}
