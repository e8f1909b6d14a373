/**
 * A timeout for a reply from a socket. Timers run before the event loop polls its sockets, so in a thread that is
 * short of CPU a plain timer would expire although the reply has arrived. Returns a function that cancels it.
 */
export function ioTimeout(delayMs: number, onTimeout: () => void): () => void {
  let afterPoll: NodeJS.Immediate | undefined;
  const timer = setTimeout(() => (afterPoll = setImmediate(onTimeout)), delayMs);
  return () => {
    clearTimeout(timer);
    clearImmediate(afterPoll);
  };
}
