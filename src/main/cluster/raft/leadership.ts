/** Tracks whether this member is elected and has caught up enough to act as leader. */
import type { RawNode } from './core/raw-node.ts';

export class Leadership {
  readonly #changed: (leading: boolean) => void;
  #role: 'follower' | 'elected' | 'leading' | 'handing over' = 'follower';
  /** The index that must be applied before an elected node leads. */
  #leadsFrom = 0;

  /** `changed` is called when leadership is gained or lost. */
  constructor(changed: (leading: boolean) => void) {
    this.#changed = changed;
  }

  /** Whether this member accepts proposals. */
  get leading(): boolean {
    return this.#role === 'leading';
  }

  /** Whether this member is raft's leader, even if it does not accept proposals right now. */
  get isLeader(): boolean {
    return this.#role !== 'follower';
  }

  roleChanged(node: RawNode, leader: boolean): void {
    if (leader && this.#role === 'follower') this.#elected(node);
    else if (!leader) this.lose();
  }

  /**
   * The core drops proposals during a transfer, so that counts as losing leadership. After a failed
   * transfer, leadership starts again once all earlier proposals are applied.
   */
  followHandover(node: RawNode, applied: number): void {
    if (this.#role === 'follower') return;
    if (node.isHandingOver) {
      if (this.#role !== 'handing over') this.lose('handing over');
    } else if (this.#role === 'handing over' && node.isLeader) {
      this.#elected(node);
      this.maybeLead(applied);
    }
  }

  /** An elected node leads once it has applied its whole existing log. */
  maybeLead(applied: number): void {
    if (this.#role !== 'elected' || applied < this.#leadsFrom) return;
    this.#role = 'leading';
    this.#changed(true);
  }

  lose(role: 'follower' | 'handing over' = 'follower'): void {
    const led = this.leading;
    this.#role = role;
    if (led) this.#changed(false);
  }

  #elected(node: RawNode): void {
    this.#role = 'elected';
    this.#leadsFrom = node.lastIndex;
  }
}
