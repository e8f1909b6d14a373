/** A minimal Redis client, for commands whose arguments have no spaces and whose reply is one value. */
import { connect } from 'node:net';

export async function redis(command: string): Promise<string | undefined> {
  const socket = connect(6379, 'redis').setEncoding('utf8');
  socket.write(`${command}\r\n`);
  let reply = '';
  for await (const chunk of socket as AsyncIterable<string>) {
    reply += chunk;
    if (/^[$*]-1\r\n/.test(reply)) return undefined;
    const [, type, value] = /^([-+:]|\$\d+\r\n)(.*)\r\n/.exec(reply) ?? [];
    if (type === '-') throw new Error(`redis: ${value}`);
    if (value !== undefined) return value;
  }
  throw new Error('redis: connection closed');
}
