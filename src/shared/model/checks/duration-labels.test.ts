import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServiceSpec } from '../../wire/gen/specs.ts';
import { parsePortOptions } from '../networks/port-options.ts';
import { parseTimerMs } from '../quantities.ts';
import { serviceProblems } from './service-checks.ts';

const specOf = (labels: Record<string, string>): ServiceSpec =>
  ServiceSpec.create({ annotations: { name: 'web', labels } });

const refusals = (...args: Parameters<typeof serviceProblems>): string =>
  [...serviceProblems(...args)]
    .flatMap(({ text }) => (text.startsWith('label ') ? text : []))
    .join();

test('durations in labels have the grammar of flags', () => {
  const texts = ['500ms', '2m', '999999s', '1d'];
  assert.deepEqual(
    texts.map((text) => parseTimerMs(text)),
    [500, 120_000, 999_999_000, 86_400_000],
  );
  assert.equal(parsePortOptions('proxy-protocol hold=1m0.5s').holdSeconds, 61);
  assert.equal(
    refusals(specOf({ 'com.skein.drain': '2m', 'com.skein.port.80/tcp': 'hold=1d' })),
    '',
  );
});

test('[CHK20] an invalid duration in a label is refused, unless the service already has it', () => {
  for (const [key, value, named] of [
    ['com.skein.drain', 'soon', 'soon'],
    ['com.skein.drain', '-1s', '-1s'],
    ['com.skein.drain', '25d', '25d'],
    ['com.skein.port.80/tcp', 'balance=local hold=30', '30'],
  ] as const) {
    const [spec, plain] = [specOf({ [key]: value }), specOf({})];
    const expected = new RegExp(`^label ${key}: "${named}" is not a duration`);
    assert.match(refusals(spec), expected);
    assert.match(refusals(spec, { spec: plain, previousSpec: undefined }), expected);
    assert.equal(refusals(spec, { spec, previousSpec: undefined }), '');
    assert.equal(refusals(spec, { spec: plain, previousSpec: spec }), '');
  }
});
