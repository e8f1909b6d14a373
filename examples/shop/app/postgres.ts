/**
 * A minimal Postgres client, so that the example runs on a stock image without `npm install`.
 * It opens a connection for each query. A real application would use a driver with a pool.
 */
import { createHash, createHmac, pbkdf2Sync, randomBytes } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';

const { PGHOST = 'db', PGUSER = 'shop', PGDATABASE = 'shop', PGPASSWORD_FILE = '' } = process.env;
const PASSWORD = readFileSync(PGPASSWORD_FILE, 'utf8').trimEnd();
const PROTOCOL_3 = 3 << 16;
const TIMEOUT_MS = 5000;

/** The database's address, which is resolved again only after a query has failed. */
let address: string | undefined;

type Message = { readonly type: string; readonly body: Buffer };
type Row = (string | null)[];
export type Query = (sql: string, ...parameters: readonly string[]) => Promise<Row[]>;

function int(bytes: 2 | 4, value: number): Buffer {
  const buffer = Buffer.alloc(bytes);
  buffer.writeIntBE(value, 0, bytes);
  return buffer;
}

const sized = (text: string): Buffer =>
  Buffer.concat([int(4, Buffer.byteLength(text)), Buffer.from(text)]);

function encode(type: string, ...parts: readonly (Buffer | string)[]): Buffer {
  const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
  return Buffer.concat([Buffer.from(type), int(4, body.length + 4), body]);
}

/** The server's messages. Throws on an error message, and when the connection closes. */
async function* messages(socket: Socket): AsyncGenerator<Message, never> {
  let pending = Buffer.alloc(0);
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    pending = Buffer.concat([pending, chunk]);
    while (pending.length >= 5 && pending.length > pending.readInt32BE(1)) {
      const end = 1 + pending.readInt32BE(1);
      const message = { type: pending.toString('latin1', 0, 1), body: pending.subarray(5, end) };
      pending = pending.subarray(end);
      if (message.type === 'E') {
        const fields = message.body.toString().split('\0');
        throw new Error(`postgres: ${fields.find((field) => field.startsWith('M'))?.slice(1)}`);
      }
      yield message;
    }
  }
  throw new Error('postgres: connection closed');
}

const hmac = (key: Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest();

/** Logs in with SCRAM-SHA-256 (RFC 5802), the default of the postgres image. */
async function logIn(socket: Socket, incoming: AsyncGenerator<Message, never>): Promise<void> {
  const receive = async (): Promise<string> =>
    (await incoming.next()).value.body.toString('utf8', 4);
  socket.write(encode('', int(4, PROTOCOL_3), `user\0${PGUSER}\0database\0${PGDATABASE}\0\0`));
  if (!(await receive()).includes('SCRAM-SHA-256')) throw new Error('postgres: SCRAM is required');

  const first = `n=,r=${randomBytes(18).toString('base64')}`;
  socket.write(encode('p', 'SCRAM-SHA-256\0', sized(`n,,${first}`)));
  const challenge = await receive();
  const [nonce, salt = '', rounds] = challenge.split(',').map((field) => field.slice(2));
  const salted = pbkdf2Sync(PASSWORD, Buffer.from(salt, 'base64'), Number(rounds), 32, 'sha256');
  const final = `c=biws,r=${nonce}`;
  const transcript = `${first},${challenge},${final}`;
  const key = hmac(salted, 'Client Key');
  const signature = hmac(createHash('sha256').update(key).digest(), transcript);
  const proof = Buffer.from(key.map((byte, index) => byte ^ signature.readUInt8(index)));
  socket.write(encode('p', `${final},p=${proof.toString('base64')}`));

  const expected = `v=${hmac(hmac(salted, 'Server Key'), transcript).toString('base64')}`;
  if ((await receive()) !== expected) throw new Error('postgres: wrong server signature');
  while ((await incoming.next()).value.type !== 'Z');
}

function decodeRow(body: Buffer): Row {
  const row: Row = [];
  for (let offset = 2; offset < body.length;) {
    const length = body.readInt32BE(offset);
    offset += 4;
    row.push(length < 0 ? null : body.toString('utf8', offset, offset + length));
    offset += Math.max(length, 0);
  }
  return row;
}

/** Logs in, and returns a function that runs one statement at a time on this connection. */
export async function openSession(socket: Socket): Promise<Query> {
  const incoming = messages(socket);
  await logIn(socket, incoming);
  return async (sql, ...parameters) => {
    const values = [int(2, parameters.length), ...parameters.map(sized)];
    const parse = encode('P', `\0${sql}\0`, int(2, 0));
    const bind = encode('B', '\0\0', int(2, 0), ...values, int(2, 0));
    const execute = encode('E', '\0', int(4, 0));
    socket.write(Buffer.concat([parse, bind, execute, encode('S')]));
    const rows: Row[] = [];
    for (;;) {
      const { type, body } = (await incoming.next()).value;
      if (type === 'D') rows.push(decodeRow(body));
      if (type === 'Z') return rows;
    }
  };
}

/** Runs one statement with parameters `$1`, `$2`, ... and resolves after it is committed. */
export async function query(sql: string, ...parameters: readonly string[]): Promise<Row[]> {
  address ??= (await lookup(PGHOST)).address;
  try {
    return await queryAt(address, sql, ...parameters);
  } catch (error) {
    address = undefined;
    throw error;
  }
}

/** Like `query`, for the database on this host. */
export async function queryAt(
  host: string,
  sql: string,
  ...parameters: readonly string[]
): Promise<Row[]> {
  const socket = connect({ host, port: 5432, signal: AbortSignal.timeout(TIMEOUT_MS) });
  try {
    const run = await openSession(socket);
    const rows = await run(sql, ...parameters);
    socket.write(encode('X'));
    return rows;
  } finally {
    socket.destroy();
  }
}
