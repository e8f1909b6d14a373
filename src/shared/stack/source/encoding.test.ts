import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConfigError } from '../problems.ts';
import { textOf } from './encoding.ts';

const TEXT = 'name: Jürgen\r\nenv: "日本 🪿"\n';

test('a file is read in every encoding that YAML has, with and without a byte-order mark', () => {
  const little = Buffer.from(TEXT, 'utf16le');
  const big = Buffer.from(little).swap16();
  for (const [name, bytes] of Object.entries({
    'UTF-8': Buffer.from(TEXT),
    'UTF-8 with a mark': Buffer.concat([Buffer.from([0xef, 0xbb, 0xbf]), Buffer.from(TEXT)]),
    'UTF-16': little,
    'UTF-16 with a mark': Buffer.concat([Buffer.from([0xff, 0xfe]), little]),
    'UTF-16, the big end first': big,
    'the same with a mark': Buffer.concat([Buffer.from([0xfe, 0xff]), big]),
  })) {
    assert.equal(textOf(bytes, 'x.yaml'), TEXT, name);
  }
  assert.equal(textOf(Buffer.from(''), 'x.yaml'), '');
  assert.equal(textOf(Buffer.from('a: 1\rb: 2\r'), 'x.yaml'), 'a: 1\nb: 2\n');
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
