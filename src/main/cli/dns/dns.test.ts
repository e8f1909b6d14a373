import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { parseRecords } from '../../network/dns/providers/command.ts';
import { secretText } from '../keys/secret-file.ts';
import { parseKeyFile } from './key-file.ts';

const KEY = { name: 'skein', algorithm: 'hmac-sha512', secret: 'ab//c+Q=' };
const BIND = 'key "skein" {\n\talgorithm hmac-sha512;\n\tsecret "ab//c+Q=";\n};\n';
const KNOT =
  '# hmac-sha512:skein:ab//c+Q=\nkey:\n  - id: skein\n    algorithm: hmac-sha512\n    secret: ab//c+Q=\n';

test('a key file may have the form of BIND or Knot, as any editor saves it', () => {
  for (const text of [BIND, KNOT, 'hmac-sha512:skein:ab//c+Q=\n']) {
    const saved = Buffer.from(`\uFEFF${text.replaceAll('\n', ' \r\n')}`);
    assert.deepEqual(parseKeyFile(secretText('key', saved)), KEY);
  }
  assert.deepEqual(parseKeyFile(KEY.secret), { name: '', algorithm: '', secret: KEY.secret });
  assert.equal(parseKeyFile(BIND + BIND).secret, '');
});

test("any key file is read, and any program's output is read or refused with its cause", async () => {
  const unit = fc.constantFrom(
    'key',
    'secret',
    'A',
    'AAAA',
    'TXT',
    '::1',
    '192.0.2.1',
    ' ',
    '\r\n',
    '"',
    '#',
    ':',
    ';',
  );
  await fc.assert(
    fc.property(fc.string({ unit }), (text) => {
      assert.ok(text.includes(parseKeyFile(text).secret));
      try {
        assert.ok(parseRecords(text).every(({ value }) => !value.includes('\n')));
      } catch (error) {
        assert.match(String(error), /is not "TYPE VALUE"$|invalid A+ record$/);
      }
    }),
    { numRuns: 1000 },
  );
});
