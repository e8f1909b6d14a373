/**
 * Where one volume is captured. It is filled beforehand, and the pause updates only the files that have changed since:
 * as clones where the file system has reflinks (XFS, btrfs), and otherwise as a mirror.
 */
import { isEmpty } from '../../../shared/host/files.ts';
import { FREE_SPACE_ADVICE } from '../../../shared/model/nodes/disk-space.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { ChangedBlocks } from './changed-blocks.ts';
import { canClone, cloneAll, cloneChanges, cloneLive } from './clones.ts';
import { CopyReader, stampOf } from '../copy-reader.ts';
import type { Directory } from '../directories.ts';
import { type Pass, runPass, settle } from '../pass.ts';
import { run, runChecked } from '../programs.ts';
import { NO_SPACE, shortageText, spaceOf, whileSpaceLasts } from '../space.ts';
import {
  type Baseline,
  baselineOf,
  changesSince,
  type Mark,
  markAndFlush,
  markNow,
  type Survey,
  survey,
  thresholdOf,
} from '../survey.ts';
import { DeferredVerification, MismatchError, verifyLive } from '../verify.ts';

type Unverified = {
  readonly verification: DeferredVerification;
  readonly reader: CopyReader;
  readonly baseline: Baseline;
};

const SPACE_ADVICE = `A volume of plain files needs no mirror with "pause: false". Otherwise ${FREE_SPACE_ADVICE}`;
/** A new mirror must leave this multiple of the reserve, so that it is not deleted again at once. */
const NEW_MIRROR_RESERVES = 1.5;

export class MirrorLostError extends Error {
  constructor() {
    super(`the volume's local mirror was deleted because the disk is almost full. ${SPACE_ADVICE}`);
  }
}

export class CaptureDirectory {
  readonly directory: Directory;
  readonly #blocks: ChangedBlocks;
  #isClone: boolean;
  /** Of the last pass that was verified, or of the clone. */
  #baseline: Baseline | undefined;
  #verifiedMs: number | undefined;
  #unverified: Unverified | undefined;
  #mark: Mark = markNow();
  #hasHardLinks = false;
  #bytes = 0;
  /** Of the files that are still hard links to another mirror, at least. */
  #linkedBytes = 0;
  #writtenBytes = 0;

  private constructor(directory: Directory, isClone: boolean) {
    this.directory = directory;
    this.#blocks = new ChangedBlocks(directory.path);
    this.#isClone = isClone;
  }

  static async open(directory: Directory): Promise<CaptureDirectory> {
    await directory.clear();
    return new CaptureDirectory(directory, await canClone(directory.path));
  }

  /** `prepare` may find that the volume needs a mirror after all. */
  get isClone(): boolean {
    return this.#isClone;
  }

