import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { readStack } from '../../stack/in-memory.ts';
import { ListServicesResponse } from '../../wire/gen/control.ts';
import { clusterOverCalls } from '../over-calls.ts';
import { readState } from './state.ts';

const FILE = `services:
  web:
    image: web
    x-skein: { routes: [{ host: shop.test, port: 3000 }] }
    depends_on: { migrate: { condition: service_completed_successfully } }
  migrate: { image: web }
  db: { image: db, volumes: ["data:/data"] }
volumes: { data: {} }`;

test('the reads for a plan share their round trips', async () => {
  const desired = readStack({ name: 'shop', files: { 'compose.yaml': FILE } });
  const services = desired.services.map((spec) => ({ id: spec.annotations.name, spec }));
  const listed = ListServicesResponse.encode(ListServicesResponse.create({ services }));
  const roundTrips: string[][] = [];
  let answered: Promise<unknown> | undefined;
  async function* call(path: string): AsyncGenerator<Uint8Array> {
    if (answered === undefined) roundTrips.push([]);
    roundTrips.at(-1)!.push(path);
    await (answered ??= nextTurn().then(() => (answered = undefined)));
    yield path.endsWith('/ListServices') ? listed : new Uint8Array();
  }
  const clock = { nowMs: () => 0, sleep: () => assert.fail('a read has waited') };
  const state = await readState(clusterOverCalls({ call }, clock), desired);
  assert.equal(state.services.length, 3);
  assert.ok(roundTrips.length <= 4, roundTrips.join('\n'));
});
