/**
 * The directories that captures are made in: who may use them, and when they are removed (VND12, VND13).
 *
 * A volume has one, which copies and backups use in turn. A backup freezes it for its upload. Copies then use a second
 * one, which begins as hard links to the first and so takes space only for the files that change.
 */
import { whyOf } from '../../../shared/kit/why.ts';
import { mirrorDirectory } from '../../../shared/model/data/volumes.ts';
import { CaptureDirectory, MirrorLostError } from './capture-directory.ts';
import { Directory, directoryName } from '../directories.ts';
import type { VolumeEngine } from '../engine.ts';
import type { Leftovers } from '../leftovers.ts';
import { Locks } from '../locks.ts';
import { CHECK_EVERY_MS } from '../space.ts';
import type { VolumeLog, VolumeRef } from '../tools.ts';

/** A mirror takes the volume's size once more, so it is kept only while captures are frequent. */
const MIRROR_IDLE_MS = 90 * 60_000;
const NEVER = new AbortController().signal;

export type CaptureStoreOptions = {
  readonly engine: VolumeEngine;
  readonly leftovers: Leftovers;
  readonly log: VolumeLog;
  /** `mirrorBytes` may have changed. */
  readonly onChange: () => void;
};

/** The exclusive use of a directory for each of some volumes. */
export type Turn = AsyncDisposable & {
  readonly directories: readonly CaptureDirectory[];
  /** Aborts with a `MirrorLostError` when the disk needs a directory's space. The holder must then end its turn. */
  readonly lost: AbortSignal;
  /** Keeps clones after the turn, because they are only prepared. */
  keepClones(): void;
  /** Lets other captures continue, in directories of their own. At most one turn of a volume may be frozen. */
  freeze(): Promise<void>;
};

type Entry = { readonly directory: CaptureDirectory; users: AbortController };

type Slot = {
  readonly volume: VolumeRef;
  readonly main: Entry;
  /** Exists only while `main` is frozen. */
  second?: Entry | undefined;
  isFrozen: boolean;
  expiry?: NodeJS.Timeout;
};

const nameOf = ({ name, recordId }: VolumeRef): string =>
  directoryName(name, mirrorDirectory(recordId));
/** The lock that is held while the directory is frozen. The name itself is the lock of a turn. */
const frozenLock = (name: string): string => `frozen ${name}`;

export class CaptureStore {
  readonly #options: CaptureStoreOptions;
  readonly #locks = new Locks();
  /** By the name of the engine volume of `main`. */
  readonly #slots = new Map<string, Slot>();
  #watch: NodeJS.Timeout | undefined;
  #isChecking = false;

  constructor(options: CaptureStoreOptions) {
    this.#options = options;
  }

  /** The disk space of each volume's mirrors, by record id. */
  get mirrorBytes(): ReadonlyMap<string, number> {
    return new Map(
      this.#slots
        .values()
        .map(({ volume, main, second }) => [
          volume.recordId,
          main.directory.bytes + (second?.directory.ownBytes ?? 0),
        ]),
    );
  }

  /** Removes the directories of an earlier process, which nothing is known about. */
  async recover(signal: AbortSignal): Promise<void> {
    for (const name of await this.#options.leftovers.list('capture')) {
      const mainName = name.replace(/\.2$/, '');
      using _ = await this.#locks.take([mainName], signal);
      const slot = this.#slots.get(mainName);
      if ((name === mainName ? slot : slot?.second) === undefined) await this.#removeVolume(name);
    }
  }

  /** Removes the volume's directory as soon as it is not in use. */
  forget(volume: VolumeRef, only?: 'clone'): void {
    const slot = this.#slots.get(nameOf(volume));
    if (slot !== undefined && (only === undefined || slot.main.directory.isClone))
      this.#expire(slot, 0);
  }

