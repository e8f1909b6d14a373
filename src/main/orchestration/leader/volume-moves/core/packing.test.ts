import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../../../test/support/fast-check.ts';
import { canPack, type Option } from './packing.ts';

type Moves = readonly (readonly Option[])[];

/** Makes the moves one after another, with every order and every choice of targets. */
const works = (moves: Moves, taken: Readonly<Record<string, number>> = {}): boolean =>
  moves.length === 0 ||
  moves.some((options, index) =>
    options.some(({ disk, room, needs, keeps, isAllowed }) => {
      const before = taken[disk] ?? 0;
      return (
        isAllowed() &&
        before + needs <= room &&
        works(moves.toSpliced(index, 1), { ...taken, [disk]: before + keeps })
      );
    }),
  );

const amount = (max: number) => fc.integer({ min: 0, max });

const optionOn = (disk: number, room: number, copyMax: number) =>
  fc.tuple(amount(60), amount(copyMax), amount(5)).map(([bytes, copy, die]): Option => ({
    disk: String(disk),
    room,
    needs: Math.ceil(bytes * 1.1),
    keeps: bytes - copy,
    isAllowed: () => die < 5,
  }));

const movesWith = (copyMax: number) =>
  fc.array(amount(120), { minLength: 1, maxLength: 3 }).chain((rooms) => {
    const move = fc.tuple(...rooms.map((room, disk) => optionOn(disk, room, copyMax)));
    return fc.array(move, { maxLength: 5, size: 'max' });
  });

test('[VMOV70] moves fit exactly if some order and some choice of targets works', async () => {
  await fc.assert(
    fc.property(movesWith(0), (moves) => canPack(moves) === works(moves)),
    { numRuns: 1000 },
  );
});

test('[VMOV70] moves that free the space of standby copies are never refused if they could work', async () => {
  await fc.assert(
    fc.property(movesWith(60), (moves) => canPack(moves) || !works(moves)),
    { numRuns: 1000 },
  );
});

test('[VMOV70] a search that gets too long counts as a fit', () => {
  const move = ['a', 'b', 'c'].map((disk) => ({
    disk,
    room: 10,
    needs: 1,
    keeps: 1,
    isAllowed: () => true,
  }));
  assert.ok(canPack(Array.from({ length: 31 }, () => move)));
});
