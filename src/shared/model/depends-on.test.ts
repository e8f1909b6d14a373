import assert from 'node:assert/strict';
import { test } from 'node:test';
import { circlesAmong, withNeeds } from './depends-on.ts';

const service = (name: string, ...needs: readonly string[]) => ({
  name,
  labels: withNeeds(
    {},
    needs.map((need) => ({ name: need, condition: 'started' })),
  ),
});

test('each cycle is found once, without the services that only wait for it', () => {
  const services = [
    service('front', 'a'),
    service('a', 'free', 'b'),
    service('b', 'a'),
    service('free', 'elsewhere'),
    service('c', 'd'),
    service('d', 'c', 'a'),
  ];
  assert.deepEqual(
    [...circlesAmong(services)],
    [
      ['a', 'b', 'a'],
      ['c', 'd', 'c'],
    ],
  );
});

test('a long chain that ends in a cycle is searched in linear time', () => {
  const count = 1000;
  let reads = 0;
  const services = Array.from({ length: count }, (_, at) => {
    const { name, labels } = service(`s${at}`, `s${at === count - 1 ? at - 1 : at + 1}`);
    return {
      name,
      get labels() {
        reads += 1;
        return labels;
      },
    };
  });
  assert.deepEqual([...circlesAmong(services)], [['s998', 's999', 's998']]);
  assert.ok(reads < 5 * count, `${reads} reads`);
});
