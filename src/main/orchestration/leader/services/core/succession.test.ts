import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServiceSpec } from '../../../../../shared/wire/gen/specs.ts';
import { successionAfter } from './succession.ts';

/**
 * Builds a spec from a list of ports, such as `80:8000` for a published port and `9000` for an
 * exposed one.
 */
function declaring(words: string): ServiceSpec {
  const all = words.split(' ').map((word) => word.split(':').map(Number));
  const ports = all.flatMap(([publishedPort = 0, targetPort]) =>
    targetPort === undefined ? [] : { publishedPort, targetPort },
  );
  const exposed = all.filter((each) => each.length === 1 && each[0] !== 0).join(',');
  return ServiceSpec.create({
    annotations: { labels: { 'skein.expose': exposed } },
    endpoint: { ports },
  });
}

test('[SVC92] a new task must serve the declared ports that the old task served, or any port if the old task served no declared one', () => {
  const served = { ports: [8000, 9100], httpPorts: [8000] };
  for (const [before, after, expected] of [
    ['80:8000', '80:8000', 'listen on 8000, reply on 8000'],
    ['80:8000 9100', '80:8000 9100', 'listen on 8000,9100, reply on 8000'],
    ['80:8000 9100', '9100', 'listen on 9100, reply on '],
    ['80:8000', '80:8000 5678:5678', 'listen on 8000, reply on 8000'],
    ['80:8000', '80:3000', 'listen on 3000, reply on 3000'],
    ['8000', '3000', 'anywhere, reply'],
    ['', '', 'anywhere, reply'],
    ['8000', '', 'anywhere'],
    ['8000 9100', '', 'nothing'],
  ] as const) {
    const found = successionAfter(served, declaring(after), declaring(before));
    const ofPorts = `listen on ${found?.ports.join()}, reply on ${found?.httpPorts.join()}`;
    const anywhere = found?.httpPorts.length ? 'anywhere, reply' : 'anywhere';
    const text = found === undefined ? 'nothing' : found.isAnywhere ? anywhere : ofPorts;
    assert.equal(text, expected, `${before} -> ${after}`);
  }
});
