import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { test } from 'node:test';
import { RequestFilter } from '../../wire/gen/log_store.ts';
import {
  decodeRecord,
  encodeRecord,
  filterProblem,
  loggedHost,
  loggedPath,
  recordFilter,
} from './request-log.ts';

const BLANK = decodeRecord(Buffer.from('[]')) ?? assert.fail();

test('[RQL2] credentials in a host or a target are left out', () => {
  const hosts = ['Shop.Test.:443', '[::1]:80', 'ana:secret@shop.test', 'a'.repeat(300)];
  assert.deepEqual(hosts.map(loggedHost), ['shop.test', '[::1]', '', '']);
  const targets = ['/a?secret', '/a#secret', '/a;id=secret/b', 'ftp://ana:secret@h/', '/\u00e4 b'];
  assert.deepEqual(targets.map(loggedPath), ['/a', '/a', '/a;/b', '', '/%E4%20b']);
  assert.equal(loggedPath(`/${'\u00ff'.repeat(9000)}`).length, 1024);
});

test('[RQL2] any bytes make one line, which is read back and can be searched for', () => {
  for (let seed = 0; seed < 2000; seed += 1) {
    const bytes = hash('sha256', String(seed), 'buffer');
    const text = bytes.toString('latin1');
    const record = { ...BLANK, path: loggedPath(`/${text}?secret`), userAgent: text };
    const line = encodeRecord(record);
    assert.doesNotMatch(line, /\n|secret/, `seed ${seed}`);
    assert.deepEqual(decodeRecord(Buffer.from(line)), record, `seed ${seed}`);
    assert.equal(filterProblem(RequestFilter.create(record)), undefined, `seed ${seed}`);
    assert.equal(decodeRecord(bytes), undefined, `seed ${seed}`);
  }
});

test('[RQL3] a filter matches, does not match, or is refused', () => {
  const line = Buffer.from(
    encodeRecord({ ...BLANK, host: 'a.shop.test', path: '/api/1', status: 502, durationMs: 1000 }),
  );
  const cases = {
    true: [
      {},
      { host: '*.shop.test', path: '/api/' },
      { statuses: ['404', '5xx'] },
      { slowerThanMs: 999.9 },
    ],
    false: [
      { host: 'shop.test' },
      { host: '*.op.test' },
      { path: '/1' },
      { statuses: ['503'] },
      { slowerThanMs: 1000 },
    ],
    refused: [
      { host: 'https://a' },
      { path: 'api' },
      { path: '/a?b' },
      { statuses: ['50'] },
      { slowerThanMs: -1 },
      { slowerThanMs: Number.NaN },
    ],
  };
  for (const [expected, filters] of Object.entries(cases)) {
    for (const filter of filters.map((each) => RequestFilter.create(each))) {
      const result = filterProblem(filter) ? 'refused' : String(recordFilter(filter)(line));
      assert.equal(result, expected, JSON.stringify(filter));
    }
  }
});
