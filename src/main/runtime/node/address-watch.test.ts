import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLog } from '../../log.ts';
import { AddressWatch } from './address-watch.ts';

test('[NODE44] an advertised address is lost only if the host has had it', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-addresses-'));
  let isMissing = true;
  const changes: (string | undefined)[] = [];
  const watch = new AddressWatch({
    addresses: () => [{ host: '192.0.2.1', flag: '--advertise', mayBeForwarded: true }],
    file: join(directory.path, 'addresses'),
    optionsFile: '/etc/flags',
    onChange: () => void changes.push(watch.problem),
    log: silentLog,
    isMissing: () => Promise.resolve(isMissing),
  });
  for (isMissing of [true, true, false, true, true, false]) await watch.check();
  assert.match(changes[0] ?? '', /192.0.2.1: this host no longer has.*--advertise.*\/etc\/flags/);
  assert.deepEqual(changes.slice(1), [undefined]);
});

test('[NODE44] an address that was lost while the node was stopped is a problem', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-addresses-'));
  async function problemAtStart(host: string, isMissing: boolean): Promise<string> {
    const watch = new AddressWatch({
      addresses: () => [{ host, flag: '--advertise', mayBeForwarded: true }],
      file: join(directory.path, 'addresses'),
      optionsFile: undefined,
      onChange: () => undefined,
      log: silentLog,
      isMissing: () => Promise.resolve(isMissing),
    });
    await watch.start();
    watch.stop();
    return watch.problem ?? '';
  }
  assert.equal(await problemAtStart('192.0.2.1', false), '');
  for (const start of ['first', 'second'])
    assert.match(await problemAtStart('192.0.2.1', true), /no longer has/, start);
  for (const start of ['first', 'second'])
    assert.equal(await problemAtStart('192.0.2.2', true), '', `${start} start behind NAT`);
});
