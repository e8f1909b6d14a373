/** The node's stored list of managers: `state.json` (NODE4). */
import { join } from 'node:path';
import * as v from 'valibot';
import { readText, writeFileAtomic } from '../../shared/host/files.ts';
import { Peer } from '../../shared/wire/gen/types.ts';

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
