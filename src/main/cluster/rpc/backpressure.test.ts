/** What a server holds for a stream whose reader has stalled, and how such a stream ends. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { AccessResponse } from '../../../shared/wire/gen/access.ts';
import { BlobChunk, PutBlobResponse } from '../../../shared/wire/gen/images.ts';
import { silentLog } from '../../log.ts';
import { testCluster } from '../ca/testing/identities.ts';
import { Role } from './authorise.ts';
import { Channel } from './client.ts';
import { Health } from './health.ts';
import { listenTcp } from './listener.ts';
import { CallEnded } from './live-calls.ts';
import { implement } from './service.ts';

const TIMEOUT_MS = 60_000;
const options = { timeout: TIMEOUT_MS };
/** More messages than any buffer holds. Each has 1 MiB, which is half of a window. */
const NUMBERS = [...Array(48).keys()];
/** One that the handler has read, one that gRPC has read, and a window. */
const REQUESTS_MAX = 1 + 1 + 2;
/** The client's queue, a window, and the server's stream. */
const RESPONSES_MAX = 16 + 2 + 16;

type Chunk = { readonly data: Uint8Array };
type Write = (chunk: Chunk) => Promise<void>;
type Upload = { readonly write: Write; readonly finish: () => Promise<unknown> };

const cluster = await testCluster();
const credentials = await cluster.member('m', Role.MANAGER);

/** A server and its client. Uploads go to `read`, and downloads come from `send`. */
class Transfer {
  written = 0;
  readonly received: (number | undefined)[] = [];
  readonly resumed = Promise.withResolvers<void>();
  readonly removed = new Set<string>();
  /** The error of the handler's read or write. */
  error: unknown;

  async send(write: Write): Promise<void> {
    for (const number of NUMBERS) {
      await write({ data: Buffer.alloc(1 << 20, number) });
      this.written += 1;
    }
  }

  /** Stalls after the first message. */
  async read(chunks: AsyncIterable<Chunk>): Promise<void> {
    for await (const { data } of chunks) {
      this.received.push(data[0]);
      await this.resumed.promise;
    }
  }

  async #noting(work: Promise<void>): Promise<void> {
    await work.catch((error: unknown) => {
      this.error = error;
      throw error;
    });
  }

  async #sendAndFail(write: Write): Promise<void> {
    await this.#noting(this.send(write));
    throw new RpcError(Code.ABORTED, 'the end');
  }

  async connect() {
    const services = [
      new Health([]).service,
      implement('ImageBlobs', {
        Put: async (requests) => {
          await this.#noting(this.read(requests));
          return PutBlobResponse.create();
        },
        Fetch: (_request, _caller, sink) =>
          this.#sendAndFail((chunk) => sink.write(BlobChunk.create(chunk))),
      }),
      implement('NodeAccess', {
        CopyTo: (requests) => this.#noting(this.read(requests)),
        CopyFrom: (_requests, _caller, sink) =>
          this.#sendAndFail((chunk) => sink.write(AccessResponse.create(chunk))),
      }),
    ];
    const isRemoved = (nodeId: string): boolean => this.removed.has(nodeId);
    const policy = { organization: cluster.organization, isRemoved };
    const where = { host: '127.0.0.1', port: 0 };
    const listener = await listenTcp({ ...where, credentials, services, policy, log: silentLog });
    const { address } = listener;
    const { rootPem } = credentials;
    const channel = new Channel({ to: 'manager', address, rootPem, identity: credentials });
    return {
      listener,
      channel,
      async [Symbol.asyncDispose]() {
        channel[Symbol.dispose]();
        await listener.stop(0);
      },
    };
  }

  /** Resolves when many round trips on the same connection have let no message through. */
  async stalled(channel: Channel): Promise<void> {
    await until('the first message arrives', TIMEOUT_MS, () => this.received.length > 0);
    for (let quiet = 0; quiet < 50; quiet += 1) {
      const before = this.written;
      await channel.service('Health').Check({});
      if (this.written !== before) quiet = 0;
    }
  }
}

const UPLOADS: Record<string, (channel: Channel, signal: AbortSignal) => Upload> = {
  'client stream': (channel, signal) => channel.service('ImageBlobs').Put({ signal }),
  'duplex call': (channel, signal) => {
    const call = channel.service('NodeAccess').CopyTo({ signal });
    const finish = (): Promise<unknown> => {
      call.end();
      return Array.fromAsync(call.responses);
    };
    return { write: (chunk) => call.write(chunk), finish };
  },
};

const DOWNLOADS: Record<string, (channel: Channel, signal: AbortSignal) => AsyncIterable<Chunk>> = {
  'server stream': (channel, signal) => channel.service('ImageBlobs').Fetch({}, { signal }),
  'duplex call': (channel, signal) => channel.service('NodeAccess').CopyFrom({ signal }).responses,
};

for (const [kind, open] of Object.entries(UPLOADS)) {
  test(`[FLOW6] a stalled handler of a ${kind} holds its client back`, options, async (t) => {
    const transfer = new Transfer();
    await using both = await transfer.connect();
    const call = open(both.channel, t.signal);
    const sent = transfer.send((chunk) => call.write(chunk));
    await transfer.stalled(both.channel);
    const { written } = transfer;
    transfer.resumed.resolve();
    await sent;
    await call.finish();
    assert.ok(written <= REQUESTS_MAX, `${written} MiB were accepted`);
    assert.deepEqual(transfer.received, NUMBERS);
  });

  test(`a stop ends the waiting read of a ${kind}, and no status is sent`, options, async (t) => {
    const transfer = new Transfer();
    transfer.resumed.resolve();
    await using both = await transfer.connect();
    const call = open(both.channel, t.signal);
    await call.write({ data: Buffer.alloc(1) });
    await transfer.stalled(both.channel);
    await both.listener.stop(0);
    assert.ok(transfer.error instanceof CallEnded);
    await assert.rejects(call.finish(), { code: Code.UNAVAILABLE });
  });
}

for (const [kind, open] of Object.entries(DOWNLOADS)) {
  test(`[FLOW7] a stalled client of a ${kind} holds its handler back`, options, async (t) => {
    const transfer = new Transfer();
    await using both = await transfer.connect();
    const read = transfer.read(open(both.channel, t.signal));
    await transfer.stalled(both.channel);
    const { written } = transfer;
    transfer.resumed.resolve();
    await assert.rejects(read, { code: Code.ABORTED, message: 'the end' });
    assert.ok(written <= RESPONSES_MAX, `${written} MiB were accepted`);
    assert.deepEqual(transfer.received, NUMBERS);
  });

  test(`a removed node's stalled ${kind} ends on both sides`, options, async (t) => {
    const transfer = new Transfer();
    await using both = await transfer.connect();
    const read = transfer.read(open(both.channel, t.signal));
    await transfer.stalled(both.channel);
    transfer.removed.add('m');
    both.listener.reauthorise();
    const error = await until('the write fails', TIMEOUT_MS, () => transfer.error);
    transfer.resumed.resolve();
    await assert.rejects(read, { code: Code.PERMISSION_DENIED });
    assert.ok(error instanceof CallEnded);
  });
}
