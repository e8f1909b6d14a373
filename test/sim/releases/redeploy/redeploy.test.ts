/** The property that a deploy's result depends on its files, and not on what was deployed before. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { ClientError } from '../../../../src/shared/client/errors.ts';
import { Dice } from '../../../compose/dice.ts';
import { longTest } from '../../../support/long.ts';
import { TEST_SEED } from '../../../support/seed.ts';
import { cardsOfSeed, type Deck, MANY_KEYS, SINGLE_KEYS } from './decks.ts';
import { DRAWS_MAX, type Edit, editIn, editOf, readable } from './edits.ts';
import { differences, outcomeOf } from './outcome.ts';
import { Site } from './site.ts';

const { SKEIN_REDEPLOY_FIRST, SKEIN_REDEPLOY_SEEDS } = process.env;

/** The only refusals that A may cause, by the key that is edited. */
const CAUSES: Readonly<Record<string, RegExp>> = {
  'networks.internal': /a network cannot be changed/,
  'networks.labels': /a network cannot be changed/,
  'services.deploy.mode': /mode change is not allowed/,
};

class Run {
  readonly failures: string[] = [];
  readonly counts: Record<string, number> = { compared: 0, refused: 0 };

  async play(deck: Deck, seed: number): Promise<void> {
    using used = new Site(seed);
    using fresh = new Site(seed);
    await used.open();
    await fresh.open();
    const written = await this.#acceptedEdits(fresh, deck, seed);
    await used.deploy(written, 'a');
    const before = outcomeOf(used);
    const edits = await this.#withoutRefused(used, written);
    await used.deploy(edits, 'b');
    await fresh.deploy(edits, 'b');
    const found = differences({ before, over: outcomeOf(used), alone: outcomeOf(fresh) }, edits);
    for (const [edit, own] of Map.groupBy(found, (each) => each.edit)) {
      for (const reason of new Set(own.flatMap((each) => each.reason ?? []))) this.#count(reason);
      const lines = own
        .filter(({ reason }) => reason === undefined)
        .map(({ path, over, alone }) => `  ${path}: ${over} over A, but ${alone} alone`);
      if (lines.length > 0)
        this.failures.push(
          [`seed ${seed}: ${JSON.stringify(edit)}`, ...lines.slice(0, 4)].join('\n'),
        );
    }
  }

  /** Edits of which an empty cluster accepts both versions. */
  async #acceptedEdits(empty: Site, deck: Deck, seed: number): Promise<readonly Edit[]> {
    const dice = new Dice(seed);
    let edits: readonly Edit[] = cardsOfSeed(deck, seed).map((card, index) =>
      editOf(card, dice, index),
    );
    for (let draws = 1; ; draws += 1) {
      edits = readable(edits, dice);
      const refusals = [
        ...(await empty.refusals(edits, 'a')),
        ...(await empty.refusals(edits, 'b')),
      ];
      if (refusals.length === 0) return edits;
      assert.ok(draws < DRAWS_MAX, `no edit is accepted: ${refusals[0]?.text}`);
      const named = new Set(refusals.map(({ text }) => editIn(edits, text)));
      edits = edits.map((edit) =>
        named.has(edit) || named.has(undefined) ? editOf(edit.card, dice, edit.index) : edit,
      );
    }
  }

  /** Takes the refused edits back, as a user would, so that the others are still compared. */
  async #withoutRefused(used: Site, edits: readonly Edit[]): Promise<readonly Edit[]> {
    const refused = new Set<Edit>();
    let rest = edits;
    // A plan that refuses a network does not look at the services.
    for (let refusals; (refusals = await used.refusals(rest, 'b')).length > 0;) {
      const { text } = refusals[0] ?? assert.fail();
      const edit = editIn(edits, text);
      const isProper = edit && !refused.has(edit) && CAUSES[edit.card.keys.join()]?.test(text);
      assert.ok(isProper, `B is refused only over A: ${text}\n  ${JSON.stringify(edit)}`);
      refused.add(edit);
      rest = rest.with(edit.index, { ...edit, b: edit.a });
    }
    for (const edit of edits) this.#count(refused.has(edit) ? 'refused' : 'compared');
    return rest;
  }

  #count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }
}

async function check(t: TestContext, deck: Deck, rounds: number): Promise<void> {
  const first = Number(SKEIN_REDEPLOY_FIRST ?? (TEST_SEED % 1_000_000n) * BigInt(deck.round));
  const end = first + Number(SKEIN_REDEPLOY_SEEDS ?? rounds * deck.round);
  const run = new Run();
  const { counts, failures } = run;
  for (let seed = first; seed < end; seed += 1) {
    try {
      await run.play(deck, seed);
    } catch (error) {
      if (!(error instanceof ClientError || error instanceof assert.AssertionError)) throw error;
      failures.push(`seed ${seed}: ${error.message}`);
    }
  }
  t.diagnostic(`seeds ${first} to ${end - 1}, edits: ${JSON.stringify(counts)}`);
  const replay = 'replay one with SKEIN_REDEPLOY_FIRST=SEED SKEIN_REDEPLOY_SEEDS=1';
  assert.ok(failures.length === 0, [...failures, replay].join('\n'));
}

test('[MNG290] deploying B over A gives what deploying B alone gives, or is refused', (t) =>
  check(t, MANY_KEYS, 1));

longTest('[MNG290] that also holds if each key is the only edit of its service', (t) =>
  check(t, SINGLE_KEYS, 3),
);
