/**
 * Steps 1 to 3 of handling a Ready (`core/ready.ts`): send, persist, then send the messages that
 * depend on persistence.
 *
 * No other code sends to peers or stores raft's state, and the two kinds of message are separate
 * lists. A vote or acknowledgement therefore cannot be sent before it is durable.
 */
import { EntryType, type HardState, type Message } from '../../../shared/wire/gen/raftpb.ts';
import type { Persist, Ready } from './core/ready.ts';
import type { DurableLog, ReceivedSnapshot } from './log/durable-log.ts';

/** How far the stored commit index may lag. Storing it costs about as much as an entry. */
const MARK_LAG_MAX = 64;

export class PersistThenSend {
  readonly #log: DurableLog;
  readonly #send: (messages: readonly Message[]) => void;
  /** A hard state that only advances the commit index, deferred to a later write. */
  #heldHardState: HardState | null = null;

  constructor(log: DurableLog, send: (messages: readonly Message[]) => void) {
    this.#log = log;
    this.#send = (messages) => {
      if (messages.length > 0) send(messages);
    };
  }

  /** @param received the snapshot of `ready.persist`, if any; resolves when it may be stored */
  async carryOut(ready: Ready, received?: Promise<ReceivedSnapshot>): Promise<void> {
    const { persist } = ready;
    this.#send(ready.sendNow);
    const snapshot = received && (await received);
    this.#heldHardState = persist.hardState ?? this.#heldHardState;
    if (persist.mustSync) await this.#save(persist, { withState: !this.#mayWait(ready), snapshot });
    this.#send(ready.sendAfterPersist);
  }

  /** Stores the deferred hard state. No Ready may be in progress. */
  async flush(): Promise<void> {
    if (this.#heldHardState === null) return;
    const nothing = { hardState: null, snapshot: null, entries: [], mustSync: false };
    await this.#save(nothing, { withState: true, snapshot: undefined });
  }

  /**
   * Whether storing the hard state can be deferred: it only advances the commit index slightly, and
   * has no new term, vote or committed membership change.
   */
  #mayWait({ persist, committed }: Ready): boolean {
    const held = this.#heldHardState;
    if (held === null) return true;
    const { term, vote, commit } = this.#log.initialState().hardState;
    const reconfigures = committed.some(({ type }) => type !== EntryType.EntryNormal);
    return (
      held.term === term &&
      held.vote === vote &&
      held.commit - commit < MARK_LAG_MAX &&
      persist.snapshot === null &&
      !reconfigures
    );
  }

  async #save(
    persist: Persist,
    { withState, snapshot }: { withState: boolean; snapshot: ReceivedSnapshot | undefined },
  ): Promise<void> {
    const hardState = withState ? this.#heldHardState : null;
    if (withState) this.#heldHardState = null;
    await this.#log.save({ ...persist, hardState }, snapshot);
  }
}
