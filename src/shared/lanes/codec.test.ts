import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Packr } from 'msgpackr';
import { fc } from '../../../test/support/fast-check.ts';
import { Decoder, Encoder } from './codec.ts';
import { LaneError } from './lane-error.ts';

/** One frame of one message through both ends. */
function pass(encoder: Encoder, decoder: Decoder<unknown>, message: unknown): unknown {
  const frame = Buffer.from(encoder.encode(message));
  const messages = decoder.decode(frame);
  // A decoded value must not look into the frame, which is reused.
  frame.fill(0xc1);
  assert.equal(messages.length, 1);
  return messages[0];
}

test('values of every kind that messages are made of pass unchanged', () => {
  const encoder = new Encoder();
  const decoder = new Decoder();
  const values = [
    { kind: 'place', id: 1, tasks: ['a', 'b'], none: undefined, nothing: null, ok: true },
    {
      u8: new Uint8Array([1, 2, 3]),
      i32: new Int32Array([-1, 2 ** 31 - 1]),
      empty: new Uint8Array(0),
    },
    { f64: new Float64Array([0.5, Number.NaN]), i64: new BigInt64Array([-1n, 2n ** 62n]) },
    { big: 2n ** 63n, negative: -(2n ** 62n), far: 2 ** 53 - 1, minus: -(2 ** 40), third: 1 / 3 },
    new Map<unknown, unknown>([
      ['label', 'x'],
      [7, new Set(['y'])],
    ]),
    { text: 'ä€😀'.repeat(50), long: 'x'.repeat(70_000) },
    [[], {}, [[{}]]],
  ];
  for (const value of values) assert.deepStrictEqual(pass(encoder, decoder, value), value);
});

test('a typed array over shared memory is copied out of it', () => {
  const words = new Int32Array(new SharedArrayBuffer(8));
  words.set([5, 6]);
  const got = pass(new Encoder(), new Decoder(), { words });
  words.fill(0);
  assert.deepStrictEqual(got, { words: new Int32Array([5, 6]) });
});

test('a shape is described once and then named', () => {
  const encoder = new Encoder();
  const message = { aFieldWithALongName: 1, anotherFieldWithALongName: 2 };
  const first = encoder.encode(message).length;
  assert.ok(first > 40);
  assert.equal(encoder.encode(message).length, 3);
});

test('more shapes than are remembered, again and again, are still right', () => {
  const encoder = new Encoder();
  const decoder = new Decoder();
  for (let round = 0; round < 5; round++) {
    for (let shape = 0; shape < 500; shape++) {
      const message = { [`f${shape}`]: round, inner: { [`g${shape % 70}`]: shape }, shape };
      assert.deepStrictEqual(pass(encoder, decoder, message), message);
    }
  }
});

test('after a message that cannot be encoded both ends restart and agree again', () => {
  const encoder = new Encoder();
  const decoder = new Decoder();
  const good = { a: 1, b: { c: 2 } };
  assert.deepStrictEqual(pass(encoder, decoder, good), good);
  assert.throws(
    () => encoder.encode({ newShape: { deeper: 1 }, bad: Symbol('x') }),
    (error) => error instanceof LaneError && error.code === 'NOT_ENCODABLE',
  );
  encoder.restart();
  decoder.restart();
  for (const message of [good, { newShape: { deeper: 2 } }, good]) {
    assert.deepStrictEqual(pass(encoder, decoder, message), message);
  }
});

test('garbage is an error of the lane', () => {
  const decoder = new Decoder();
  for (const garbage of [
    [0x92, 0x01],
    [0xdf, 0xff, 0xff, 0xff, 0xff],
    [0xd4, 0x6f, 0x01],
  ]) {
    assert.throws(
      () => decoder.decode(Buffer.from(garbage)),
      (error) => error instanceof LaneError && error.code === 'NOT_DECODABLE',
    );
  }
});

test('property: sequences of arbitrary values pass, many to a frame', async () => {
  const value = fc.anything({
    withBigInt: true,
    withTypedArray: true,
    withMap: true,
    withSet: true,
    stringUnit: 'binary',
    maxDepth: 3,
    // msgpackr renames this key, for safety; no message of ours has it.
    key: fc.string().filter((key) => key !== '__proto__' && key !== 'toJSON'),
    values: [
      fc.boolean(),
      fc.integer(),
      // Minus zero arrives as zero.
      fc.double().map((x) => (Object.is(x, -0) ? 0 : x)),
      fc.string({ unit: 'grapheme' }),
      fc.constantFrom(null, undefined),
      fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }),
    ],
  });
  await fc.assert(
    fc.property(
      fc.array(fc.array(value, { minLength: 1, maxLength: 5 }), { maxLength: 20 }),
      (frames) => {
        const encoder = new Encoder();
        const decoder = new Decoder();
        for (const messages of frames) {
          const frame = Buffer.concat(
            messages.map((message) => Uint8Array.from(encoder.encode(message))),
          );
          assert.deepStrictEqual(decoder.decode(frame), messages);
        }
      },
    ),
    { numRuns: 300 },
  );
});

test("msgpackr's undocumented RESET_BUFFER_MODE reuses the buffer for each message", () => {
  const encoder = new Encoder();
  const [first, second] = [encoder.encode('first'), encoder.encode('second')];
  assert.equal(second.buffer, first.buffer);
  assert.equal(second.byteOffset, first.byteOffset);
});

test("msgpackr's undocumented maxOwnStructures limits the shapes that are remembered", () => {
  const isDescribedAgain = [2, 3].map((maxOwnStructures) => {
    const packr = new Packr({ sequential: true, maxOwnStructures });
    for (const key of ['first', 'second', 'third']) packr.pack({ [key]: 1 });
    return packr.pack({ first: 1 }).includes('first');
  });
  assert.deepEqual(isDescribedAgain, [true, false]);
});
