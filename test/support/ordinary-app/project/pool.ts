/** A pool of Postgres connections. Like most drivers by default, it has no timeouts and no keepalive. */
import { connect, type Socket } from 'node:net';
import { openSession, type Query } from '../../../../examples/shop/app/postgres.ts';

const SIZE = 4;

type Slot = { connection?: { readonly socket: Socket; readonly query: Promise<Query> } };

const idle = Array.from({ length: SIZE }, (): Slot => ({}));
const waiting: ((slot: Slot) => void)[] = [];

export const query: Query = async (sql, ...parameters) => {
  const slot = idle.pop() ?? (await new Promise<Slot>((resolve) => void waiting.push(resolve)));
  // Postgres writes to an idle connection when it shuts down.
  if (slot.connection?.socket.readableLength) slot.connection.socket.destroy();
  if (slot.connection === undefined || slot.connection.socket.destroyed) {
    const socket = connect(5432, 'db');
    slot.connection = { socket, query: openSession(socket) };
  }
  const { socket } = slot.connection;
  socket.ref();
  try {
    const run = await slot.connection.query;
    return await run(sql, ...parameters);
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    socket.unref();
    const next = waiting.shift();
    if (next === undefined) idle.push(slot);
    else next(slot);
  }
};
