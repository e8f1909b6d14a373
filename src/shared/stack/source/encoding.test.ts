import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConfigError } from '../problems.ts';
import { textOf } from './encoding.ts';

const TEXT = 'name: Jürgen\r\nenv: "日本 🪿"\n';

test('UTF-8 is read with and without a byte order mark', () => {
  assert.equal(textOf(Buffer.from(TEXT), 'x.yaml'), TEXT);
  assert.equal(textOf(Buffer.from(`\uFEFF${TEXT}`), 'x.yaml'), TEXT);
  assert.equal(textOf(Buffer.from(''), 'x.yaml'), '');
});

test('lone CRs are refused as line ends, but not at the end of a single line or beside LFs', () => {
  for (const text of ['# prod\rPW=secret\r', '# prod\rPW=secret'])
    assert.throws(() => textOf(Buffer.from(text), 'app.env'), /app\.env:1:7: .*lone CR/);
  for (const text of ['PW=secret\r', 'PW="a\rb"\n'])
    assert.equal(textOf(Buffer.from(text), 'app.env'), text);
});

test('a DOS end-of-file byte at the end is not part of the text', () => {
  for (const text of ['B=1', 'B=1\r\n', 'B=\u001a1\n'])
    assert.equal(textOf(Buffer.from(`${text}\u001a`), '.env'), text);
});

test('UTF-16 is refused, also where it is valid UTF-8', () => {
  for (const text of [`\uFEFF${TEXT}`, TEXT, 'name: shop\n']) {
    const little = Buffer.from(text, 'utf16le');
    for (const bytes of [little, Buffer.from(little).swap16()]) {
      assert.throws(() => textOf(bytes, 'x.yaml'), /x\.yaml:1:[12]: .*save the file as UTF-8/);
    }
  }
});

test('another encoding is refused, at the first letter that is lost', () => {
  const bytes = Buffer.from('a: "é"\nname: Jürgen\n', 'latin1');
  assert.throws(
    () => textOf(bytes, 'x.yaml'),
    new ConfigError([
      {
        file: 'x.yaml',
        line: 1,
        column: 5,
        text: 'this is not UTF-8 text; save the file as UTF-8',
      },
    ]),
  );
  const later = Buffer.concat([Buffer.from('é: 1\n'), bytes.subarray(7)]);
  assert.throws(() => textOf(later, 'x.yaml'), /^ConfigError: x\.yaml:2:8: /);
});
