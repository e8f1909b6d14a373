/** Asks a container's resolver for a name, one query at a time, and prints its own CPU time in milliseconds. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { encode, RECURSION_DESIRED } from 'dns-packet';

const ANSWER_COUNT_OFFSET = 6;

const [name = '', count] = process.argv.slice(2);
const query = encode({ flags: RECURSION_DESIRED, questions: [{ type: 'A', name }] });
const socket = createSocket('udp4');
socket.connect(53, '127.0.0.11');
await once(socket, 'connect');
let left = Number(count);
const before = process.cpuUsage();
socket.on('message', (reply) => {
  assert.ok(reply.readUInt16BE(ANSWER_COUNT_OFFSET) > 0, 'the name has no address');
  left -= 1;
  if (left > 0) return socket.send(query);
  const { user, system } = process.cpuUsage(before);
  process.stdout.write(String((user + system) / 1000));
  socket.close();
});
socket.send(query);
