/** A local port whose connections go to a port of one task. */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { TaskStream, type WithAccess } from '../../../../shared/client/access.ts';
import { reset } from '../../../../shared/host/socket-options.ts';

export type ForwardOptions = {
  readonly taskId: string;
  readonly port: number;
  /** On 127.0.0.1. With 0 a free port is chosen. */
  readonly localPort: number;
  /** One connection has failed. The listener stays open. */
  readonly onError: (error: unknown) => void;
};

export type PortForward = Disposable & { readonly localPort: number };

async function carry(cluster: WithAccess, socket: Socket, options: ForwardOptions): Promise<void> {
  const { taskId, port, onError } = options;
  const stream = new TaskStream(cluster, 'Forward', { taskId, port });
  // A reset by the local client is no failure of the forwarding.
  socket.on('error', () => stream.close());
  void stream.send(socket.iterator({ destroyOnReturn: false }));
  try {
    for await (const { data, endOfData } of stream.output()) {
      if (data.length > 0) await new Promise((resolve) => void socket.write(data, resolve));
      if (endOfData) socket.end();
    }
    socket.destroySoon();
  } catch (error) {
    if (socket.destroyed) return;
    reset(socket);
    onError(error);
  }
}

/** Rejects if the manager would refuse every connection. It does not connect to the task. */
export async function checkForward(
  cluster: WithAccess,
  target: Pick<ForwardOptions, 'taskId' | 'port'>,
): Promise<void> {
  await Array.fromAsync(
    new TaskStream(cluster, 'Forward', { ...target, checkOnly: true }).output(),
  );
}

export async function forwardPort(
  cluster: WithAccess,
  options: ForwardOptions,
): Promise<PortForward> {
  const sockets = new Set<Socket>();
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    sockets.add(socket.once('close', () => sockets.delete(socket)));
    void carry(cluster, socket, options);
  });
  await once(server.listen(options.localPort, '127.0.0.1'), 'listening');
  server.on('error', options.onError);
  const address = server.address();
  return {
    localPort: typeof address === 'object' && address !== null ? address.port : options.localPort,
    [Symbol.dispose]: () => {
      server.close();
      for (const socket of sockets) socket.destroy(new Error('the port forwarding has ended'));
    },
  };
}
