/** A relay that shows how much a sender passes without any reply, which is what it moves in one round trip. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { until } from './until.ts';

/** 100 Mbit/s at 50 ms is 625 kB. The rest makes up for a window that is reopened only in halves. */
const IN_FLIGHT_BYTES = 1_000_000;

type Side = 'client' | 'server';

export class HoldingRelay implements Disposable {
  readonly #server = createServer({ noDelay: true });
  readonly #sockets: Record<Side, Socket[]> = { client: [], server: [] };
  port = 0;

  /** @param target a port on loopback, or the path of a socket */
  static async to(target: number | string): Promise<HoldingRelay> {
    const relay = new HoldingRelay();
    relay.#server.on('connection', (client) => {
      const server = typeof target === 'string' ? connect(target) : connect(target, '127.0.0.1');
      relay.#pass('client', client, server);
      relay.#pass('server', server, client);
    });
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening');
    const address = relay.#server.address();
    assert.ok(typeof address === 'object' && address !== null);
    relay.port = address.port;
    return relay;
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** Holds back what this side sends on the open connections. */
  hold(side: Side): Disposable {
    for (const socket of this.#sockets[side]) socket.pause();
    return {
      [Symbol.dispose]: () => {
        for (const socket of this.#sockets[side]) socket.resume();
      },
    };
  }

  /** Fails unless `send` gets enough bytes on their way while the receiver's replies are held back. */
  async assertFills(sender: Side, send: () => unknown): Promise<void> {
    const total = (): number =>
      this.#sockets[sender].reduce((sum, { bytesRead }) => sum + bytesRead, 0);
    const before = total();
    const held = this.hold(sender === 'client' ? 'server' : 'client');
    const filled = until(`the ${sender} fills the link`, 15_000, () => {
      assert.ok(total() - before >= IN_FLIGHT_BYTES, `only ${total() - before} bytes in flight`);
      return true;
    });
    await Promise.all([filled.finally(() => held[Symbol.dispose]()), send()]);
  }

  [Symbol.dispose](): void {
    this.#server.close();
    for (const socket of Object.values(this.#sockets).flat()) socket.destroy();
  }

  #pass(side: Side, from: Socket, to: Socket): void {
    this.#sockets[side].push(from);
    from.on('data', (chunk) => to.write(chunk));
    from.on('error', () => to.destroy()).on('close', () => to.end());
  }
}
