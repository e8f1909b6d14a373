/**
 * This node's view of its peers, which published ports, routes and virtual IPs share (SPEC.md, rules PEER1 to PEER3).
 * It probes the paths that the traffic takes, and needs no leader.
 */
import type { Peers } from '../../shared/host/peers/peers.ts';
import { DISCARD_PORT, isAnswer, probeTcp } from '../../shared/host/tcp-probe.ts';
import { deepEqual } from '../../shared/kit/deep-equal.ts';
import type { SilentPath } from '../../shared/wire/gen/routes.ts';
import { PathTable, type Probe, PROBING } from './core/path-table.ts';
import type { MeshPath, PeerPath, TunnelPath } from './core/peer-paths.ts';

const PROBE_TIMEOUT_MS = PROBING.tickMs * PROBING.patienceTicks.max;
/** Probed together after a miss, because a container may have stopped or have its own firewall. */
const CONTAINERS_AT_ONCE = 4;

export type PeerHealthOptions = {
  readonly paths: () => readonly PeerPath[];
  readonly peers: Pick<Peers, 'session'>;
  /** Called with all silent paths when they have changed. */
  readonly onChange: (silent: readonly SilentPath[]) => void;
};

export class PeerHealth {
  readonly #options: PeerHealthOptions;
  readonly #table = new PathTable<PeerPath>();
  /** The index of the container that answered last. */
  readonly #answering = new WeakMap<TunnelPath, number>();
  #silent: readonly SilentPath[] = [];
  #timer: NodeJS.Timeout | undefined;
  #isStale = false;
  #isClosed = false;

  constructor(options: PeerHealthOptions) {
    this.#options = options;
  }

  /** Call when the paths may have changed. */
  update(): void {
    if (this.#isClosed) return;
    this.#isStale = true;
    this.#timer ??= setInterval(() => this.#tick(), PROBING.tickMs).unref();
  }

  /** A request has had no response from this node. */
  suspect(nodeId: string): void {
    this.#table.suspect(({ peerId }) => peerId === nodeId);
  }

  close(): void {
    this.#isClosed = true;
    clearInterval(this.#timer);
  }

  #tick(): void {
    if (this.#isStale) this.#table.set(this.#options.paths());
    this.#isStale = false;
    for (const probe of this.#table.tick()) {
      const { path } = probe;
      if (path.isTunnel) this.#probeTunnel(path, probe);
      else void this.#probeMesh(path, probe);
    }
    this.#publish();
    if (!this.#table.isEmpty) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  async #probeMesh(
    { peerId, address, host, port }: MeshPath,
    probe: Probe<PeerPath>,
  ): Promise<void> {
    const session = this.#options.peers.session({ nodeId: peerId, address });
    if (session === undefined) return this.#table.unsent(probe);
    const answers = session.answers(PROBE_TIMEOUT_MS).then((yes) => yes && this.#answered(probe));
    if (probe.misses > 0 && isAnswer(await probeTcp({ host, port }, PROBE_TIMEOUT_MS))) {
      this.#table.hostAnswered(host);
    }
    await answers;
  }

  /** A container's kernel answers, so the path also works while Skein restarts on that host. */
  #probeTunnel(path: TunnelPath, probe: Probe<PeerPath>): void {
    const { containers } = path;
    const first = (this.#answering.get(path) ?? 0) + probe.misses * CONTAINERS_AT_ONCE;
    const count = probe.misses === 0 ? 1 : Math.min(containers.length, CONTAINERS_AT_ONCE);
    for (let at = first; at < first + count; at += 1) void this.#probeContainer(path, at, probe);
  }

  async #probeContainer(path: TunnelPath, at: number, probe: Probe<PeerPath>): Promise<void> {
    const container = path.containers[at % path.containers.length];
    if (container === undefined) return;
    const result = await probeTcp({ ...container, port: DISCARD_PORT }, PROBE_TIMEOUT_MS);
    if (result === 'unsent') this.#table.unsent(probe);
    if (!isAnswer(result)) return;
    this.#answering.set(path, at);
    this.#answered(probe);
  }

  #answered(probe: Probe<PeerPath>): void {
    if (this.#table.answered(probe)) this.#publish();
  }

  #publish(): void {
    const silent = this.#table.silent();
    if (this.#isClosed || deepEqual(silent, this.#silent)) return;
    this.#silent = silent;
    this.#options.onChange(silent);
  }
}
