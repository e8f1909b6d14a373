/** The DNS server on a loopback address, queried as Docker Engine queries it for its containers. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { after, before, describe, test } from 'node:test';
import {
  decode,
  type DecodedPacket,
  encode,
  type Packet,
  type RecordType,
  streamDecode,
  streamEncode,
} from 'dns-packet';
import type { NamedTask } from '../../shared/model/networks/named-tasks.ts';
import { NeighbourPlace } from '../../shared/wire/gen/routes.ts';
import { NameTable } from './core/name-table.ts';
import { DnsForwarder, FORWARD_LIMITS } from './dns-forwarder.ts';
import { Rcode } from './dns-messages.ts';
import { NameServer } from './names.ts';
import { SilentClients } from '../../../test/support/silent-clients.ts';

const NET = `127.53.${process.pid % 250}`;
const GATEWAY = `${NET}.1`;
/** A container that may resolve outside names, and one that may not. */
const [OPEN, CLOSED] = [`${NET}.2`, `${NET}.3`];
const OUTSIDER = '127.54.0.1';
const UPSTREAM = { host: `${NET}.250`, port: 5353 };
/** Nothing listens here. */
const DEAD = { host: `${NET}.251`, port: 5353 };

const query = (name: string, type: RecordType = 'A'): Packet => ({
  type: 'query',
  id: 7,
  questions: [{ type, name }],
});

/** Each test uses a name of its own, so that they can run in any order. */
const task = (name: string, number: number, isHealthy = true, place = {}): NamedTask => ({
  taskId: `${name}.${number}`,
  isHealthy,
  places: [
    NeighbourPlace.create({
      networkId: 'n',
      networkName: 'back',
      addresses: [`10.0.0.${number}`],
      names: [name],
      ...place,
    }),
  ],
});

async function ask(packet: Packet, from = CLOSED): Promise<DecodedPacket> {
  const socket = createSocket('udp4').bind(0, from);
  socket.send(encode(packet), 53, GATEWAY);
  const [answer = Buffer.alloc(0)]: Buffer[] = await once(socket, 'message');
  socket.close();
  return decode(answer);
}

/** Resolves with undefined if the server closes the connection. */
function askByTcp(packet: Packet, localAddress = CLOSED): Promise<Packet | undefined> {
  const { promise, resolve } = Promise.withResolvers<Packet | undefined>();
  const socket = connect({ port: 53, host: GATEWAY, localAddress });
  socket.on('error', () => resolve(undefined)).on('close', () => resolve(undefined));
  socket.once('data', (data: Buffer) => resolve(streamDecode(data)));
  socket.write(streamEncode(packet));
  return promise.finally(() => socket.destroy());
}

const dataOf = ({ answers = [] }: Packet = {}): unknown[] =>
  answers.map((answer) => ('data' in answer ? answer.data : undefined));

const rcodeOf = ({ flags = 0 }: Packet): number => flags & 15;

/** The host's resolver: it fails for `broken.test`, and answers any other name with `data`. */
function upstreamReply({ id, questions = [] }: Packet, data: string): Packet {
  const name = questions[0]?.name ?? '';
  if (name === 'broken.test') return { id, type: 'response', questions, flags: Rcode.SERVFAIL };
  return { id, type: 'response', questions, answers: [{ type: 'A', name, data }] };
}

const isRoot = process.getuid?.() === 0;

