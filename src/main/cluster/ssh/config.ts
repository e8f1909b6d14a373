/** What the user's SSH configuration says about a host. */
import { run, RunError } from '../../../shared/host/run.ts';
import { destinationOf, type SshAddress } from './address.ts';

/** A single sign-on proxy waits for a login in the browser. */
const PROXY_CONNECT_SECONDS = 60;

export type SshConfig = {
  /** Undefined for Skein's default. */
  readonly connectSeconds: number | undefined;
  readonly hasProxyCommand: boolean;
  readonly hasJumpHost: boolean;
};

/** @param output of `ssh -G` */
export function configIn(output: string): SshConfig {
  const hasProxyCommand = /^proxycommand /m.test(output);
  const configured = /^connecttimeout (\d+)$/m.exec(output)?.[1];
  const usual = hasProxyCommand ? PROXY_CONNECT_SECONDS : undefined;
  const connectSeconds = configured === undefined ? usual : Number(configured);
  return { connectSeconds, hasProxyCommand, hasJumpHost: /^proxyjump /m.test(output) };
}

/** Runs ssh with arguments that open no connection. Undefined if it fails; the session that follows reports why. */
export const askSsh = (args: readonly string[]): Promise<string | undefined> =>
  run('ssh', args, { timeoutMs: 10_000 }).catch((error: unknown) => {
    if (error instanceof RunError) return undefined;
    throw error;
  });

const configs = new Map<string, Promise<SshConfig>>();

export function configOf(address: SshAddress): Promise<SshConfig> {
  const config =
    configs.get(address.text) ??
    askSsh(['-G', ...destinationOf(address)]).then((output = '') => configIn(output));
  configs.set(address.text, config);
  return config;
}
