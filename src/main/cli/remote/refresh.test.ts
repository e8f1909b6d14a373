import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { ListSshManagersResponse } from '../../../shared/wire/gen/tokens.ts';
import { sshAddress, sshAddresses } from '../../cluster/ssh/address.ts';
import { readContexts, updateContexts } from './contexts.ts';
import { fixedAddressWarning, type News, refreshed } from './refresh.ts';

const at = (id: string, user = 'root'): string => `ssh://${user}@${id}.example`;

function news(
  ids: string,
  here: string,
  address: string,
  { login = 'root', workerIds = '', down = '' } = {},
): News {
  const managers = ids.split('').map((nodeId) => ({
    nodeId,
    isDown: down.includes(nodeId),
    host: { address: at(nodeId), hostKeys: nodeId === 'x' ? [] : [`key ${nodeId}`] },
  }));
  return {
    list: ListSshManagersResponse.create({ managers, workerIds: workerIds.split('') }),
    reached: { nodeId: here, address: sshAddress(address), login },
    ssh: {
      resolved: (each) => ({ ...each, host: each.host.replace(/^alias-(.)$/, '$1.example') }),
      inheritedSettings: () => [],
    },
  };
}

test('[REM9] a context learns managers with their host keys, and drops those that are gone', () => {
  const first = { addresses: ['ssh://shop', 'ssh://alias-b'] };
  const grown = refreshed(first, news('abcx', 'a', 'ssh://shop'));
  assert.deepEqual(grown, {
    addresses: [...first.addresses, at('c')],
    hosts: { a: 'ssh://shop', b: 'ssh://alias-b', c: at('c') },
    learned: { [at('c')]: { hostKeys: ['key c'] } },
  });
  assert.equal(refreshed(grown, news('abcx', 'a', 'ssh://shop')), grown);

  const shrunk = refreshed(grown, news('c', 'c', at('c'), { workerIds: 'b' }));
  assert.deepEqual(shrunk.addresses, [at('c')]);
  assert.deepEqual(shrunk.hosts, { b: 'ssh://alias-b', c: at('c') });
  const promoted = refreshed(shrunk, news('bc', 'c', at('c')));
  assert.deepEqual(promoted.addresses, [at('c'), 'ssh://alias-b']);
});

test('[REM9] a context keeps a manager that is down, but adds none that is down', () => {
  const outage = news('abc', 'a', at('a'), { down: 'bc' });
  const during = refreshed({ addresses: [at('a'), at('b')] }, outage);
  assert.deepEqual(during.addresses, [at('a'), at('b')]);
  assert.equal(refreshed(during, outage), during);
  const after = refreshed(during, news('abc', 'a', at('a')));
  assert.deepEqual(after.addresses, [at('a'), at('b'), at('c')]);
});

test('[REM9] a manager that is down and has failed is tried last', () => {
  const context = { addresses: [at('a'), at('b'), at('c')] };
  const after = (down: string) => refreshed(context, news('abc', 'b', at('b'), { down })).addresses;
  assert.deepEqual(after(''), context.addresses);
  assert.deepEqual(after('a'), [at('b'), at('c'), at('a')]);
});

test('[REM9] a personal login is kept, and an unknown address that fails is tried last', () => {
  const context = { addresses: ['ssh://old', at('a', 'ana')] };
  const { addresses } = refreshed(context, news('ab', 'a', at('a', 'ana'), { login: 'ana' }));
  assert.deepEqual(addresses, [at('a', 'ana'), at('b', 'ana'), 'ssh://old']);
});

test("[REM9] a refresh does not undo another process's change", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-contexts-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'contexts.yaml');
  await updateContexts((contexts) => {
    if (contexts.current !== 'other') writeFileSync(path, 'current: other\n');
    return { ...contexts, all: new Map([['prod', { addresses: [at('a')] }]]) };
  }, path);
  const { current, all } = await readContexts(path);
  assert.deepEqual([current, [...all.keys()]], ['other', ['prod']]);
});

test('[REM11] fixed addresses are reported if they do not cover the managers', () => {
  const warning = (socket: string, ids: string): string =>
    fixedAddressWarning(sshAddresses(socket), news(ids, 'a', at('a')));
  assert.equal(warning(at('a'), 'a'), '');
  assert.equal(warning(`${at('a')},${at('b')}, ssh://alias-c`, 'abc'), '');
  assert.match(warning(at('a'), 'ab'), /1 of .* 2 managers.*=ssh:\S+a.example,ssh:\S+b.example /);
  assert.match(warning(`ssh://gone,${at('a')}`, 'ab'), /1 of .* 2 managers/);
  assert.match(warning(at('a'), 'b'), /is being demoted/);
});
