/** Records the images that tasks have pulled, in the format of `src/main/workloads/images/pulled/ledger.ts`. */
import { appendFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type Docker from 'dockerode';
import type { ExecutorLog } from '../tasks/output.ts';
import { callOptional } from './calls.ts';

export class PulledImages {
  readonly #docker: Docker;
  readonly #directory: string;
  readonly #log: ExecutorLog;

  constructor(docker: Docker, directory: string, log: ExecutorLog) {
    this.#docker = docker;
    this.#directory = directory;
    this.#log = log;
  }

  /** Runs `pull`, and records the image if the reference is new or now resolves to another image. */
  async during(reference: string, pull: () => Promise<void>): Promise<void> {
    const earlier = await this.#idOf(reference);
    await pull();
    try {
      const id = await this.#idOf(reference);
      if (id === undefined || id === earlier) return;
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await appendFile(join(this.#directory, id.replace(/^\w+:/, '')), `${reference}\n`);
    } catch (error) {
      const fields = { image: reference, error: String(error) };
      this.#log.warn(fields, 'cannot record a pulled image; it will not be removed when unused');
    }
  }

  async #idOf(reference: string): Promise<string | undefined> {
    return (await callOptional(() => this.#docker.getImage(reference).inspect()))?.Id;
  }
}
