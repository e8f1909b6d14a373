/** Warnings about a new certificate, alert, backup target or login. Each is whole lines, or empty. */
import { X509Certificate } from 'node:crypto';
import type { CreateBackupTargetResponse } from '../../../shared/wire/gen/backups.ts';
import { parsePem } from '../../base/x509/core/pem.ts';

const HOUR_MS = 3_600_000;

/** Whether the file has one certificate, and that is not self-signed. */
function lacksChain(text: string): boolean {
  const [only, ...others] = parsePem(text).filter(({ label }) => label === 'CERTIFICATE');
  if (only === undefined || others.length > 0) return false;
  const { subject, issuer } = new X509Certificate(only.der);
  return subject !== issuer;
}

export const chainWarning = (chainPem: string): string =>
  lacksChain(chainPem)
    ? 'Warning: the file has no intermediate certificate, so only clients that trust its issuer directly will accept it; add the full chain, such as fullchain.pem\n'
    : '';

/** Why heartbeats are refused without a type (ALR98). */
export const UNTYPED_HEARTBEAT =
  'without a type, problems go to the same URL as heartbeats, and a monitor would count them as successes';

export function heartbeatWarning(type: string, heartbeatMs: number | undefined): string {
  if (heartbeatMs === undefined || heartbeatMs >= HOUR_MS) return '';
  if (type === 'monitor' || type === 'json') return '';
  const count = Math.round((24 * HOUR_MS) / heartbeatMs);
  return `warning: this heartbeat posts ${count} messages a day to ${type}. They can bury real alerts, or use up a quota and block them; for heartbeats alone, use the type monitor\n`;
}

export function targetWarnings({ target, warning, localTo }: CreateBackupTargetResponse): string {
  const trial = warning && `Warning: ${warning}\n`;
  if (localTo === '') return trial;
  return (
    trial +
    `Warning: ${target.location} is on a disk of ${localTo}. The backups are lost with that host, ` +
    'and other hosts cannot use them. Prefer a network share or S3.\n'
  );
}

export const loginWarning = (unverified: string): string =>
  unverified && `Warning: the login was stored, but not verified: ${unverified}\n`;
