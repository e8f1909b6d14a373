import assert from 'node:assert/strict';
import { test } from 'node:test';
import type Docker from 'dockerode';
import { Task } from '../../../../../shared/wire/gen/objects.ts';
import { readHostDns } from '../../../../../shared/host/dns.ts';
import { withDns } from './dns-settings.ts';

const GATEWAY = '10.0.1.1';

/** The settings of a container with these DNS settings, on a host with these files. */
function created(
  HostConfig: Docker.HostConfig,
  files: Readonly<Record<string, string>>,
  { internal = false, needsAliases = false } = {},
) {
  const task = Task.create({ networks: [{ network: { id: 'n', spec: { internal } } }] });
  const doors = new Map([['skein-n', { subnet: '10.0.1.0/24', gateway: GATEWAY, needsAliases }]]);
  const NetworkingConfig = { EndpointsConfig: { 'skein-n': { Aliases: ['web'] } } };
  const host = readHostDns((path) => files[path] ?? '');
  const settings = withDns({ HostConfig, NetworkingConfig }, { task, doors, host });
  const aliases = settings.NetworkingConfig?.EndpointsConfig?.['skein-n']?.Aliases;
  return { ...settings.HostConfig, aliases, forwardedTo: host.servers };
}

const resolvConf = (text: string) => ({ '/etc/resolv.conf': text });

test('[NAM4] the worker forwards to loopback resolvers, which containers never get as a fallback', () => {
  const local = created({}, resolvConf('nameserver 127.0.0.1\n#nameserver 192.0.2.9'));
  assert.deepEqual([local.forwardedTo, local.Dns], [['127.0.0.1'], [GATEWAY, GATEWAY]]);
  const upstream = { '/run/systemd/resolve/resolv.conf': 'nameserver 192.0.2.1' };
  const stub = created({}, { ...resolvConf('nameserver 127.0.0.53'), ...upstream });
  assert.deepEqual([stub.forwardedTo, stub.Dns], [['127.0.0.53'], [GATEWAY, GATEWAY, '192.0.2.1']]);
});

test('[NAM4] the service’s servers override daemon.json, which overrides resolv.conf', () => {
  const files = {
    ...resolvConf('nameserver 192.0.2.1'),
    '/etc/docker/daemon.json': '{"dns": ["192.0.2.2"]}',
  };
  assert.deepEqual(created({}, files).forwardedTo, ['192.0.2.2']);
  const Dns = ['192.0.2.3', '192.0.2.4'];
  assert.deepEqual(created({ Dns }, files).Dns, [GATEWAY, ...Dns]);
  assert.deepEqual(created({}, files, { internal: true }).Dns, [GATEWAY, GATEWAY]);
});

test('[NAM9] an ndots option of the service or the host adds the search domain', () => {
  const host = resolvConf('search old.test\nsearch a.test b.test\noptions edns0 ndots:2');
  assert.deepEqual(created({}, host).DnsSearch, ['skein.internal', 'a.test', 'b.test']);
  assert.equal(created({ DnsOptions: ['rotate'] }, host).DnsSearch, undefined);
  const own = created({ DnsOptions: ['ndots:1'], DnsSearch: ['.'] }, host);
  assert.deepEqual([own.DnsOptions, own.DnsSearch], [['ndots:1'], ['skein.internal']]);
});

test('[NAM9] ndots:0 is left to the engine, which adds it by itself', () => {
  assert.deepEqual(created({ DnsOptions: ['ndots:0', 'rotate'] }, {}).DnsOptions, ['rotate']);
  assert.deepEqual(created({}, resolvConf('options ndots:0')).DnsOptions, ['attempts:2']);
});

test('[DOC7] on a bridge whose older containers ask only the engine, a new one has both', () => {
  const { Dns, aliases } = created({}, {}, { needsAliases: true });
  assert.deepEqual([Dns, aliases], [[GATEWAY, GATEWAY], ['web']]);
  assert.deepEqual(created({}, {}).aliases, []);
});
