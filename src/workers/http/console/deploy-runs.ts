/** The deploys and rollbacks that this manager runs for the console. */
import { grants } from '../../../shared/model/tokens.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import { ApiError } from '../docker/errors.ts';
import type { Response } from '../docker/responses.ts';
import { keepAlive } from '../keep-alive.ts';
import { DeployRun, type Planned } from './deploy-run.ts';
import { eventStream, type FrameSource } from './event-stream.ts';
import type { Parsed } from './requests.ts';

const DEPLOYS_MAX = 16;
/** How long the result of a run is kept, for a page whose connection was cut. */
const RESULT_MS = 600_000;
const NO_RUN: FrameSource = { take: () => '', isDone: true };

/** Those that are running, and the last that have ended. Both have the oldest first. */
const runs = new Set<DeployRun>();
const ended = new Set<DeployRun>();

/** A run's frames were read with the rights of its own token. */
const visibleTo = (token: ApiToken, among: Iterable<DeployRun>): DeployRun[] =>
  [...among].filter(
    ({ tokenId }) => tokenId === token.id || (token.stack === '' && grants(token, 'admin')),
  );

function forget(id: string, hold: Disposable): void {
  for (const run of ended) if (run.id === id) ended.delete(run);
  hold[Symbol.dispose]();
}

export const startRun = (request: ConsoleRequest, id: string, planned: Planned): Response =>
  eventStream(request, (wake) => {
    if (runs.size >= DEPLOYS_MAX) {
      throw new ApiError(
        429,
        `this manager follows its limit of ${DEPLOYS_MAX} deploys; try again later`,
      );
    }
    const run = new DeployRun(request, id, planned);
    const hold = keepAlive();
    runs.add(run);
    void run.ended.finally(() => {
      runs.delete(run);
      ended.add(run);
      for (const old of [...ended].slice(0, -DEPLOYS_MAX)) ended.delete(old);
      setTimeout(forget, RESULT_MS, id, hold).unref();
    });
    return [run.watch(wake, request.signal)];
  });

function findRun(token: ApiToken, { id, stack }: Parsed<'follow'>): DeployRun | undefined {
  if (stack !== undefined) return visibleTo(token, runs).find((each) => each.stack === stack);
  return visibleTo(token, [...ended, ...runs]).findLast((each) =>
    id === undefined ? each.tokenId === token.id && !each.isRollback : each.id === id,
  );
}

export function followRun(request: ConsoleRequest, wanted: Parsed<'follow'>): Response {
  const { token, signal } = request;
  const run = findRun(token, wanted);
  return eventStream(request, (wake) => [run?.watch(wake, signal) ?? NO_RUN]);
}

export function cancelRun({ token }: ConsoleRequest, id: string): void {
  const run = visibleTo(token, runs).find((each) => each.id === id);
  if (run === undefined) throw new ApiError(404, 'cannot cancel the deploy: it has already ended');
  run.cancel();
}
