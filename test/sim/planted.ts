/**
 * Bugs on purpose, to see that the simulation finds them. Each is a change to the text of one source
 * file, made while it is loaded: no switch stands in what is shipped.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';

export type Bug = {
  /** What it does, as the documentation says it. */
  readonly what: string;
  /** It finds the bug. */
  readonly seed: number;
  readonly file: string;
  readonly changes: readonly { readonly right: string; readonly wrong: string }[];
};

export const BUGS: Readonly<Record<string, Bug>> = {
  'vote-before-persist': {
    what: 'a vote is sent before it is stored',
    seed: 17,
    file: 'src/main/cluster/raft/persist-then-send.ts',
    changes: [
      {
        right: 'this.#send(ready.sendNow);',
        // 6 is MsgVoteResp.
        wrong:
          'this.#send([...ready.sendNow, ...ready.sendAfterPersist.filter(({ type }) => type === 6)]);',
      },
    ],
  },
  'commit-of-an-older-term': {
    what: 'an entry of an older term is committed by counting replicas',
    seed: 94,
    file: 'src/main/cluster/raft/core/replication.ts',
    changes: [
      {
        right: '{ term: raft.term, index: raft.tracker.committed() }',
        wrong:
          '{ term: raft.log.term(raft.tracker.committed()) ?? 0, index: raft.tracker.committed() }',
      },
    ],
  },
  'forgotten-hard-state': {
    what: 'the hard state is lost',
    seed: 4,
    file: 'src/main/cluster/raft/persist-then-send.ts',
    changes: [
      {
        right: 'await this.#log.save({ ...persist, hardState }, snapshot);',
        wrong: 'await this.#log.save({ ...persist, hardState: null }, snapshot);',
      },
    ],
  },
  'shared-version': {
    what: 'two changes in one event-loop iteration get the same version',
    seed: 127,
    file: 'src/main/cluster/store/writes.ts',
    changes: [
      {
        right: 'return Math.max(context.version, stored + 1);',
        wrong: 'return context.version;',
      },
    ],
  },
  'read-without-a-quorum': {
    what: 'a read is served without confirmation by a majority',
    seed: 5,
    file: 'src/main/cluster/raft/core/read-index.ts',
    changes: [
      {
        right: "'lease-based' || isSoleVoter(raft)",
        wrong: "'lease-based' || raft.role === 'leader'",
      },
    ],
  },
  'snapshot-without-its-members': {
    what: 'a snapshot is accepted without its membership',
    seed: 4,
    file: 'src/main/cluster/raft/core/accept.ts',
    changes: [{ right: 'restoreConfState(raft, confState);', wrong: 'void restoreConfState;' }],
  },
  'removed-member-still-counted': {
    what: 'a removed member still counts toward the quorum',
    seed: 152,
    file: 'src/main/cluster/raft/core/tracker.ts',
    changes: [
      {
        right: 'voters.map((id) => [id, this.#progress.get(id)',
        wrong:
          '[...new Set([...this.#progress.keys(), ...voters])].map((id) => [id, this.#progress.get(id)',
      },
      {
        right: 'committedIndex(this.#voters, (id)',
        wrong: 'committedIndex([...this.#progress.keys()], (id)',
      },
    ],
  },
  // From here on: what the simulation found in Skein.
  'newcomer-refuses-an-older-snapshot': {
    what: 'a new member rejects a snapshot from before it joined',
    seed: 228,
    file: 'src/main/cluster/raft/core/accept.ts',
    changes: [{ right: 'if (raft.tracker.has(raft.id) && ', wrong: 'if (' }],
  },
  'snapshot-taken-with-the-members-of-now': {
    what: 'a Docker Engine’s snapshot is accepted with the current membership instead of its own',
    seed: 39,
    file: 'src/main/cluster/raft/ready-loop.ts',
    changes: [
      {
        right: 'metadata: { ...metadata, confState: toConfState(voters) }',
        wrong:
          'metadata: voters.length > 0 ? metadata : { ...metadata, confState: toConfState([]) }',
      },
    ],
  },
  'unknown-engine-not-answered': {
    what: 'a Docker Engine that joined while a member was away gets no response from it',
    seed: 2072,
    file: 'src/main/cluster/raft/transport/service.ts',
    changes: [
      {
        right: 'if (known === undefined) receiver.seek(',
        wrong: 'if (known === undefined && nodeId === undefined) receiver.seek(',
      },
    ],
  },
  'removed-member-outruns-its-leader': {
    what: 'a removed member receives an entry that its leader then loses',
    seed: 104_216,
    file: 'src/main/cluster/raft/core/raw-node.ts',
    changes: [{ right: 'asks || mayOutrun', wrong: 'asks' }],
  },
  'newcomer-not-told-again': {
    what: 'only a leader can repeat the response to a joining manager',
    seed: 49,
    file: 'src/main/cluster/raft/membership.ts',
    changes: [
      { right: 'if (joined?.addr === addr) return', wrong: 'if (addr === undefined) return' },
    ],
  },
};

const ROOT = new URL('../../', import.meta.url).href;

/** Plants a bug in all that is imported from now on. */
export function plant(name: string, bugs: Readonly<Record<string, Bug>> = BUGS): void {
  const bug = bugs[name];
  assert(bug !== undefined, `no such bug: ${name}; there are ${Object.keys(bugs).join(', ')}`);
  registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context);
      if (url !== `${ROOT}${bug.file}`) return loaded;
      const text = readFileSync(new URL(url), 'utf8');
      return { ...loaded, source: spoil(text, bug) };
    },
  });
}

/** `text` with the bug in it; each of its places must be there, once. */
export function spoil(text: string, { file, changes }: Pick<Bug, 'file' | 'changes'>): string {
  return changes.reduce((spoilt, { right, wrong }) => {
    assert.equal(
      spoilt.split(right).length,
      2,
      `${file} has no place for the bug any more: ${right}`,
    );
    return spoilt.replace(right, () => wrong);
  }, text);
}
