/**
 * Lets the leader detect a node that was started from a snapshot or clone of its disk (DSK1 to DSK7). The node keeps
 * advancing a mark on its disk and reports it, so a copy of the disk reports an outdated mark.
 */
import { randomUUID } from 'node:crypto';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import * as v from 'valibot';
import { readText, syncDirectory, writeFileAtomic } from '../../../shared/host/files.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { ServiceClient } from '../../../shared/rpc/service.ts';
import {
  type ClaimDiskResponse,
  ClaimDiskResponseVerdict as Verdict,
} from '../../../shared/wire/gen/disks.ts';
import { Channel, type ChannelTarget } from '../../cluster/rpc/client.ts';
import type { Log } from '../../log.ts';

const CLAIM_TIMEOUT_MS = 5000;
/** The most that a stalled disk delays a session, and a silent address a start. */
const WAIT_MS = 1000;

const Stored = v.object({
  mark: v.object({ count: v.pipe(v.number(), v.safeInteger(), v.minValue(0)), writer: v.string() }),
  managerAddress: v.optional(v.string()),
});
type Stored = v.InferOutput<typeof Stored>;

/** With a checksum, because a damaged count could lock the node out. */
const textOf = (stored: Stored): string =>
  JSON.stringify({ ...stored, checksum: crc32(JSON.stringify(stored)) });

type Leader = Pick<ServiceClient<'Disks'>, 'ClaimDisk'>;

type Options = {
  readonly stateDir: string;
  readonly log: Log;
  /** Called for every verdict but UNDECIDED. */
  readonly onVerdict: (response: ClaimDiskResponse) => void;
};

export class OwnDisk {
  readonly name = 'disk mark';
  readonly #options: Options;
  readonly #path: string;
  readonly #instance = randomUUID();
  /** Always durable. */
  #stored: Stored = { mark: { count: 0, writer: '' } };
  #writing: Promise<void> | undefined;
  #hasWarned = false;
  /** The last response of a manager that has the call. */
  #response: ClaimDiskResponse | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#path = join(options.stateDir, 'worker', 'disk.json');
  }

  async start(): Promise<void> {
    try {
      const text = await readText(this.#path);
      if (text === undefined) return;
      // The previous process may have ended between its rename and its sync.
      await syncDirectory(dirname(this.#path));
      const stored = v.parse(Stored, JSON.parse(text));
      if (textOf(stored) !== text) throw new Error('the checksum is wrong');
      this.#stored = stored;
    } catch (error) {
      this.#options.log.warn(
        { error, file: this.#path },
        "cannot read the disk's mark; replacing it",
      );
    }
  }

  stop(): Promise<void> {
    return this.#written();
  }

  /** A copy of the only manager would be its own leader, so it asks the address that its disk last had. */
  async assertNoOriginal(targetAt: (address: string) => ChannelTarget): Promise<void> {
    const { managerAddress } = this.#stored;
    if (managerAddress === undefined) return;
    using channel = new Channel(targetAt(managerAddress));
    const response = await channel
      .service('Disks')
      .ClaimDisk({ isProbe: true }, { timeoutMs: WAIT_MS })
      .catch((error: unknown) =>
        this.#options.log.debug({ error }, "no manager responds at this node's last address"),
      );
    if (response?.verdict !== Verdict.DUPLICATE) return;
    throw new Error(
      `cannot start this manager: its disk is a copy of the manager that runs at ${managerAddress}. Turn one of the hosts off, or delete ${this.#options.stateDir} here and add this host as a new node`,
    );
  }

  async noteManagerAddress(managerAddress: string | undefined): Promise<void> {
    if (managerAddress !== this.#stored.managerAddress) await this.#write({ managerAddress });
  }

  /**
   * Call before a session. A process advances the mark before its first one, so that of two equal disks only one gets tasks.
   * @throws Error unless this disk may have the session
   */
  async admit(leader: Leader, signal: AbortSignal): Promise<void> {
    await this.claim(leader, signal);
    if (this.#stored.mark.writer === this.#instance || !this.#response?.nextCount) return;
    await this.#advance();
    await this.claim(leader, signal);
  }

  /** Advances the mark during a session, so that a snapshot of the running host soon is an older copy. Never rejects. */
  async follow(leader: Leader, signal: AbortSignal): Promise<void> {
    while (!signal.aborted && this.#response !== undefined) {
      try {
        await sleep(Math.max(WAIT_MS, this.#response.periodMs), undefined, { signal });
        await this.#advance();
        await this.claim(leader, signal);
      } catch (error) {
        if (!signal.aborted) this.#options.log.debug({ error }, "cannot show the disk's mark");
      }
    }
  }

  /** @throws Error if the leader refuses the disk, or does not respond */
  async claim(leader: Leader, signal: AbortSignal): Promise<void> {
    const { mark } = this.#stored;
    const options = { signal, timeoutMs: CLAIM_TIMEOUT_MS };
    const call = leader.ClaimDisk({ mark, instance: this.#instance }, options);
    const response = await unless(Code.UNIMPLEMENTED, call);
    // A later claim of this process may have overtaken this one.
    if (mark !== this.#stored.mark) return await this.claim(leader, signal);
    if (response === undefined) return;
    this.#response = response;
    if (response.verdict !== Verdict.UNDECIDED) this.#options.onVerdict(response);
    if (response.verdict !== Verdict.CURRENT) throw new Error(response.reason);
  }

  async #advance(): Promise<void> {
    const count = this.#response?.nextCount ?? 0;
    if (count > this.#stored.mark.count)
      await this.#write({ mark: { count, writer: this.#instance } });
  }

  /** A full or stalled disk keeps its mark, which stays valid. */
  #write(change: Partial<Stored>): Promise<void> {
    this.#writing ??= this.#save({ ...this.#stored, ...change });
    return this.#written();
  }

  async #save(stored: Stored): Promise<void> {
    try {
      await writeFileAtomic(this.#path, textOf(stored));
      this.#stored = stored;
      this.#hasWarned = false;
    } catch (error) {
      if (!this.#hasWarned) this.#options.log.warn({ error }, "cannot write the disk's mark");
      this.#hasWarned = true;
    }
    this.#writing = undefined;
  }

  #written(): Promise<void> {
    return Promise.race([this.#writing, sleep(WAIT_MS, undefined, { ref: false })]);
  }
}
