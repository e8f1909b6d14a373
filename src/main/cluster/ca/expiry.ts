/** When a certificate needs an operator's attention. Connected nodes renew theirs in time. */
import { X509Certificate } from 'node:crypto';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';

/** How long before expiry a certificate that is not being renewed is reported. */
const AHEAD_MS = 30 * 86_400_000;
/** A connected node has renewed its certificate by this share of its life. */
const RENEWED_BY = 0.85;

export type Life = { readonly from: number; readonly to: number };

/** A certificate's validity period; undefined if there is none yet. */
export function lifeOf(pem: Uint8Array): Life | undefined {
  try {
    const { validFromDate, validToDate } = new X509Certificate(pem);
    return { from: validFromDate.getTime(), to: validToDate.getTime() };
  } catch {
    return undefined;
  }
}

export const warnFromMs = ({ from, to }: Life, isRenewed: boolean): number =>
  isRenewed ? from + (to - from) * RENEWED_BY : to - AHEAD_MS;

export const issueErrorText = (err: string): string => `cannot issue its certificate: ${err}`;

/** Brings back a Skein node whose certificate has expired. */
export const rejoinCommand = ({ status }: Node): string =>
  skeinCommand('node', 'add', `ssh://root@${status.addr || 'HOST'}`);

/** What to do about a node whose certificate has expired. */
export const expiredAdvice = (node: Node): string =>
  isEngineNode(node) ? 'it must rejoin the cluster' : `bring it back with "${rejoinCommand(node)}"`;
