/**
 * What a node needs, besides its task database, to start tasks again after a reboot: their configs, and the ID of
 * the boot in which a manager last sent assignments (AGT41). The file is a cache: the node works without it.
 */
import { readFile } from 'node:fs/promises';
import * as v from 'valibot';
import { ifExists } from '../../../shared/host/files.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { Config } from '../../../shared/wire/gen/objects.ts';
import { CacheFile, type CacheFileOptions } from './cache-file.ts';

/** The configs are `docker.swarmkit.v1.Config` messages in base64. */
const Stored = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({ bootId: v.string(), configs: v.array(v.string()) }),
);

type Options = Pick<CacheFileOptions, 'directory' | 'key' | 'log'> & { readonly bootId: string };

/** Empty on a system that has none. */
export const readBootId = async (): Promise<string> =>
  (await ifExists(readFile('/proc/sys/kernel/random/boot_id', 'utf8')))?.trim() ?? '';

const idsOf = (configs: readonly Config[]): string[] => configs.map(({ id }) => id).toSorted();

export class ResumeFile {
  readonly #file: CacheFile;
  readonly #bootId: string;
  #savedBootId: string | undefined;
  #configs: readonly Config[] = [];

  private constructor({ bootId, ...options }: Options) {
    const encode = (): Uint8Array => {
      const configs = this.#configs.map((one) =>
        Buffer.from(Config.encode(one)).toString('base64'),
      );
      return Buffer.from(JSON.stringify({ bootId, configs }));
    };
    this.#bootId = bootId;
    this.#file = new CacheFile({ ...options, name: 'resume.bin', content: 'configs', encode });
  }

  /** Never rejects: an unreadable file is logged, and counts as missing. */
  static async open(options: Options): Promise<ResumeFile> {
    const file = new ResumeFile(options);
    await file
      .#read()
      .catch((error: unknown) =>
        options.log.warn(
          { file: file.#file.path, reason: whyOf(error) },
          'cannot read the saved configs; tasks that a reboot has ended wait for a manager',
        ),
      );
    return file;
  }

  async #read(): Promise<void> {
    const bytes = await this.#file.read();
    if (bytes === undefined) return;
    const { bootId, configs } = v.parse(Stored, bytes.toString());
    this.#configs = configs.map((text) => Config.decode(Buffer.from(text, 'base64')));
    this.#savedBootId = bootId;
  }

  /** Whether the host has rebooted since the last `save`. */
  get hasRebooted(): boolean {
    return this.#savedBootId !== undefined && this.#savedBootId !== this.#bootId;
  }

  config(id: string): Config | undefined {
    return this.#configs.find((config) => config.id === id);
  }

  /** Writes only after a change. The content of a config never changes. */
  save(all: Iterable<Config>): void {
    const configs = [...all];
    if (this.#savedBootId === this.#bootId && deepEqual(idsOf(configs), idsOf(this.#configs)))
      return;
    this.#savedBootId = this.#bootId;
    this.#configs = configs;
    this.#file.changed(true);
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
