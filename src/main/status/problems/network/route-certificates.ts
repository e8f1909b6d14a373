/** Certificates of routes that cannot be obtained or renewed, or that expire soon. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { secondText } from '../../../../shared/model/time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { CertificateStatus } from '../../../../shared/wire/gen/certificates.ts';
import { affectsCertificates } from '../../../network/https/choices.ts';
import { certificateStatuses } from '../../../network/https/status.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';
import { CLOCK_TOLERANCE_MS } from '../nodes/clocks.ts';

const RECHECK_MS = 60_000;
const WARNING_MS = 21 * 86_400_000;

type Finding = Pick<Found, 'cause' | 'reason' | 'sinceMs'>;

function findingOf(status: CertificateStatus, nowMs: number): Finding | undefined {
  const { source, notBeforeMs, notAfterMs, error, failingSinceMs } = status;
  const since = failingSinceMs === 0 ? {} : { sinceMs: failingSinceMs };
  if (error !== '' && source === 'user') return { cause: 'missing', reason: error };
  if (notAfterMs === 0) {
    return error === ''
      ? undefined
      : { ...since, cause: 'not-issued', reason: `cannot obtain a certificate: ${error}` };
  }
  if (notBeforeMs > nowMs + CLOCK_TOLERANCE_MS) {
    const reason = `the certificate is not valid before ${secondText(notBeforeMs)}: a clock is wrong, or was when it was issued`;
    return { cause: 'not-yet-valid', reason };
  }
  // Renewal begins in the last third of the lifetime, so a warning needs a later start.
  const warnFromMs = notAfterMs - Math.min(WARNING_MS, (notAfterMs - notBeforeMs) / 4);
  const expiry = `the certificate ${notAfterMs > nowMs ? 'expires' : 'expired'} at ${secondText(notAfterMs)}`;
  const cause = notAfterMs > nowMs ? 'expiring' : 'expired';
  if (error !== '') return { ...since, cause, reason: `${expiry} and cannot be renewed: ${error}` };
  // The authority may suggest a later renewal.
  const isScheduled = status.nextAttemptMs > nowMs && notAfterMs > nowMs;
  return nowMs < warnFromMs || isScheduled
    ? undefined
    : { cause, reason: expiry, sinceMs: Math.floor(warnFromMs) };
}

function foundIn(view: View, nowMs: number): Found[] {
  return certificateStatuses(view, nowMs).flatMap((status): Found[] => {
    const { name, source, hosts } = status;
    const finding = hosts.length === 0 ? undefined : findingOf(status, nowMs);
    if (finding === undefined) return [];
    const stacks = new Set(hosts.flatMap((host) => view.services.find('route', host)).map(stackOf));
    const command =
      source === 'user'
        ? skeinCommand(
            'cert',
            'add',
            name.startsWith('*') ? 'NAME' : name,
            '--cert',
            'FILE',
            '--key',
            'FILE',
          )
        : skeinCommand('cert', 'renew', name);
    const object = { kind: 'certificate', objectId: `${source}:${name}`, name } as const;
    const stack = stacks.size === 1 ? [...stacks][0] : undefined;
    return [{ code: 'route-certificate', ...object, stack, ...finding, command }];
  });
}

type Context = Pick<ProblemsContext, 'store' | 'wallMs'>;

export class RouteCertificates implements ProblemSource {
  readonly subject = 'the certificates of routes';
  readonly ignoresTasks = true;
  readonly hasStacks = true;
  readonly #context: Context;
  readonly #agreedMs: () => Promise<number>;
  #checkedAtMs = -Infinity;
  #report: SourceReport = { found: [] };

  /** @param agreedMs the cluster's time, by which any finding is checked again */
  constructor(context: Context, agreedMs: () => Promise<number>) {
    this.#agreedMs = agreedMs;
    this.#context = context;
  }

  onChanges(changes: readonly Change[]): void {
    if (changes.some(affectsCertificates)) this.#checkedAtMs = -Infinity;
  }

  async read(): Promise<SourceReport> {
    const { store, wallMs } = this.#context;
    const nowMs = wallMs();
    if (Math.abs(nowMs - this.#checkedAtMs) < RECHECK_MS) return this.#report;
    this.#checkedAtMs = nowMs;
    const foundAt = (atMs: number): Found[] => store.view((view) => foundIn(view, atMs));
    const found = foundAt(nowMs);
    return (this.#report = { found: found.length === 0 ? found : foundAt(await this.#agreedMs()) });
  }
}
