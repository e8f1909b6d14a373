/**
 * Keeps the rules of core/guard-rules.ts in the kernel. Docker masquerades a container's packets, so without them a
 * container passes a firewall that opens the tunnel ports to the cluster's hosts only (MSH19).
 */
import { kernel } from './bridge-device.ts';
import { guardTable } from './core/guard-rules.ts';
import { type Nftables, type NftTable, tableName } from '../../shared/host/nftables.ts';
import { isDockerBridge } from '../../shared/model/networks/tunnels.ts';

const PERIOD_MS = 5000;

export class TunnelGuard {
  readonly #nftables: Nftables;
  readonly #onProblem: (problem: string) => void;
  readonly #table: NftTable;
  readonly #timer = setInterval(() => void this.update(), PERIOD_MS);
  #isUsable: Promise<boolean> | undefined;
  #content = '';
  #compared = Promise.resolve();
  #written: Promise<unknown> = Promise.resolve();

  constructor(nftables: Nftables, nodeId: string, onProblem: (problem: string) => void) {
    this.#nftables = nftables;
    this.#onProblem = onProblem;
    this.#table = nftables.table(tableName('inet', 'guard', nodeId), {
      content: () => this.#content,
      onProblem: (problem) => {
        if (problem !== '') onProblem(problem);
      },
    });
    void this.update();
  }

  /** Resolves when the rules match the host's interfaces. A host without Docker's bridges gets no rules. */
  async update(): Promise<void> {
    this.#compared = this.#compared.then(() => this.#compare());
    await this.#compared;
    await this.#written;
  }

  /** The rules stay as long as the node's containers may be running. */
  async close(hasLeft: boolean): Promise<void> {
    clearInterval(this.#timer);
    await this.#compared;
    await this.#written;
    if (hasLeft && (await this.#isUsable) === true) await this.#table.remove();
  }

  async #compare(): Promise<void> {
    try {
      const names = [...(await kernel.devices())];
      const content = guardTable(names);
      if (content !== this.#content && names.some(isDockerBridge)) {
        this.#content = content;
        this.#written = this.#write();
      }
    } catch (error) {
      this.#onProblem(String(error));
    }
  }

  async #write(): Promise<void> {
    const onUsable = (): void => {
      this.#isUsable = Promise.resolve(true);
      this.#written = this.#table.write();
    };
    this.#isUsable ??= this.#nftables.probe('', 'inet', onUsable).then((problem) => {
      if (problem !== '') this.#onProblem(problem);
      return problem === '';
    });
    if (await this.#isUsable) await this.#table.write();
  }
}
