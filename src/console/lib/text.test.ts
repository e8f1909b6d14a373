import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plainText, spansOf, visible, withMatches } from './text.ts';

const colorsOf = (line: string) => spansOf(line).map(({ color }) => color);

test('[UI2] colors become spans', () => {
  assert.deepEqual(spansOf('a\x1b[1;31mb\x1b[22mc\x1b[mend\r\n'), [
    { text: 'a' },
    { text: 'b', bold: true, color: 1 },
    { text: 'c', bold: false, color: 1 },
    { text: 'end' },
  ]);
  // Black, white and concealed text would be unreadable in one of the themes.
  assert.deepEqual(colorsOf('\x1b[30ma\x1b[97mb\x1b[8mc'), [undefined, undefined, undefined]);
  assert.deepEqual(colorsOf('\x1b[38;5;31ma\x1b[48;2;31;32;33;34mb'), [undefined, 4]);
});

test('[UI2] other sequences are dropped, and control characters are shown', () => {
  const link = '\x1b]8;;https://example.com\x1b\\link\x1b]8;;\x07';
  assert.equal(plainText(`\x1b[2J\x1b[1;1H${link} <b>x</b>`), 'link <b>x</b>');
  assert.equal(plainText('\x1b[?1h\x1b=a\x1b7b\x1b(Bc\x1b>\x1bc'), 'abc');
  assert.equal(plainText('failed\rok\b\x1b]0;open'), String.raw`failed\x0dok\x08\x1b]0;open`);
  assert.equal(visible('a\u202eb\u009b\tü\n'), 'a\\u202eb\\x9b\tü\n');
});

test('[UI3] a line with many colors or matches has few spans, and all its text', () => {
  const spans = withMatches(spansOf('\x1b[31ma\x1b[32mb'.repeat(5000)), 'a');
  assert.ok(spans.length < 200, `${spans.length} spans`);
  assert.equal(spans.map(({ text }) => text).join(''), 'ab'.repeat(5000));
});

test('a search marks literal text', () => {
  assert.deepEqual(withMatches([{ text: 'a.*b' }], '.*'), [
    { text: 'a' },
    { text: '.*', match: true },
    { text: 'b' },
  ]);
});

test('a search marks a word that a color splits', () => {
  assert.deepEqual(withMatches(spansOf('an e\x1b[31mrror, error'), 'error'), [
    { text: 'an ' },
    { text: 'e', match: true },
    { text: 'rror', color: 1, match: true },
    { text: ', ', color: 1 },
    { text: 'error', color: 1, match: true },
  ]);
});
