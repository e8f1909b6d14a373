/** The secrets and configs of this node's tasks. Secrets are kept only in memory. */
import { freeBuffer } from '../../../shared/kit/free-buffer.ts';
import type { Config, Secret } from '../../../shared/wire/gen/objects.ts';

export class Dependencies {
  /** Called for each assignment message, with all configs. */
  onConfigs: ((configs: Iterable<Config>) => void) | undefined;
  readonly #secrets = new Map<string, Secret>();
  readonly #configs = new Map<string, Config>();

  secrets(): Iterable<Secret> {
    return this.#secrets.values();
  }

  configs(): Iterable<Config> {
    return this.#configs.values();
  }

  /** Called before a complete set is applied. */
  clear(): void {
    this.changeSecrets([], [...this.#secrets.keys()]);
    this.#configs.clear();
  }

  changeSecrets(put: readonly Secret[], drop: readonly string[]): void {
    for (const secret of put) this.#secrets.set(secret.id, secret);
    for (const id of drop) {
      // Threads get copies, so nothing else refers to the data.
      const secret = this.#secrets.get(id);
      if (secret !== undefined) freeBuffer(secret.spec.data);
      this.#secrets.delete(id);
    }
  }

  changeConfigs(put: readonly Config[], drop: readonly string[]): void {
    for (const config of put) this.#configs.set(config.id, config);
    for (const id of drop) this.#configs.delete(id);
    this.onConfigs?.(this.configs());
  }
}
