/**
 * Remembers the commit of each local build, for a later `--no-build`. A label in the image would make every commit
 * another image, and restart services whose code has not changed.
 */
import { randomUUID } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { dirname, isAbsolute } from 'node:path';
import { type BuildOrigin, originText, parseOrigin } from '../../../shared/client/build-origin.ts';
import { valueDigest } from '../../../shared/client/spec-digest.ts';
import { readText, writeFileAtomic } from '../../../shared/host/files.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import type { Build } from '../../../shared/stack/build.ts';
import { cachePath } from '../cache-path.ts';
import { commitTimeMs, gitState } from '../git-state.ts';
import type { Terminal } from '../terminal/terminal.ts';
import type { LocalImage } from './docker-cli.ts';

/** One file for each image name, which the next build replaces. */
const fileOf = ({ image }: Build): string => cachePath('builds', valueDigest(image).slice(0, 32));

const idsOf = (images: readonly LocalImage[]): string => images.map(({ id }) => id).join('+');

export class Origins {
  readonly #terminal: Terminal;
  readonly #byContext = new Map<string, Promise<BuildOrigin>>();

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  /** Of a build that starts now. */
  ofSources({ recipe: { context } }: Build): Promise<BuildOrigin> {
    return this.#byContext.getOrInsertComputed(context, async () => {
      const git = isAbsolute(context) ? await gitState(context) : undefined;
      const committedMs = git === undefined ? 0 : await commitTimeMs(context, git.commit);
      return {
        commit: '',
        dirty: false,
        ...(committedMs > 0 && git),
        committedMs,
        builtMs: Date.now(),
      };
    });
  }

  /** Runs the build, and remembers its commit. */
  async recording(
    build: Build,
    work: () => Promise<readonly LocalImage[]>,
  ): Promise<readonly LocalImage[]> {
    const sources = this.ofSources(build);
    // Git is asked before the build. Its failure stops only a deploy, which needs the commit.
    await Promise.allSettled([sources]);
    const images = await work();
    const file = fileOf(build);
    try {
      const origin = await sources;
      if (origin.commit === '') return images;
      await mkdir(dirname(file), { recursive: true });
      await writeFileAtomic(file, originText(origin, idsOf(images)), {
        uniqueSuffix: randomUUID(),
      });
    } catch (error) {
      this.#terminal.err(
        `Note: cannot record the commit of image ${build.image}: ${whyOf(error)}\n`,
      );
    }
    return images;
  }

  /** Of an earlier build. If another program made it, only its time is known. */
  async ofImages(build: Build, images: readonly LocalImage[]): Promise<BuildOrigin> {
    const recorded = parseOrigin(await readText(fileOf(build)));
    if (recorded?.image === idsOf(images)) return recorded;
    return { commit: '', dirty: false, committedMs: 0, builtMs: images[0]?.createdMs ?? 0 };
  }
}
