/** Which certificate serves a host (CRT1). */
import { coversHost, isLocalHost } from '../../../../shared/model/routes/http-routes.ts';
import { TLS_MODES } from '../../../../shared/model/routes/route-syntax.ts';
import type { StoredCertificate } from '../../../../shared/wire/gen/certificates.ts';

export type Choice = {
  readonly host: string;
  readonly source: 'acme' | 'local' | 'user';
  /** The host, or the name of the user's certificate. */
  readonly name: string;
  /** A route asks for this certificate by its name. */
  readonly isNamed: boolean;
  /** Why no certificate can serve the host until the user acts. */
  readonly problem?: string;
  /** It is being obtained, while an added certificate that is about to expire serves the host. */
  readonly isSuccessor?: boolean;
};

export type Available = {
  /** The users' certificates. */
  readonly added: readonly StoredCertificate[];
  /** The host's certificate from ACME or the local CA. */
  readonly managed: StoredCertificate | undefined;
  readonly hasDnsProvider: boolean;
  readonly nowMs: number;
};

/** Late, because its owner has been warned for weeks and may prefer to replace it. */
const HANDOVER = { maxMs: 3 * 86_400_000, ofLifetime: 0.1 } as const;

const expiryMs = (stored: StoredCertificate | undefined): number => stored?.issued?.notAfterMs ?? 0;

/** From when managed certificates replace an added one that no route names (CRT17). */
export function handoverMs(added: StoredCertificate): number {
  const lifetimeMs = expiryMs(added) - (added.issued?.notBeforeMs ?? 0);
  return expiryMs(added) - Math.min(HANDOVER.maxMs, Math.floor(lifetimeMs * HANDOVER.ofLifetime));
}

export const covers = ({ issued }: StoredCertificate, host: string): boolean =>
  issued?.names.some((name) => coversHost(name, host)) === true;

function named(host: string, name: string, added: readonly StoredCertificate[]): Choice {
  const found = added.find((each) => each.name.toLowerCase() === name.toLowerCase());
  const choice = { host, source: 'user', name: found?.name ?? name, isNamed: true } as const;
  if (found === undefined) return { ...choice, problem: `certificate ${name} has not been added` };
  return covers(found, host)
    ? choice
    : { ...choice, problem: `certificate ${name} is not valid for ${host}` };
}

function automatic(host: string, hasDnsProvider: boolean): Choice {
  const common = { host, name: host, isNamed: false };
  if (isLocalHost(host)) return { ...common, source: 'local' };
  return host.startsWith('*.') && !hasDnsProvider
    ? { ...common, source: 'user', problem: 'a wildcard certificate cannot be ordered over HTTP' }
    : { ...common, source: 'acme' };
}

/**
 * The host's certificate, and its successor if it needs one.
 * @param modes the `tls` options of the host's routes, without `off`
 */
export function choose(
  host: string,
  modes: readonly string[],
  { added, managed, hasDnsProvider, nowMs }: Available,
): Choice[] {
  const [name] = modes.filter((mode) => !TLS_MODES.includes(mode)).toSorted();
  if (name !== undefined) return [named(host, name, added)];
  const next = automatic(host, hasDnsProvider);
  const [best] = added
    .filter((each) => !modes.includes('local') && covers(each, host))
    .toSorted((a, b) => expiryMs(b) - expiryMs(a) || (a.name < b.name ? -1 : 1));
  if (best === undefined) return [next];
  const own = { host, source: 'user', name: best.name, isNamed: false } as const;
  if (nowMs < handoverMs(best) || next.source === 'user') return [own];
  return expiryMs(managed) > expiryMs(best) ? [next] : [own, { ...next, isSuccessor: true }];
}
