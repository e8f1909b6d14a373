/** What a caller is told when nobody can answer: the texts are SwarmKit's where it has one. */
import { Code, RpcError } from './errors.ts';

/** No leader was found, or none that a majority confirms. */
export const noLeader = (): RpcError =>
  new RpcError(
    Code.UNKNOWN,
    "The swarm does not have a leader. It's possible that too few managers are online. " +
      'Make sure more than half of the managers are online.',
  );

/** @param cause what it stops of, when nobody asked it to */
export function stopping(cause?: unknown): RpcError {
  const why = cause instanceof Error ? `: ${cause.message}` : '';
  return new RpcError(Code.UNAVAILABLE, `this manager is stopping${why}`);
}

const REDIRECTED = 'more than one redirect to leader from: ';

export const redirected = (from: string): RpcError =>
  new RpcError(Code.RESOURCE_EXHAUSTED, `${REDIRECTED}[${from}]`);

/**
 * The request reached a manager that is not the leader, and had no effect. During a change of leader, two
 * managers may disagree about which one it is.
 */
export const isRedirectRefusal = (error: RpcError): boolean =>
  error.code === Code.RESOURCE_EXHAUSTED && error.message.startsWith(REDIRECTED);

/** A leader that steps down fails its writes with the code Unknown, as in SwarmKit. */
const STEPPED_DOWN =
  /^raft: (?:failed to process the request: node lost leader status|proposal refused)/;

/** Whether a call failed for want of a leader, which an election may bring. */
export const isBetweenLeaders = (error: unknown): error is RpcError =>
  error instanceof RpcError &&
  (isRedirectRefusal(error) ||
    error.message === noLeader().message ||
    STEPPED_DOWN.test(error.message));
