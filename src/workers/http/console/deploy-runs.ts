/** The deploys and rollbacks that this manager runs for the console. */
import { grants } from '../../../shared/model/tokens.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import { ApiError } from '../docker/errors.ts';
import type { Response } from '../docker/responses.ts';
import { keepAlive } from '../keep-alive.ts';
import { DeployRun, type Planned } from './deploy-run.ts';
import { eventStream, type FrameSource } from './event-stream.ts';

const DEPLOYS_MAX = 16;
const NO_RUN: FrameSource = { take: () => '', isDone: true };

/** The oldest first. */
const runs = new Set<DeployRun>();

/** A run's frames were read with the rights of its own token. */
const visibleTo = (token: ApiToken): DeployRun[] =>
  [...runs].filter(
    ({ tokenId }) => tokenId === token.id || (token.stack === '' && grants(token, 'admin')),
  );

export const startRun = (request: ConsoleRequest, planned: Planned): Response =>
  eventStream(request, (wake) => {
    if (runs.size >= DEPLOYS_MAX) {
      throw new ApiError(
        429,
        `this manager follows its limit of ${DEPLOYS_MAX} deploys; try again later`,
      );
    }
    const run = new DeployRun(request, planned);
    const hold = keepAlive();
    runs.add(run);
    void run.ended.finally(() => {
      runs.delete(run);
      hold[Symbol.dispose]();
    });
    return [run.watch(wake, request.signal)];
  });

export function followRun(request: ConsoleRequest, stack: string | undefined): Response {
  const { token, signal } = request;
  const run = visibleTo(token).find((each) =>
    stack === undefined ? each.tokenId === token.id && !each.isRollback : each.stack === stack,
  );
  return eventStream(request, (wake) => [run?.watch(wake, signal) ?? NO_RUN]);
}

export function cancelRun({ token }: ConsoleRequest, id: string): void {
  const run = visibleTo(token).find((each) => each.id === id);
  if (run === undefined) throw new ApiError(404, 'cannot cancel the deploy: it has already ended');
  run.cancel();
}
