import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '../../log.ts';
import { AddressWatch } from './address-watch.ts';

test('[NODE44] an advertised address is lost only if the host has had it', async () => {
  let isMissing = true;
  const changes: (string | undefined)[] = [];
  const watch = new AddressWatch({
    addresses: () => [{ host: '192.0.2.1', flag: '--advertise', mayBeForwarded: true }],
    optionsFile: '/etc/flags',
    onChange: () => void changes.push(watch.problem),
    log: silentLog,
    isMissing: () => Promise.resolve(isMissing),
  });
  for (isMissing of [true, true, false, true, true, false]) await watch.check();
  assert.match(changes[0] ?? '', /192.0.2.1: this host no longer has.*--advertise.*\/etc\/flags/);
  assert.deepEqual(changes.slice(1), [undefined]);
});
