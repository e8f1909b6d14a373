import assert from 'node:assert/strict';
import { test } from 'node:test';
import manifest from '../../../../package.json' with { type: 'json' };
import {
  detectedLabels,
  PUBLIC_ADDRESS_LABEL,
} from '../../../shared/model/networks/public-addresses.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole, NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { VolumePool } from '../../../shared/wire/gen/volume_jobs.ts';
import { testCluster } from '../../cluster/ca/testing/identities.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import type { ClusterState } from './cluster-state.ts';
import { readServersFile } from './file.ts';
import { Installer } from './installer.ts';
import { changesText, leftoversText } from './plan.ts';
import { serverItems } from './servers.ts';
import { surveyed } from './testing/servers.ts';
import { versionItems } from './version.ts';

const FLAGS = { package: undefined, timeout: '2m' };

/** Server a is a manager with a label and a pool of 1 GiB. Server b is empty. */
function planFor(
  a: string,
  b: string,
  {
    version = manifest.version,
    top = '',
    isOneSilent = false,
    labels = {},
    dialled = '192.0.2.1',
    whyNoPublicJoin = '',
    planned = '',
  } = {},
) {
  const text = `name: prod\n${top}\nservers:\n  ssh://a: { ${a} }\n  ssh://b: { ${b} }\n`;
  const file = readServersFile(Buffer.from(text), 'cluster.yaml');
  const [first, second] = file.servers;
  assert.ok(first && second);
  const identity = { clusterId: 'c', nodeId: 'n1', role: 'manager' } as const;
  const running = surveyed(first, 'daemon=yes', dialled);
  const survey = {
    members: [{ ...running, identity, facts: { ...running.facts, identity } }],
    blank: [surveyed(second, 'docker=running')],
    unreachable: [],
  };
  const node = Node.create({
    id: 'n1',
    spec: { desiredRole: NodeRole.MANAGER, annotations: { labels: { zone: 'a', ...labels } } },
    description: { engine: { plugins: [{ type: 'Skein', name: `${version}+abc` }] } },
    status: { state: NodeStatusState.READY },
    managerStatus: { leader: true },
  });
  const member = { raftId: 2n, nodeId: 'n2', name: 'old', address: '', error: '' };
  const state: ClusterState = {
    nodes: [node],
    silent: isOneSilent
      ? [{ ...member, answers: false, leads: false, report: undefined, lag: undefined }]
      : [],
    pools: new Map([['n1', VolumePool.create({ kind: 'file', sizeBytes: 2 ** 30 })]]),
    whyNoPublicJoin: whyNoPublicJoin || undefined,
  };
  const installer = new Installer(file, FLAGS, assert.fail);
  if (planned !== '') installer.addressOf = () => ({ ip: planned, note: undefined });
  const items = [
    ...versionItems(file.skein, survey, state, FLAGS),
    ...serverItems(survey, state, installer),
  ];
  return { changes: changesText(items), left: leftoversText(items, 'prod') };
}

const SAME = 'role: manager, labels: { zone: a }, pool: { size: 512M }';

test('[CFL2] a role, label or pool that the file lacks is left to its command', () => {
  const { changes, left } = planFor('role: worker', 'role: manager');
  assert.equal(changes, 'add        server ssh://b: manager, install Skein, public address none\n');
  assert.deepEqual(left.match(/skein .*/g), [
    'skein node demote n1 --context prod',
    'skein node update --label-rm zone n1 --context prod',
    'skein node pool rm n1 --context prod',
  ]);
});

test('[CFL6] while a manager is down, a worker joins and a manager does not', () => {
  const held = planFor(SAME, 'role: manager, pool: { size: 1G }', { isOneSilent: true });
  assert.equal(held.changes, '');
  assert.match(held.left, /ssh:\/\/b: cannot become a manager while old does not answer/);
  assert.deepEqual(planFor(SAME, 'role: worker', { isOneSilent: true }), {
    changes: 'add        server ssh://b: worker, install Skein, public address none\n',
    left: '',
  });
});

