/** Deals the edits to seeds, so that one round of seeds adds, changes and removes every key. */
import { Dice } from '../../../compose/dice.ts';
import { APART, EDGES, IGNORED_KEYS, OBJECT_KEYS, STACK_KEYS } from './keys.ts';

/** What an edit is to do with these keys of one object. */
export type Card = {
  readonly keys: readonly string[];
  readonly action: 'add' | 'change' | 'remove';
  readonly edge?: unknown;
};

export type Deck = {
  /** So many seeds, from a multiple of this number on, have every card once. */
  readonly round: number;
  /** A seed gets at most one of these, because a file has only one top-level `x-skein`. */
  readonly ofStack: readonly Card[];
  readonly ofObjects: readonly Card[];
};

export const sectionOf = (key: string): string => key.replace(/\..*/, '');

const cardsOf = (groups: readonly (readonly string[])[]): Card[] =>
  groups.flatMap((keys) =>
    (['add', 'change', 'remove'] as const).map((action) => ({ keys, action })),
  );

const EDGE_CARDS = EDGES.flatMap(([key, edge]) =>
  (['add', 'remove'] as const).map((action) => ({ keys: [key], action, edge })),
);

function deckOf(groupOf: (key: string) => string, seedsPerStackCard: number): Deck {
  const grouped = (keys: readonly string[]) => [...Map.groupBy(keys, groupOf).values()];
  const ofStack = cardsOf(grouped(STACK_KEYS));
  const ofObjects = [...cardsOf([...grouped(OBJECT_KEYS), IGNORED_KEYS]), ...EDGE_CARDS];
  return { round: seedsPerStackCard * ofStack.length, ofStack, ofObjects };
}

/** Each key has its own service, because a second change would hide a comparison that misses the first. */
export const SINGLE_KEYS = deckOf((key) => key, 2);

/** Most keys are edited together, which takes a third of the time. */
export const MANY_KEYS = deckOf((key) => (APART.has(key) ? key : sectionOf(key)), 1);

export function cardsOfSeed({ round, ofStack, ofObjects }: Deck, seed: number): Card[] {
  const dice = new Dice(Math.floor(seed / round));
  const shuffled = ofObjects
    .map((card) => ({ card, rank: dice.between(0, 1e6) }))
    .toSorted((a, b) => a.rank - b.rank)
    .map(({ card }) => card);
  return [ofStack, shuffled].flatMap((cards) =>
    cards.filter((_, at) => at % round === seed % round),
  );
}