  /** The size of a mirror; 0 for a clone. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Without what it shares with another mirror. */
  get ownBytes(): number {
    return Math.max(0, this.#bytes - this.#linkedBytes);
  }

  /** The bytes that were written to a mirror since the last call. */
  takeWrittenBytes(): number {
    const bytes = this.#writtenBytes;
    this.#writtenBytes = 0;
    return bytes;
  }

  async endangersDisk(): Promise<boolean> {
    if (this.#bytes === 0) return false;
    // A directory that is gone takes no space, and the next capture reports any other error.
    const space = await spaceOf(this.directory.path, this.#bytes).catch(() => undefined);
    return space !== undefined && space.free < space.reserve;
  }

  async clear(): Promise<void> {
    [this.#baseline, this.#bytes, this.#linkedBytes] = [undefined, 0, 0];
    await this.directory.clear();
  }

  /**
   * Starts as hard links to the files of a verified mirror, which stays as it is: a pass replaces a file that has
   * hard links, and never writes into it. rsync does set the owner of a symbolic link or device in
   * place, so those are left to the next pass.
   */
  async linkTo(other: CaptureDirectory, signal: AbortSignal): Promise<void> {
    if (other.#isClone) return;
    const { path } = this.directory;
    await this.clear();
    this.#isClone = false;
    const options = { signal, lowPriority: true };
    const { code } = await run('cp', ['-alT', '--', other.directory.path, path], options);
    // For example at a file's maximum number of links. The next pass then copies every file.
    if (code !== 0) return await this.clear();
    await runChecked('find', [path, '!', '-type', 'd', '!', '-type', 'f', '-delete'], options);
    [this.#baseline, this.#verifiedMs] = [other.#baseline, await stampOf(path)];
    this.#bytes = this.#linkedBytes = other.#bytes;
  }

  /** Another mirror's links to the files are gone. They have changed each ctime, which would count as a write. */
  async unlinked(): Promise<void> {
    this.#verifiedMs &&= await stampOf(this.directory.path);
  }

  /** Does all that can be done while the volume is written to. */
  async prepare(source: string, signal: AbortSignal): Promise<void> {
    this.#unverified = undefined;
    this.#mark = await markAndFlush(source, signal);
    // `docker volume prune` may have removed the directory.
    if (await isEmpty(this.directory.path)) this.#baseline = undefined;
    if (this.#isClone) await this.#prepareClone(source, signal);
    if (!this.#isClone) await this.#prepareMirror(source, signal);
  }

  /** In the pause. The survey can be compared with the given baselines. `verify` must follow. */
  async finish(
    source: string,
    baselines: readonly Baseline[],
    signal: AbortSignal,
  ): Promise<Survey> {
    const found = await this.#survey(source, baselines, signal);
    const pass = this.#pass(source, found, false);
    const verification = new DeferredVerification(pass);
    const reader = this.#isClone
      ? await this.#finishClone(pass, signal)
      : await this.#finishMirror(pass, verification, signal);
    if (reader === undefined) return found;
    // Only after a change to a directory may rsync have a reason to write a file that has not changed.
    if (
      found.directoriesCtimeMs >= (this.#baseline ? thresholdOf(this.#baseline.mark) : Infinity)
    ) {
      await verification.readSource(signal, (await reader.inspect(signal)).unread);
    }
    this.#unverified = { verification, reader, baseline: baselineOf(found) };
    return found;
  }

  /** After the pause. @throws MismatchError */
  async verify(signal: AbortSignal): Promise<void> {
    if (this.#unverified === undefined) return;
    const { verification, reader, baseline } = this.#unverified;
    this.#unverified = undefined;
    const compared = verification.compare(reader, signal).then(() => baseline);
    await this.#accept(compared, reader, signal);
  }

  async #prepareClone(source: string, signal: AbortSignal): Promise<void> {
    // Without rsync, the pause clones everything.
    if (this.#baseline || (await run('rsync', ['--version'], { signal })).code !== 0) return;
    const found = await this.#survey(source, [], signal);
    this.#isClone = await cloneLive(source, this.directory.path, signal);
    if (this.#isClone) this.#baseline = baselineOf(found);
    else await this.directory.clear();
  }

  /** A clone shares the source's blocks, so only what rsync writes needs to be verified. */
  async #finishClone(pass: Pass, signal: AbortSignal): Promise<CopyReader | undefined> {
    const { source, changes } = pass;
    const { path } = this.directory;
    const clonedMs = changes && (await cloneChanges(source, path, changes.paths, signal));
    if (clonedMs === undefined) {
      await this.directory.clear();
      await cloneAll(source, path, signal);
      return undefined;
    }
    const reader = await CopyReader.open(path, clonedMs, true);
    await this.#whileSpaceLasts(signal, (limited) => settle(pass, limited));
    return reader;
  }

  async #prepareMirror(source: string, signal: AbortSignal): Promise<void> {
    const { path } = this.directory;
    const found = await this.#survey(source, [], signal);
    const present = await survey(path, markNow(), [], signal);
    this.#hasHardLinks = present.hasHardLinks;
    const { free, reserve } = await spaceOf(path, found.bytes);
    const needed =
      Math.max(0, found.bytes - present.bytes) +
      reserve * (this.#bytes === 0 ? NEW_MIRROR_RESERVES : 1);
    if (free < needed) {
      await this.clear();
      throw new Error(
        `its local mirror does not fit: ${shortageText(free, needed)}. ${SPACE_ADVICE}`,
      );
    }
    const pass = this.#pass(source, found, true);
    const reader = await CopyReader.open(path, pass.changes && this.#verifiedMs, true);
    await this.#update(pass, signal);
    await this.#accept(verifyLive(pass, reader, signal), reader, signal);
  }

  async #finishMirror(
    pass: Pass,
    verification: DeferredVerification,
    signal: AbortSignal,
  ): Promise<CopyReader> {
    const { path } = this.directory;
    const reader = await CopyReader.open(path, pass.changes && this.#verifiedMs, true);
    await this.#update(pass, signal, verification);
    return reader;
  }

  async #update(
    pass: Pass,
    signal: AbortSignal,
    verification?: DeferredVerification,
  ): Promise<void> {
    this.#bytes = pass.survey.bytes;
    try {
      await this.#whileSpaceLasts(signal, async (limited) => {
        const { changes, hashed, writtenBytes } = await this.#blocks.update(pass, limited);
        verification?.add(hashed);
        const copiedBytes = Math.min(changes?.length ?? Infinity, this.#bytes);
        this.#writtenBytes += writtenBytes + copiedBytes;
        this.#linkedBytes = Math.max(0, this.#linkedBytes - copiedBytes);
        // The other files are hashed while rsync copies them.
        const results = await Promise.allSettled([
          runPass({ ...pass, changes }, limited),
          verification?.readSource(limited),
        ]);
        for (const result of results) if (result.status === 'rejected') throw result.reason;
      });
    } catch (error) {
      throw whyOf(error) === NO_SPACE ? new MirrorLostError() : error;
    }
  }

  async #accept(
    verified: Promise<Baseline>,
    reader: CopyReader,
    signal: AbortSignal,
  ): Promise<void> {
    try {
      const baseline = await verified;
      const { stampMs, survey: present } = await reader.inspect(signal);
      [this.#baseline, this.#verifiedMs] = [baseline, stampMs];
      this.#hasHardLinks = present.hasHardLinks;
    } catch (error) {
      // The next pass then copies and verifies every file.
      if (error instanceof MismatchError) this.#baseline = undefined;
      throw error;
    }
  }

  #survey(source: string, others: readonly Baseline[], signal: AbortSignal): Promise<Survey> {
    const own = this.#baseline === undefined ? [] : [this.#baseline];
    return survey(source, this.#mark, [...own, ...others], signal);
  }

  #pass(source: string, found: Survey, isLive: boolean): Pass {
    const changes = changesSince(this.#baseline, found);
    const to = { path: this.directory.path, hasHardLinks: this.#hasHardLinks };
    return { source, survey: found, changes, to, isLive, lowPriority: isLive };
  }

  #whileSpaceLasts(
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const undo = (): Promise<void> => this.clear();
    return whileSpaceLasts({ path: this.directory.path, undo }, signal, work);
  }
}