  close(): void {
    clearInterval(this.#watch);
    for (const { expiry } of this.#slots.values()) clearTimeout(expiry);
  }

  async take(volumes: readonly VolumeRef[], signal: AbortSignal): Promise<Turn> {
    const names = volumes.map(nameOf);
    await using held = new AsyncDisposableStack();
    let turn: Disposable | undefined = await this.#locks.take(names, signal);
    held.defer(() => turn?.[Symbol.dispose]());
    let keepsClones = false;
    const slots: Slot[] = [];
    const entries: Entry[] = [];
    for (const volume of volumes) {
      const slot = await this.#open(volume);
      slots.push(slot);
      held.defer(() => this.#release(slot, keepsClones));
      entries.push(slot.isFrozen ? await this.#openSecond(slot, signal) : slot.main);
    }
    const used = [...slots.map(({ main }) => main), ...entries];
    const kept = held.move();
    return {
      directories: entries.map(({ directory }) => directory),
      lost: AbortSignal.any(used.map(({ users }) => users.signal)),
      keepClones: () => void (keepsClones = true),
      freeze: async () => {
        kept.use(await this.#locks.take(names.map(frozenLock), signal));
        for (const slot of slots) slot.isFrozen = true;
        turn?.[Symbol.dispose]();
        turn = undefined;
        kept.defer(async () => {
          turn = await this.#locks.take(names, NEVER);
          for (const slot of slots) await this.#thaw(slot);
        });
      },
      [Symbol.asyncDispose]: () => kept.disposeAsync(),
    };
  }

  async #open(volume: VolumeRef): Promise<Slot> {
    const name = nameOf(volume);
    const known = this.#slots.get(name);
    clearTimeout(known?.expiry);
    // Also for a known one: `docker volume prune` may have removed it.
    const directory = await this.#create(volume, mirrorDirectory(volume.recordId));
    if (known !== undefined) return known;
    const main = {
      directory: await CaptureDirectory.open(directory),
      users: new AbortController(),
    };
    const slot = { volume, main, isFrozen: false };
    this.#slots.set(name, slot);
    this.#watch ??= setInterval(() => void this.#checkSpace(), CHECK_EVERY_MS).unref();
    return slot;
  }

  async #openSecond(slot: Slot, signal: AbortSignal): Promise<Entry> {
    const directory = await this.#create(slot.volume, `${mirrorDirectory(slot.volume.recordId)}.2`);
    const second = (slot.second ??= {
      directory: await CaptureDirectory.open(directory),
      users: new AbortController(),
    });
    if (second.directory.bytes === 0) await second.directory.linkTo(slot.main.directory, signal);
    return second;
  }

  async #create(volume: VolumeRef, id: string): Promise<Directory> {
    await this.#options.leftovers.add('capture', directoryName(volume.name, id));
    return await Directory.open(this.#options.engine, volume.name, id);
  }

  async #thaw(slot: Slot): Promise<void> {
    slot.isFrozen = false;
    if (slot.second === undefined) return;
    const name = await this.#removeSecond(slot);
    await slot.main.directory.unlinked().catch((error: unknown) => this.#cannotRemove(name, error));
  }

  /** A clone would keep the volume's old blocks allocated. */
  async #release(slot: Slot, keepsClones: boolean): Promise<void> {
    if (slot.second?.directory.isClone === true) await this.#removeSecond(slot);
    if (slot.main.directory.isClone && !slot.isFrozen && !keepsClones) await this.#remove(slot);
    else if (!slot.isFrozen) this.#expire(slot, MIRROR_IDLE_MS);
    this.#options.onChange();
  }

  #expire(slot: Slot, afterMs: number): void {
    const name = nameOf(slot.volume);
    const remove = async (): Promise<void> => {
      using _ = await this.#locks.take([name, frozenLock(name)], NEVER);
      if (this.#slots.get(name) === slot) await this.#remove(slot);
      this.#options.onChange();
    };
    clearTimeout(slot.expiry);
    slot.expiry = setTimeout(() => void remove(), afterMs).unref();
  }

  /** Second directories go first, which spares the backup, and then the largest mirror. */
  async #checkSpace(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    const slots = [...this.#slots.values()].toSorted(
      (a, b) => b.main.directory.bytes - a.main.directory.bytes,
    );
    for (const part of ['second', 'main'] as const) {
      for (const slot of slots) {
        const entry = slot[part];
        if (entry !== undefined && (await entry.directory.endangersDisk()))
          await this.#giveUp(slot, entry);
      }
    }
    this.#isChecking = false;
  }

  /** It does not need the engine, which may be unable to work on a full disk. */
  async #giveUp({ volume, main }: Slot, entry: Entry): Promise<void> {
    const name = nameOf(volume);
    const fields = { volume: volume.name, bytes: entry.directory.ownBytes };
    this.#options.log('warn', 'deleting a local mirror because the disk is almost full', fields);
    entry.users.abort(new MirrorLostError());
    using _ = await this.#locks.take(entry === main ? [name, frozenLock(name)] : [name], NEVER);
    entry.users = new AbortController();
    const slot = this.#slots.get(name);
    if (entry !== slot?.main && entry !== slot?.second) return;
    await entry.directory.clear().catch((error: unknown) => this.#cannotRemove(name, error));
    this.#options.onChange();
  }

  async #remove(slot: Slot): Promise<void> {
    const name = nameOf(slot.volume);
    clearTimeout(slot.expiry);
    this.#slots.delete(name);
    if (this.#slots.size === 0) {
      clearInterval(this.#watch);
      this.#watch = undefined;
    }
    await this.#removeVolume(name).catch((error: unknown) => this.#cannotRemove(name, error));
  }

  async #removeSecond(slot: Slot): Promise<string> {
    const name = `${nameOf(slot.volume)}.2`;
    slot.second = undefined;
    await this.#removeVolume(name).catch((error: unknown) => this.#cannotRemove(name, error));
    return name;
  }

  async #removeVolume(name: string): Promise<void> {
    const { engine, leftovers } = this.#options;
    if (await engine.remove(name)) await leftovers.delete('capture', name);
  }

  #cannotRemove(volume: string, error: unknown): void {
    this.#options.log('warn', 'cannot remove a capture', { volume, error: whyOf(error) });
  }
}