describe('the DNS server', { skip: isRoot ? false : 'port 53 needs root' }, () => {
  const table = new NameTable();
  const server = new NameServer(table, new DnsForwarder(() => [DEAD, UPSTREAM]));
  const udp = createSocket('udp4', (data, { address, port }) => {
    udp.send(encode(upstreamReply(decode(data), '192.0.2.1')), port, address);
  });
  const tcp = createServer((socket) => {
    socket.once('data', (data: Buffer) => {
      socket.end(streamEncode(upstreamReply(streamDecode(data), '192.0.2.2')));
    });
  });
  const update = (one: NamedTask): void => {
    table.update(one);
    server.changed();
  };
  before(async () => {
    udp.bind(UPSTREAM.port, UPSTREAM.host);
    await Promise.all([once(udp, 'listening'), once(tcp.listen(UPSTREAM), 'listening')]);
    update(task('open', 1, true, { addresses: [OPEN], usesHostDns: true }));
    update(task('closed', 1, true, { addresses: [CLOSED] }));
    assert.equal(
      await server.serve({ networkId: 'n', gateway: GATEWAY, subnet: `${NET}.0/24` }),
      '',
    );
  });
  after(() => [server, udp, tcp].forEach((one) => one.close()));

  test('[NAM1] answers with healthy tasks, and rotates their order', async () => {
    update(task('web', 1));
    update(task('web', 2));
    const firsts = [await ask(query('web')), await ask(query('WEB'))].map((one) => dataOf(one));
    assert.deepEqual(new Set(firsts.map(([first]) => first)), new Set(['10.0.0.1', '10.0.0.2']));
    assert.equal(firsts[0]?.length, 2);
    for (const type of ['AAAA', 'MX'] as const) {
      const reply = await ask(query('web', type), OPEN);
      assert.deepEqual([rcodeOf(reply), dataOf(reply)], [Rcode.NOERROR, []]);
    }
  });

  test('[NAM2] refuses a client that is not on the network', async () => {
    assert.equal(rcodeOf(await ask(query('open'), OUTSIDER)), Rcode.REFUSED);
    assert.equal(await askByTcp(query('open'), OUTSIDER), undefined);
  });

  test("one container's TCP connections do not keep out another's", async () => {
    using silent = await SilentClients.open(1100, { port: 53, host: GATEWAY, localAddress: OPEN });
    assert.deepEqual(dataOf(await askByTcp(query('open'))), [OPEN]);
    assert.ok(silent.open <= 1024);
  });

  test('[NAM3] waits for a healthy task before it answers', async () => {
    update(task('api', 1, false));
    update(task('api', 2, false));
    const answer = ask(query('api'));
    const first = await Promise.race([answer, new Promise((resolve) => setTimeout(resolve, 100))]);
    assert.equal(first, undefined);
    update(task('api', 2));
    assert.deepEqual(dataOf(await answer), ['10.0.0.2']);
  });

  test('[NAM4] forwards other names to the first resolver of the host that answers', async () => {
    assert.deepEqual(dataOf(await ask(query('example.test'), OPEN)), ['192.0.2.1']);
    assert.deepEqual(dataOf(await askByTcp(query('example.test'), OPEN)), ['192.0.2.2']);
    assert.deepEqual(dataOf(await ask(query('open', 'TXT'), OPEN)), ['192.0.2.1']);
    assert.equal(rcodeOf(await ask(query('broken.test'), OPEN)), Rcode.SERVFAIL);
  });

  test('[NAM4] refuses other names to a container that may not use the host’s resolver', async () => {
    for (const from of [CLOSED, `${NET}.77`]) {
      assert.equal(rcodeOf(await ask(query('example.test'), from)), Rcode.REFUSED);
    }
  });

  test('[NAM4] limits the forwarded queries of one client, and not those of another', async () => {
    const forwarder = new DnsForwarder(() => [UPSTREAM]);
    const forward = (client: string) => forwarder.forward(encode(query('a.test')), client, 'tcp');
    const pending = Array.from({ length: FORWARD_LIMITS.perClient }, () => forward('one'));
    const [over, other] = await Promise.all([forward('one'), forward('two')]);
    assert.deepEqual([over === undefined, other === undefined], [true, false]);
    await Promise.all(pending);
    assert.notEqual(await forward('one'), undefined);
  });

  test('[NAM5] an answer that is too long for a datagram is complete over TCP or EDNS', async () => {
    for (let number = 1; number <= 100; number += 1) update(task('many', number));
    const short = await ask(query('many'));
    assert.deepEqual([short.flag_tc, dataOf(short).length], [true, 30]);
    assert.equal(dataOf(await askByTcp(query('many'))).length, 100);
    const edns = { type: 'OPT', name: '.', udpPayloadSize: 4096, extendedRcode: 0 } as const;
    const additionals = [{ ...edns, ednsVersion: 0, flags: 0, flag_do: false, options: [] }];
    const long = await ask({ ...query('many'), additionals });
    assert.deepEqual([long.flag_tc, dataOf(long).length], [false, 100]);
  });

  test('[NAM8] answers reverse lookups of IPv4 and IPv6 addresses', async () => {
    update(task('db', 1, true, { addresses: ['10.0.7.1', 'fd00::a1'], taskNames: ['db.1.x'] }));
    const ipv6 = `1.a.${'0.'.repeat(28)}d.f.ip6.arpa`;
    for (const name of ['1.7.0.10.in-addr.arpa', ipv6]) {
      assert.deepEqual(dataOf(await ask(query(name, 'PTR'))), ['db.1.x.back']);
    }
    assert.equal(rcodeOf(await ask(query('2.7.0.10.in-addr.arpa', 'PTR'))), Rcode.REFUSED);
  });

  test('[NAM9] answers under the search domain, and forwards nothing of it', async () => {
    assert.deepEqual(dataOf(await ask(query('open.skein.internal'))), [OPEN]);
    assert.equal(rcodeOf(await ask(query('example.test.skein.internal'), OPEN)), Rcode.NXDOMAIN);
  });

  test('survives malformed queries', async () => {
    const socket = createSocket('udp4').bind(0, CLOSED);
    const whole = encode(query('open'));
    for (let length = 1; length < whole.length; length += 1) {
      await new Promise((sent) => socket.send(whole.subarray(0, length), 53, GATEWAY, sent));
    }
    // A label that is not UTF-8 grows when it is encoded again.
    const binary = encode(query('x'.repeat(63))).fill(0xff, 13, 76);
    await new Promise((sent) => socket.send(binary, 53, GATEWAY, sent));
    socket.close();
    assert.deepEqual(dataOf(await ask(query('open'))), [OPEN]);
  });
});
