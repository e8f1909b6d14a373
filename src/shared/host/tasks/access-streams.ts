/** What the executors share for access calls: feeding the input, and forwarding a TCP port. */
import { once } from 'node:events';
import { connect } from 'node:net';
import type { Writable } from 'node:stream';
import type { AccessCall, AccessOutput } from '../../model/tasks/task-access.ts';
import type { TerminalSize } from '../../wire/gen/access.ts';

const CONNECT_TIMEOUT_MS = 10_000;

/**
 * Writes the call's input to `to`, one chunk at a time. Resolves with whether all of it was written: the
 * reader may exit without reading, and the caller may hang up. The call's output reports both.
 */
export async function feed(
  { input }: AccessCall,
  to: Writable,
  resize?: (size: TerminalSize) => Promise<void>,
): Promise<boolean> {
  try {
    for await (const request of input) {
      if (request.resize !== undefined) await resize?.(request.resize);
      if (request.data.length === 0) continue;
      if (await new Promise((resolve) => void to.write(request.data, resolve))) return false;
    }
    return true;
  } catch {
    return false;
  }
}

/** Connects the call to a TCP port. Each direction closes on its own. */
export async function* forward(call: AccessCall, host: string, port: number): AccessOutput {
  const socket = connect({ host, port, allowHalfOpen: true, noDelay: true, signal: call.signal });
  const closed = new Promise((resolve) => socket.once('close', resolve));
  // Errors are thrown by the reads below.
  socket.on('error', () => undefined);
  try {
    socket.setTimeout(CONNECT_TIMEOUT_MS, () => socket.destroy(new Error('timed out')));
    await once(socket, 'connect').catch((cause: NodeJS.ErrnoException) => {
      const reason =
        cause.code === 'ECONNREFUSED'
          ? "connection refused; the task must listen on all of its addresses, not only on a container's loopback"
          : cause.message;
      throw new Error(`cannot connect to port ${call.start.port}: ${reason}`, { cause });
    });
    socket.setTimeout(0);
    void feed(call, socket).then(() => socket.end());
    for await (const data of socket.iterator({ destroyOnReturn: false })) yield { data };
    yield { endOfData: true };
    await closed;
  } finally {
    socket.destroy();
  }
}
