import assert from 'node:assert/strict';
import { test } from 'node:test';
import { estimate, summary, verdictOf } from './verdict.ts';

const STEADY_LOSS = [1.2, 1.15, 1.25, 1.18, 1.22];
const NOISY_LOSS = [1.2, 0.8, 1.7, 0.95, 1.6];
const EQUAL = [1.01, 0.98, 1.03, 0.99, 1];

for (const [what, ratios, verdict] of [
  ['a steady loss', STEADY_LOSS, 'SLOWER'],
  ['the same loss within noise', NOISY_LOSS, 'unclear'],
  ['one disturbed round', [1, 1, 3, 1, 1], 'unclear'],
  ['a single round', [3], 'unclear'],
  ['a noisy loss over many rounds', Array.from({ length: 8 }, () => NOISY_LOSS).flat(), 'SLOWER'],
  ['equal versions', EQUAL, 'not slower'],
  ['a steady loss of 2 %', [1.02, 1.02, 1.02], 'not slower'],
  ['a steady gain', STEADY_LOSS.map((ratio) => 1 / ratio), 'faster'],
] as const) {
  test(`the verdict for ${what} is "${verdict}"`, () =>
    assert.equal(verdictOf(estimate(ratios)), verdict));
}

const about = (ratios: readonly number[]): string[] =>
  summary([{ name: 'each cpu', ...estimate(ratios) }]);

test('the summary names the slower rows, and reports a noisy run as too noisy to judge', () => {
  assert.deepEqual(about(STEADY_LOSS), [
    '  each cpu        1.20 (1.14 to 1.27)    SLOWER',
    'Slower: each cpu.',
  ]);
  assert.match(about(NOISY_LOSS).at(-1) ?? '', /^Too noisy to judge: each cpu\./);
  assert.equal(about(EQUAL).at(-1), 'Nothing has become slower.');
});
