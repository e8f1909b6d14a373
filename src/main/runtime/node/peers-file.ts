/** The node's stored list of managers: `state.json` (NODE4). */
import { join } from 'node:path';
import * as v from 'valibot';
import { readText, writeFileAtomic } from '../../../shared/host/files.ts';
import { within } from '../../../shared/kit/async-streams.ts';
import { Peer } from '../../../shared/wire/gen/types.ts';
import type { Log } from '../../log.ts';

const RETRY_MS = 5000;
/** The session waits for a save, and must be able to report a disk that has stalled. */
const WAIT_MS = 2000;
const FILE = 'state.json';
const Peers = v.array(v.object({ node_id: v.string(), addr: v.string() }));

/** @throws with the file's path if it cannot be parsed */
export async function readPeers(stateDir: string): Promise<Peer[]> {
  const path = join(stateDir, FILE);
  const text = await readText(path);
  if (text === undefined) return [];
  try {
    const peers = v.parse(Peers, JSON.parse(text));
    return peers.map((peer) => Peer.create({ nodeId: peer.node_id, addr: peer.addr }));
  } catch (error) {
    const hint = 'remove it and start again with --join-addr';
    throw new Error(`${path} is damaged: ${hint}`, { cause: error });
  }
}

/** Replaces the file atomically. */
export async function writePeers(stateDir: string, peers: readonly Peer[]): Promise<void> {
  const path = join(stateDir, FILE);
  const rows = peers
    .map((peer) => ({ node_id: peer.nodeId, addr: peer.addr }))
    .toSorted((a, b) => (a.node_id < b.node_id ? -1 : Number(a.node_id > b.node_id)));
  await writeFileAtomic(path, JSON.stringify(rows));
}

/** Keeps the file up to date for a running node, which continues if it cannot be written. */
export class PeersFile {
  readonly #stateDir: string;
  readonly #log: Log;
  #writing = Promise.resolve();
  #retry: NodeJS.Timeout | undefined;
  #peers: readonly Peer[] = [];

  constructor(stateDir: string, log: Log) {
    this.#stateDir = stateDir;
    this.#log = log;
  }

  /** Resolves after one attempt, unless that is slow. A failed write is logged once and retried. */
  async save(peers: readonly Peer[]): Promise<void> {
    this.#peers = peers;
    this.#writing = this.#writing.then(() => this.#write());
    await Promise.allSettled([within(WAIT_MS, this.#writing)]);
  }

  async close(): Promise<void> {
    await this.#writing;
    clearTimeout(this.#retry);
  }

  async #write(): Promise<void> {
    clearTimeout(this.#retry);
    try {
      await writePeers(this.#stateDir, this.#peers);
      this.#retry = undefined;
    } catch (error) {
      if (this.#retry === undefined)
        this.#log.warn({ error }, "cannot save the managers' addresses; retrying");
      this.#retry = setTimeout(() => void this.save(this.#peers), RETRY_MS).unref();
    }
  }
}
