/**
 * Stores one worker's network feed, and decodes it with a real node's code after the timed work, to
 * check its content.
 */
import { WakeFlag } from '../../src/main/base/kit/wake-flag.ts';
import { silentLog } from '../../src/main/log.ts';
import { NetworkStream } from '../../src/main/network/mesh/network-stream.ts';
import { MachineTable } from '../../src/shared/model/networks/machine-table.ts';
import { NetworkChanges } from '../../src/shared/wire/gen/routes.ts';

const unused = (): Promise<never> => Promise.reject(new Error('a witness makes no calls'));

export class Witness {
  readonly #table = new MachineTable();
  readonly #kept: Buffer[] = [];
  readonly #wanted = new WakeFlag();
  readonly #applied = new WakeFlag();
  readonly #signal: AbortSignal;

  constructor(signal: AbortSignal) {
    this.#signal = signal;
    const thread = {
      networks: (changes: NetworkChanges) => this.#table.merge(changes),
      networksOf: () => [],
      applied: () => Promise.resolve(false),
    };
    const WatchNetworks = () => this.#messages();
    const routes = { WatchNetworks, SyncNetworks: unused, ConfirmNetworks: unused };
    new NetworkStream(thread, silentLog).follow({ routes, signal }).catch((cause: unknown) => {
      this.#applied.fail(new Error('cannot apply the network feed', { cause }));
    });
  }

  keep(message: Buffer): void {
    this.#kept.push(Buffer.from(message));
  }

  /** The addresses of all healthy tasks on this worker's networks. */
  async addresses(): Promise<string[]> {
    this.#wanted.set();
    await this.#applied.next(this.#signal);
    const table = this.#table;
    return table.virtualIps
      .networks()
      .flatMap((id) => [table.virtualIps.local(id), ...table.machines(id).map((m) => m.tasks)])
      .flatMap((tasks) => tasks.filter(({ healthy }) => healthy))
      .flatMap(({ places }) => places.flatMap(({ addresses }) => addresses));
  }

  async *#messages(): AsyncGenerator<NetworkChanges> {
    for (;;) {
      await this.#wanted.next(this.#signal);
      for (const bytes of this.#kept.splice(0)) yield NetworkChanges.decode(bytes);
      this.#applied.set();
    }
  }
}
