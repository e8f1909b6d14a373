/**
 * Which paths to other nodes are silent, and which to probe next (SPEC.md, rules PEER1 to PEER3). Time is counted in
 * ticks, so a pause of this thread is not held against a peer. Pure.
 */
import type { SilentPath } from '../../../shared/wire/gen/routes.ts';

export const PROBING = {
  tickMs: 750,
  /** Between probes. Requests notice a silent mesh port by themselves, but nothing else observes a tunnel. */
  everyTicks: { tunnel: 2, mesh: 8 },
  /** A path is silent after twice its last round trip without an answer, within these limits. */
  patienceTicks: { min: 2, max: 6 },
  /** Routine probes. With more paths, each is probed less often. */
  perTick: 8,
} as const;

export type Path = Omit<SilentPath, 'isHostSilent'> & {
  /** It is probed only after a request has had to wait, and while it is silent. */
  readonly isPassive: boolean;
};

export type Probe<P> = {
  readonly path: P;
  readonly tick: number;
  /** How many probes in a row have had no answer. */
  readonly misses: number;
};

type State<P> = {
  path: P;
  dueTick: number;
  misses: number;
  patience: number;
  isSilent: boolean;
};

const keyOf = ({ peerId, host, port }: Path): string => `${peerId} ${host} ${port}`;

export class PathTable<P extends Path> {
  #states = new Map<string, State<P>>();
  /** By address: how many probes have followed the last answer of the host's kernel. */
  readonly #hostMisses = new Map<string, number>();
  #tick = 0;

  get isEmpty(): boolean {
    return this.#states.size === 0;
  }

  /** Replaces the paths. A new one counts as working. */
  set(paths: readonly P[]): void {
    const before = this.#states;
    this.#states = new Map();
    for (const path of paths) {
      const known = before.get(keyOf(path));
      const fresh = { misses: 0, patience: PROBING.patienceTicks.min, isSilent: false };
      const isWaiting = known !== undefined && known.dueTick < Infinity;
      const dueTick = isWaiting ? known.dueTick : path.isPassive ? Infinity : this.#tick;
      this.#states.set(keyOf(path), { ...(known ?? fresh), path, dueTick });
    }
    const hosts = new Set(paths.map(({ host }) => host));
    for (const host of this.#hostMisses.keys()) if (!hosts.has(host)) this.#hostMisses.delete(host);
  }

  /** Probes these paths at the next tick. */
  suspect(matches: (path: P) => boolean): void {
    for (const state of this.#states.values()) {
      if (state.misses === 0 && matches(state.path)) state.dueTick = -1;
    }
  }

  /** Returns the probes to send. */
  tick(): readonly Probe<P>[] {
    this.#tick += 1;
    const states = [...this.#states.values()];
    for (const state of states) {
      state.isSilent ||= state.misses >= state.patience;
      if (state.misses === 1) this.suspect(({ host }) => host === state.path.host);
    }
    const isInDoubt = ({ misses, isSilent }: State<P>): boolean => misses > 0 && !isSilent;
    const routine = states
      .filter((state) => !isInDoubt(state) && state.dueTick <= this.#tick)
      .toSorted((a, b) => a.dueTick - b.dueTick)
      .slice(0, PROBING.perTick);
    const probes = [...states.filter(isInDoubt), ...routine].map((state) => {
      const { path, misses } = state;
      state.misses += 1;
      state.dueTick = this.#tick + 1;
      return { path, misses, tick: this.#tick };
    });
    for (const host of new Set(probes.map(({ path }) => path.host))) {
      const misses = this.#hostMisses.get(host);
      if (misses !== undefined) this.#hostMisses.set(host, misses + 1);
    }
    return probes;
  }

  /** A late answer counts too. Returns whether the path was silent. */
  answered({ path, tick }: Probe<P>): boolean {
    const state = this.#states.get(keyOf(path));
    if (state === undefined) return false;
    const { isSilent } = state;
    const { min, max } = PROBING.patienceTicks;
    const every = PROBING.everyTicks[path.isTunnel ? 'tunnel' : 'mesh'];
    state.patience = Math.min(max, min * (this.#tick - tick + 1));
    // Probes that are sent together wake the thread less often.
    state.dueTick = state.path.isPassive ? Infinity : this.#tick + every - (this.#tick % every);
    state.misses = 0;
    state.isSilent = false;
    this.hostAnswered(path.host);
    return isSilent;
  }

  /** The host is there, even if its node does not respond. */
  hostAnswered(host: string): void {
    this.#hostMisses.set(host, 0);
  }

  /** The probe did not leave this host, so it is no miss. */
  unsent({ path }: Probe<P>): void {
    const state = this.#states.get(keyOf(path));
    if (state !== undefined) state.misses = Math.max(0, state.misses - 1);
  }

  silent(): readonly SilentPath[] {
    const states = [...this.#states.values()];
    const working = new Set(
      states.filter(({ misses }) => misses === 0).map(({ path }) => path.host),
    );
    return states
      .filter(({ isSilent }) => isSilent)
      .map(({ path: { peerId, isTunnel, host, port } }) => {
        const isGone = (this.#hostMisses.get(host) ?? 0) > PROBING.patienceTicks.min;
        return { peerId, isTunnel, host, port, isHostSilent: isGone && !working.has(host) };
      });
  }
}
