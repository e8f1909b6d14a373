/** The UDP proxy: each client gets its own stream to a task, and a new one when that task stops (MSH10). */
import type { Socket } from 'node:dgram';
import type { Duplex } from 'node:stream';
import { clientOf } from '../../shared/host/peers/client-address.ts';
import type { Flow } from '../../shared/host/peers/core/flows.ts';
import { framed, Unframer } from '../../shared/host/peers/datagrams.ts';
import type { Listening, PortUse } from './port-use.ts';
import { callerOf } from '../../shared/host/memory-budget.ts';
import type { Account } from '../../shared/host/peers/accounts.ts';

/** A client is forgotten after this idle time. */
const IDLE_MS = 60_000;
/** The memory of the datagrams that are queued for a client until it has a task. */
const WAITING_BYTES = 1 << 20;
/** An estimate of what a queued datagram needs besides its data. */
const DATAGRAM_BYTES = 512;

type Client = {
  readonly address: string;
  readonly port: number;
  readonly waiting: Buffer[];
  readonly flow: Flow;
  readonly account: Account;
  waitingBytes: number;
  task: Duplex | undefined;
  lastPacketMs: number;
};

/** Takes over a bound socket. */
export class UdpPort implements Listening {
  readonly #server: Socket;
  readonly #use: PortUse;
  readonly #clients = new Map<string, Client>();
  readonly #timer = setInterval(() => this.#forgetIdle(), IDLE_MS / 4);

  constructor(server: Socket, use: PortUse) {
    this.#server = server;
    this.#use = use;
    server.on('message', (data, { address, port }) => this.#take(data, address, port));
  }

  close(): void {
    clearInterval(this.#timer);
    this.#server.close();
    for (const [from, client] of this.#clients) this.#forget(from, client);
  }

  #take(data: Buffer, address: string, port: number): void {
    const { counters } = this.#use;
    const from = `${address} ${port}`;
    const client = this.#clients.get(from) ?? this.#open(from, address, port);
    const isFull = client === undefined || client.waitingBytes >= WAITING_BYTES;
    if (isFull) {
      counters.refused += 1;
      return;
    }
    client.lastPacketMs = performance.now();
    client.flow.touch();
    client.account.moved(data.length);
    counters.bytes += data.length;
    if (client.task === undefined) {
      client.waiting.push(data);
      client.waitingBytes += data.length + DATAGRAM_BYTES;
    } else client.task.write(framed(data));
  }

  #open(from: string, address: string, port: number): Client | undefined {
    const { host, served } = this.#use;
    const forget = (): void => this.#forget(from, client);
    const flow = host.limits.flow(served(), forget);
    if (flow === undefined) return undefined;
    const account = host.limits.account(
      { ...served(), caller: callerOf(address) },
      { onShed: forget },
    );
    account.otherBytes = () => client.waitingBytes;
    const lastPacketMs = performance.now();
    const client: Client = {
      address,
      port,
      waiting: [],
      waitingBytes: 0,
      flow,
      account,
      task: undefined,
      lastPacketMs,
    };
    this.#clients.set(from, client);
    this.#use.counters.connections += 1;
    void this.#connect(from, client);
    return client;
  }

  async #connect(from: string, client: Client): Promise<void> {
    const { host, served, counters } = this.#use;
    const isThere = (): boolean => this.#clients.get(from) === client;
    const kept = served().keepsAddress ? clientOf(client.address, client.port) : undefined;
    const task = await host.dialler.anywhere(
      { ...served(), caller: client.account.caller, client: kept },
      isThere,
    );
    if (task === undefined || !isThere()) {
      task?.destroy();
      this.#forget(from, client);
      return;
    }
    const unframer = new Unframer();
    task.on('error', () => task.destroy());
    task.once('close', () => this.#forget(from, client));
    task.on('data', (chunk: Buffer) => {
      client.lastPacketMs = performance.now();
      client.flow.touch();
      client.account.moved(chunk.length);
      counters.bytes += chunk.length;
      for (const datagram of unframer.take(chunk)) {
        if (isThere()) this.#server.send(datagram, client.port, client.address, () => undefined);
      }
    });
    client.task = task;
    client.account.setTask(task);
    for (const data of client.waiting.splice(0)) task.write(framed(data));
    client.waitingBytes = 0;
  }

  #forget(from: string, client: Client): void {
    if (this.#clients.get(from) !== client) return;
    this.#clients.delete(from);
    client.flow.release();
    client.account.close();
    client.task?.destroy();
  }

  #forgetIdle(): void {
    const oldestMs = performance.now() - IDLE_MS;
    for (const [from, client] of this.#clients) {
      if (client.lastPacketMs < oldestMs) this.#forget(from, client);
    }
  }
}
