/**
 * Spaces out the logins to a host that refuses them (SSH10). `ufw limit` blocks an address at its sixth connection in
 * 30 seconds, and counts the blocked ones too, so a command that polls a booting host would lock itself out for good.
 * Sessions share one connection, so only failed logins add up. Callers may poll at any rate: for a while they get the
 * last failure again, at once, and can go on to another host.
 */
import { addressText, type SshAddress } from './address.ts';
import { type Exit, SSH_FAILED } from './failures.ts';

/** Allows four connections in 30 seconds. */
const PAUSE_MS = 8000;

const failures = new Map<string, { readonly exit: Exit; readonly untilMs: number }>();

/** @param exit of an ssh that has not run its command */
export function noteFailedLogin(address: SshAddress, exit: Exit): void {
  // A host that drops packets has counted nothing, and SSH9 tries it again at once.
  if (exit.code !== SSH_FAILED || exit.stderr.includes('timed out')) return;
  failures.set(addressText(address), { exit, untilMs: performance.now() + PAUSE_MS });
}

export const hasFailedLogin = (address: SshAddress): boolean => failures.has(addressText(address));

/** Undefined if a new connection may be opened. */
export function recentFailure(address: SshAddress): Exit | undefined {
  const { exit, untilMs = 0 } = failures.get(addressText(address)) ?? {};
  return performance.now() < untilMs ? exit : undefined;
}
