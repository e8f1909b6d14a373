/** A minimal Redis client for the one command that the shop needs. */
import { connect } from 'node:net';

const { REDIS_HOST = 'redis' } = process.env;
const TIMEOUT_MS = 1000;

/** Increments a counter and returns its new value. */
export async function increment(key: string): Promise<number> {
  const socket = connect({ host: REDIS_HOST, port: 6379, signal: AbortSignal.timeout(TIMEOUT_MS) });
  socket.write(`*2\r\n$4\r\nINCR\r\n$${Buffer.byteLength(key)}\r\n${key}\r\n`);
  let reply = '';
  for await (const chunk of socket.setEncoding('utf8') as AsyncIterable<string>) {
    reply += chunk;
    if (reply.endsWith('\r\n')) break;
  }
  if (!reply.startsWith(':')) throw new Error(`redis: ${reply.trim() || 'connection closed'}`);
  return Number(reply.slice(1));
}
