import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { engineClient } from '../../../../shared/host/docker/client.ts';
import { EngineEvents } from './events.ts';

test('an event may be split between chunks at any byte', async (t) => {
  const stream = new PassThrough();
  const docker = engineClient({ socketPath: '/nonexistent' });
  t.mock.method(docker, 'getEvents', async () => stream);
  const events = new EngineEvents(docker, 'n1');
  t.after(() => events.close());
  await events.connection();
  const event = { Action: 'kill', Actor: { Attributes: { name: 'bücher', signal: '9' } } };
  for (const byte of Buffer.from(`${JSON.stringify(event)}\n`)) {
    stream.write(Buffer.of(byte));
    await setImmediate();
  }
  assert.equal(events.signalOf('bücher'), 9);
});
