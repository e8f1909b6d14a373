/** Work or state that outlasts its connection must keep the thread from exiting (HTTP41). */

let holds = 0;

/** The thread stays until the result is disposed. */
export function keepAlive(): Disposable {
  const hold = new DisposableStack();
  holds += 1;
  hold.defer(() => (holds -= 1));
  return hold;
}

export const isKeptAlive = (): boolean => holds > 0;