test('[CTL140] a public server is left unchanged while a network is plain, and a private one joins', () => {
  const [outside, inside] = ['203.0.113.2', '10.0.0.2'].map((planned) =>
    planFor(SAME, 'role: worker, pool: { size: 1G }', { whyNoPublicJoin: 'plain', planned }),
  );
  assert.ok(outside && inside);
  assert.equal(outside.changes, '');
  assert.match(outside.left, /ssh:\/\/b: cannot join: plain/);
  assert.match(inside.changes, /^add +server ssh:\/\/b/);
});

test('a removed node is not told to leave if its certificate has expired', async () => {
  const file = readServersFile(
    Buffer.from('name: prod\nservers:\n  ssh://a: { role: manager }\n'),
    'cluster.yaml',
  );
  const { certificatePem } = await (await testCluster()).member('gone', Role.WORKER);
  const adviceOn = (day: number, found: string): string => {
    const certificate = `certificate=${Buffer.from(certificatePem).toString('base64')}`;
    const now = `now=${Math.floor(Date.now() / 1000) + day * 86_400}`;
    const server = surveyed(file.servers[0] ?? assert.fail(), `${certificate}; ${now}; ${found}`);
    const members = [{ ...server, identity: server.facts.identity ?? assert.fail() }];
    const state = { nodes: [], silent: [], pools: new Map() };
    const installer = new Installer(file, FLAGS, assert.fail);
    const items = serverItems({ members, blank: [], unreachable: [] }, state, installer);
    return leftoversText(items, 'prod');
  };
  assert.match(adviceOn(1, 'daemon=yes'), /skein leave/);
  assert.match(adviceOn(91, 'daemon=yes'), /move \/var\/lib\/skein away/);
  assert.doesNotMatch(adviceOn(91, 'active=worker'), /skein leave/);
});

test('a changed label and a formatted device are dangerous', () => {
  const { changes } = planFor(
    SAME.replace('zone: a', 'zone: b'),
    'role: worker, pool: { device: /dev/sdb }',
  );
  assert.match(changes, /zone a -> b\n +DANGEROUS: /);
  assert.match(changes, /DANGEROUS: \/dev\/sdb is formatted/);
});

test('[CFL7] only a version in the file upgrades, and none downgrades', () => {
  const top = `skein: ${manifest.version}`;
  assert.match(
    planFor(SAME, 'role: worker', { version: '0.8.0-rc.1' }).changes,
    /^note +version: 0.8.0-rc.1/,
  );
  assert.match(
    planFor(SAME, 'role: worker', { version: '0.8.0-rc.1', top }).changes,
    /^change +version/,
  );
  assert.throws(
    () => planFor(SAME, 'role: worker', { version: '0.7.0', top }),
    /First upgrade the cluster to 0\.8/,
  );
  assert.doesNotMatch(planFor(SAME, 'role: worker', { top }).changes, /version/);
  assert.throws(
    () => planFor(SAME, 'role: worker', { version: '0.100.0', top }),
    /cannot downgrade/,
  );
});

const DETECTED = detectedLabels(['192.0.2.9']);
const afterDetection = (keys: string, dialled: string): string =>
  planFor(SAME + keys, 'role: worker', { labels: DETECTED, dialled }).changes;

test("[CFL17] a detected address is replaced by SSH's, unless that is private or the file has one", () => {
  assert.match(afterDetection('', '192.0.2.1'), /public-addr 192.0.2.9 -> 192.0.2.1\n +DANGEROUS/);
  assert.doesNotMatch(
    afterDetection('', '192.0.2.9') + afterDetection('', '100.64.0.1'),
    /ssh:\/\/a/,
  );
  assert.match(
    afterDetection(', public_addr: 192.0.2.9', '192.0.2.1'),
    /no longer counts as detected\n$/,
  );
});

test('[CFL17] an address that an older client has stored or overwritten stays, with a note', () => {
  for (const before of [{}, DETECTED]) {
    const labels = { ...before, [PUBLIC_ADDRESS_LABEL]: '192.0.2.7' };
    const { changes, left } = planFor(SAME, 'role: worker', { labels });
    assert.match(changes, /^note .*192.0.2.7 stays.* SSH connects to 192.0.2.1/m);
    assert.doesNotMatch(changes + left, /labels of/);
  }
});

test('[CFL13] a node that cannot listen on its given address is a difference', () => {
  const { left } = planFor(`${SAME}, advertise_addr: 10.0.0.1`, 'role: worker');
  assert.match(left, /host does not have 10.0.0.1/);
});
