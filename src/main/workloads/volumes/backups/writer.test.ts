/** Copies of one cluster that share a target. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Snapshot } from '../../../../shared/restic/repository.ts';
import { StoredBackupTarget } from '../../../../shared/wire/gen/backups.ts';
import { realEnv } from '../../../env.ts';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import { readHistory } from './history.ts';
import { exemptTarget, holdBackups, resumeBackups, writerTags } from './hold.ts';
import { putTarget } from './stored.ts';
import type { Term } from './term.ts';
import { benchTerm } from './testing/term.ts';
import { readClaims, requireWriter, resume } from './writer.ts';

const { signal } = new AbortController();
const TARGET = {
  ...StoredBackupTarget.create({ target: { name: 'vault', id: 't' } }),
  secretId: 's',
};
const REPLACED = /read-only: another copy of this cluster took over .*skein backup resume/;

class Vault {
  readonly claims: string[] = [];
  isFull = false;
  readonly #snapshots: Snapshot[] = [];
  #nowMs = 0;

  async cluster(kind: 'original' | 'restored' | 'resumed at its restore'): Promise<Term> {
    const env = { ...realEnv, nowMs: () => (this.#nowMs += 1) };
    const term: Term = {
      ...benchTerm(),
      env,
      store: openMemoryStore(env).store,
      open: async () => ({ snapshots: async () => this.#snapshots, remove: () => assert.fail() }),
      claimFiles: {
        list: async () => this.claims,
        add: async (_, name) => {
          if (this.isFull) throw new Error('no space');
          this.claims.push(name);
        },
      },
    };
    await term.store.update((tx) => {
      putTarget(tx, TARGET);
      if (kind === 'restored') holdBackups(tx, env.newId());
      if (kind === 'resumed at its restore') resumeBackups(tx, term.env);
    });
    return term;
  }

  /** Without a term, as version 0.4 did. */
  async backUp(id: string, term?: Term): Promise<void> {
    if (term !== undefined) await requireWriter(term, 'vault', signal);
    const tags = term?.store.view((view) => writerTags(view, 'cluster')) ?? [];
    this.#snapshots.push({ id, tags, timeMs: (this.#nowMs += 1), host: '', isIncomplete: false });
  }
}

async function historyOf(term: Term): Promise<string> {
  await readClaims(term, TARGET, signal);
  const of = { target: 'vault', recordId: 'r', name: 'data' };
  const { backups } = await readHistory(term, of, signal);
  return backups.map(({ id }) => id).join(' ');
}

test('[BAK70] [BAK71] the cluster that has resumed last is the only writer, and has the backups of those that it replaced', async () => {
  const vault = new Vault();
  const a = await vault.cluster('original');
  await vault.backUp('a', a);
  const b = await vault.cluster('restored');
  await assert.rejects(vault.backUp('b', b), /was restored from a backup/);
  assert.deepEqual(
    [await resume(a, signal), vault.claims],
    [
      { targets: [], resumedHeartbeats: false, hadUnknownBackups: false, resumedServices: false },
      [],
    ],
  );
  assert.deepEqual(await resume(b, signal), {
    targets: ['vault'],
    resumedHeartbeats: true,
    hadUnknownBackups: false,
    resumedServices: false,
  });
  await vault.backUp('b', b);
  const c = await vault.cluster('restored');
  assert.equal(await historyOf(c), 'a b');
  await resume(c, signal);
  await vault.backUp('c', c);
  for (const old of [a, b]) await assert.rejects(vault.backUp('late', old), REPLACED);
  assert.deepEqual(await Promise.all([a, b, c].map(historyOf)), ['a', 'a b', 'a b c']);

  await resume(a, signal);
  await vault.backUp('a2', a);
  await assert.rejects(vault.backUp('late', c), REPLACED);
  for (const term of [a, await vault.cluster('restored')])
    assert.equal(await historyOf(term), 'a a2');
});

test('[BAK70] a missing claim is added before the first write, unless another cluster has resumed since', async () => {
  const vault = new Vault();
  const [c, b] = [await vault.cluster('restored'), await vault.cluster('resumed at its restore')];
  vault.isFull = true;
  await assert.rejects(resume(c, signal), /no space.*enlarge it.*repeat "skein backup resume"/);
  await assert.rejects(vault.backUp('c', c), /no space/);
  vault.isFull = false;
  await vault.backUp('c', c);
  await assert.rejects(vault.backUp('b', b), REPLACED);
  await vault.backUp('d', await vault.cluster('resumed at its restore'));
  await assert.rejects(vault.backUp('late', c), REPLACED);
});

test('[BAK71] what version 0.4 has written after it was replaced is left out', async () => {
  const vault = new Vault();
  await vault.backUp('a');
  const b = await vault.cluster('restored');
  await resume(b, signal);
  await vault.backUp('late');
  await vault.backUp('b', b);
  assert.equal(await historyOf(b), 'a b');
});

test('[BAK71] what the original writes after the restore is left out, also if the restored state had a hold', async () => {
  for (const kind of ['original', 'restored'] as const) {
    const vault = new Vault();
    const [a, b] = [await vault.cluster('original'), await vault.cluster(kind)];
    await vault.backUp('a', a);
    await b.store.update((tx) => holdBackups(tx, '0'));
    await vault.backUp('late', a);
    await b.store.update((tx) => exemptTarget(tx, 'scratch'));
    assert.equal(await historyOf(b), 'a');
    await resume(b, signal);
    for (const term of [b, await vault.cluster('restored')])
      assert.equal(await historyOf(term), 'a');
  }
});

test('[BAK70] the order of resuming decides who adds a missing claim, not the order of restoring', async () => {
  const vault = new Vault();
  const b = await vault.cluster('restored');
  await vault.backUp('c', await vault.cluster('resumed at its restore'));
  vault.isFull = true;
  await assert.rejects(resume(b, signal), /no space/);
  vault.isFull = false;
  await vault.backUp('b', b);
  assert.equal(await historyOf(b), 'b');
});

test('[BAK71] a restored cluster keeps what it wrote to its own target before it resumed', async () => {
  const vault = new Vault();
  const b = await vault.cluster('restored');
  await b.store.update((tx) => exemptTarget(tx, 't'));
  await vault.backUp('untagged');
  await vault.backUp('b', b);
  await resume(b, signal);
  assert.equal(await historyOf(b), 'untagged b');
});

test('[BAK70] a held cluster writes to its own target if its stored writer has the last claim', async () => {
  const vault = new Vault();
  const b = await vault.cluster('resumed at its restore');
  await vault.backUp('b', b);
  await b.store.update((tx) => holdBackups(tx, 'hold'));
  await b.store.update((tx) => exemptTarget(tx, 't'));
  await vault.backUp('b2', b);
  assert.deepEqual([await historyOf(b), vault.claims.length], ['b b2', 2]);
});
