import assert from 'node:assert/strict';
import { test } from 'node:test';
import { externalCasOf } from './external-cas.ts';

test("--external-ca takes Docker's syntax, and refuses incomplete or invalid values", () => {
  const url = 'https://ca:8888/sign';
  const [ca] = externalCasOf([`protocol=cfssl,url=${url},cacert=${import.meta.filename}`]);
  assert.deepEqual([ca?.protocol, ca?.url], [0, url]);
  assert.match(Buffer.from(ca?.caCert ?? []).toString(), /^import assert/);
  assert.deepEqual(externalCasOf(['none']), []);
  for (const [text, expected] of [
    ['protocol=cfssl', /--external-ca: .* needs both a protocol and a url/],
    [`url=${url}`, /needs both a protocol/],
    [`protocol=acme,url=${url}`, /"acme" is not a protocol; use one of cfssl/],
    [`protocol=cfssl,url=${url},cacert=/no/such`, /cannot read --external-ca \/no\/such/],
  ] as const) {
    assert.throws(() => externalCasOf([text]), expected);
  }
});
