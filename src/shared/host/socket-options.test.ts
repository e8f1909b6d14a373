import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { fstatSync } from 'node:fs';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { descriptorOf, stopReceiving } from './socket-options.ts';

test("Node's private handles yield the descriptors of TCP and UDP sockets", async () => {
  await using tcp = createServer().listen(0, '127.0.0.1');
  await using udp = createSocket('udp4').bind(0, '127.0.0.1');
  await Promise.all([once(tcp, 'listening'), once(udp, 'listening')]);
  stopReceiving(udp);
  for (const socket of [tcp, udp]) assert.ok(fstatSync(descriptorOf(socket)).isSocket());
});
