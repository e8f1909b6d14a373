/** Takes an order from whatever state it is in to its certificate, so that any leader can continue it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import type { CertificateOrder } from '../../../../shared/wire/gen/certificates.ts';
import { siteRequest } from '../../../base/x509/sites.ts';
import type { AcmeClient } from './client.ts';
import { AcmeError } from './error.ts';
import { fieldOf, listOf, oneLine, problemText, requiredText, textOf } from './messages.ts';
import type { Solver } from './solver.ts';

const POLL = { firstMs: 250, maxMs: 10_000, totalMs: 180_000 };
const NOT_FOUND_RETRIES = 5;

/** The order cannot yield a certificate any more. */
export class OrderFailed extends AcmeError {}

export type OrderRun = {
  readonly client: Pick<AcmeClient, 'post'>;
  readonly host: string;
  readonly solver: Solver;
  readonly signal: AbortSignal;
};

/** The challenge of the order's only name that has been answered, or else the solver's. */
async function challengeOf({ client, solver }: OrderRun, order: unknown): Promise<unknown> {
  const [url] = listOf(order, 'authorizations');
  const { json } = await client.post(String(url));
  const challenges = listOf(json, 'challenges');
  const answered = challenges.filter((each) => textOf(each, 'status') !== 'pending');
  const isOwn = (each: unknown): boolean => textOf(each, 'type') === solver.type;
  return answered.find(isOwn) ?? answered[0] ?? challenges.find(isOwn);
}

const hasFailedOnce = (challenge: unknown): boolean =>
  textOf(challenge, 'status') === 'processing' && problemText(fieldOf(challenge, 'error')) !== '';

async function answerChallenge(run: OrderRun, order: unknown): Promise<void> {
  const challenge = await challengeOf(run, order);
  if (challenge === undefined)
    throw new OrderFailed(`the authority offers no ${run.solver.type.toUpperCase()} challenge`);
  // An authority that retries keeps a failed challenge `processing`, and takes a new answer (RFC 8555, 8.2).
  const isRetried = hasFailedOnce(challenge) && textOf(challenge, 'type') === run.solver.type;
  if (textOf(challenge, 'status') !== 'pending' && !isRetried) return;
  await run.solver.prepare(textOf(challenge, 'token'));
  await run.client.post(requiredText(challenge, 'url'), {});
}

/** A stale address record is a common cause, so the reason includes what the name resolved to for the authority. */
async function failureOf(run: OrderRun, order: unknown): Promise<OrderFailed> {
  const challenge = await challengeOf(run, order);
  const reason = problemText(fieldOf(challenge, 'error') ?? fieldOf(order, 'error'));
  const addresses = listOf(listOf(challenge, 'validationRecord')[0], 'addressesResolved');
  const resolved =
    addresses.length === 0 ? '' : `; ${run.host} resolves to ${oneLine(addresses.join(', '))}`;
  return new OrderFailed(`${reason || 'the order has expired or was canceled'}${resolved}`);
}

/** Let's Encrypt reads from replicas, which may not have a new order, authorization or certificate yet. */
const retryingNotFound = ({ client, signal }: OrderRun): OrderRun['client'] => ({
  async post(url, payload) {
    for (let retries = 0; ; retries += 1) {
      try {
        return await client.post(url, payload);
      } catch (error) {
        const isNotFound = error instanceof AcmeError && error.status === 404;
        if (!isNotFound || retries === NOT_FOUND_RETRIES) throw error;
      }
      await sleep(backoffMs(POLL, retries), undefined, { signal });
    }
  },
});

/** @returns the certificate chain in PEM */
export async function completeOrder(given: OrderRun, order: CertificateOrder): Promise<string> {
  const run = { ...given, client: retryingNotFound(given) };
  const { cleanUp } = run.solver;
  if (cleanUp === undefined) return pollOrder(run, order);
  // It is read whatever the order's state, because an earlier leader may have published the answer.
  const challenge = await challengeOf(run, (await run.client.post(order.url)).json);
  try {
    return await pollOrder(run, order);
  } finally {
    if (!run.signal.aborted) await cleanUp(textOf(challenge, 'token'));
  }
}

async function pollOrder(run: OrderRun, { url, keyPem }: CertificateOrder): Promise<string> {
  const { client, host, signal } = run;
  const handled = new Set<string>();
  for (let waitedMs = 0, polls = 0; ; polls += 1) {
    const { json: order, retryAfterMs } = await client.post(url);
    const status = textOf(order, 'status');
    if (status === 'valid') return (await client.post(requiredText(order, 'certificate'))).text;
    if (status === 'invalid') throw await failureOf(run, order);
    if (status === 'pending' && !handled.has(status)) await answerChallenge(run, order);
    if (status === 'ready' && !handled.has(status)) {
      const csr = siteRequest(keyPem, host).toString('base64url');
      await client.post(requiredText(order, 'finalize'), { csr });
      polls = 0;
    }
    handled.add(status);
    const waitMs = Math.max(backoffMs(POLL, polls), retryAfterMs);
    waitedMs += waitMs;
    if (waitedMs > POLL.totalMs) {
      if (status === 'pending' && hasFailedOnce(await challengeOf(run, order)))
        throw await failureOf(run, order);
      throw new AcmeError(`the authority has not completed the order: it is ${oneLine(status)}`);
    }
    await sleep(waitMs, undefined, { signal });
  }
}
