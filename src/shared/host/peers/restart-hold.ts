/**
 * Keeps the rules of core/restart-rules.ts in the kernel. While the node's process is down they drop the first packet
 * of a connection or query, so the client retransmits and reaches the next process (MSH16).
 */
import { type Endpoint, HAS_SOCKET, LEASE_SECONDS, restartTable } from './core/restart-rules.ts';
import { type Nftables, type NftTable, tableName } from '../nftables.ts';

const RENEW_MS = (LEASE_SECONDS * 1000) / 3;

export type RestartHoldOptions = {
  readonly nftables: Nftables;
  readonly nodeId: string;
  /** Part of the table's name. Each thread that listens has its own table. */
  readonly purpose?: string;
  readonly endpoints: () => readonly Endpoint[];
  /** False after a start until the node listens on all that it did before. */
  readonly isComplete: () => boolean;
  readonly onProblem: (problem: string) => void;
};

export class RestartHold {
  readonly #options: RestartHoldOptions;
  readonly #table: NftTable;
  readonly #timer = setInterval(() => void this.#write(), RENEW_MS);
  #isUsable: Promise<boolean> | undefined;
  /** The rules of the last write; undefined while the previous process's table is left alone. */
  #written: string | undefined;
  #isClosing = false;

  constructor(options: RestartHoldOptions) {
    const { nftables, nodeId, purpose = 'restart', onProblem } = options;
    const name = tableName('inet', purpose, nodeId);
    this.#options = options;
    this.#table = nftables.table(name, {
      content: () => this.#content(),
      changes: () =>
        `flush table ${name}\nflush set ${name} lease\nflush set ${name} closing\n` +
        `table ${name} {\n${this.#content()}\n}\n`,
      onProblem: (problem) => {
        if (problem !== '') onProblem(problem);
      },
    });
  }

  /** Call when the endpoints may have changed. */
  update(): void {
    if (this.#written === undefined && !this.#options.isComplete()) return;
    if (this.#content() !== this.#written) void this.#write();
  }

  /** Drops new TCP connections from now on. Resolves with whether the kernel does. */
  beforeClose(): Promise<boolean> {
    this.#isClosing = true;
    return this.#write();
  }

  /** Leaves the rules in the kernel, with a full lease. */
  async keep(): Promise<void> {
    clearInterval(this.#timer);
    this.#isClosing = false;
    await this.#write();
  }

  /** The node will not be back soon: clients are refused at once. */
  async remove(): Promise<void> {
    clearInterval(this.#timer);
    if (await (this.#isUsable ?? this.#probe(false))) await this.#table.remove();
  }

  #content(): string {
    return restartTable(this.#options.endpoints(), this.#isClosing);
  }

  async #write(): Promise<boolean> {
    const content = this.#content();
    const isEmpty = this.#options.endpoints().length === 0;
    if (isEmpty && (this.#written ?? content) === content) return false;
    this.#written = content;
    this.#isUsable ??= this.#probe(true);
    return (await this.#isUsable) && this.#table.write();
  }

  async #probe(isReported: boolean): Promise<boolean> {
    // The next renewal writes the table.
    const onUsable = isReported ? () => void (this.#isUsable = Promise.resolve(true)) : undefined;
    const content = `chain hold { ${HAS_SOCKET} accept; }`;
    const problem = await this.#options.nftables.probe(content, 'inet', onUsable);
    if (problem !== '' && isReported) this.#options.onProblem(problem);
    return problem === '';
  }
}
