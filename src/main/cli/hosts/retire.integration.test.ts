import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { LABELS } from '../../../shared/model/labels/table.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../../shared/wire/gen/volume_records.ts';
import { fails, ready, run, socket, useCluster } from '../../commands/testing/typed.ts';
import { localSsh } from '../../cluster/ssh/testing/local-ssh.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { recordHosts } from '../remote/context-hosts.ts';
import { updateContexts } from '../remote/contexts.ts';
import { Locator } from './locate.ts';
import { deleteUfwRules } from './ufw-rules.ts';
import { holdAnonymousVolumes } from './uninstall.ts';

useCluster();

const nodeAt = (id: string, addr = '', state: NodeStatusState = NodeStatusState.DOWN): Node =>
  Node.create({ id, description: { hostname: id }, status: { addr, state } });
const readyAt = (id: string, addr = ''): Node => nodeAt(id, addr, NodeStatusState.READY);

/** A host that runs nothing, and answers every script with these lines. */
const hostSaying = (t: TestContext, lines: string) =>
  localSsh(t, { login: `printf '%s\\n' skein-script-output ${lines}` }).address;

test('[RET1] a node with the copy of a lost volume is not retired', async () => {
  const record = VolumeRecord.create({
    name: 'db',
    source: 'db',
    mode: VolumeMode.FOLLOW,
    state: VolumeRecordState.BOUND,
    epoch: 1,
    home: { nodeId: 'lost', hostname: 'lost' },
    standbys: [{ place: { nodeId: 'node2' }, directory: 'c1', capturedAt: timestampOf(1000) }],
  });
  await socket.store.update((tx) => volumeRecords.create(tx, 'db', record));
  await fails(
    'node:retire',
    ['w1', '--yes', '--no-uninstall'],
    /standby copy of volume db, .*"skein volume failover db"/,
  );
});

const placed = (constraints: string[]): Service =>
  Service.create({
    id: 'db',
    spec: {
      annotations: { name: 'db' },
      mode: { case: 'replicated', value: { replicas: 2n } },
      task: { placement: { constraints } },
    },
  });

test('[RET1] a node with a task that fits nowhere else is not drained', async () => {
  const node = Node.create({ id: 'h1', description: { hostname: 'h1' }, status: ready });
  await socket.store.update((tx) => {
    tx.nodes.create(node);
    tx.services.create(placed(['node.hostname==h1']));
    tx.tasks.create(
      Task.create({ id: 't', serviceId: 'db', nodeId: 'h1', desiredState: TaskState.RUNNING }),
    );
  });
  await fails(
    'node:retire',
    ['h1', '--yes', '--no-uninstall'],
    /service db stops and waits .*node.hostname==h1.*--force/,
  );
  assert.equal(
    socket.store.view((view) => view.nodes.get('h1')?.spec.availability),
    node.spec.availability,
  );
});

test('[RET1] the only node of a scheduled job is not retired between its runs', async () => {
  const node = Node.create({ id: 'h1', description: { hostname: 'h1' }, status: ready });
  const job = Service.create({
    id: 'nightly',
    spec: {
      annotations: { name: 'nightly', labels: { [LABELS.schedule.key]: '0 3 * * *' } },
      mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
      task: { placement: { constraints: ['node.hostname==h1'] } },
    },
  });
  await socket.store.update((tx) => {
    tx.nodes.create(node);
    tx.services.create(job);
  });
  await fails('node:retire', ['h1', '--yes', '--no-uninstall'], /nightly .*hostname==h1.*--force/);
});

test('[UPG1] a recorded host that does not respond is not reported as unknown', async (t) => {
  const { address, directory } = localSsh(t, { login: 'echo no route >&2; exit 1' });
  process.env['XDG_CONFIG_HOME'] = directory;
  const context = { addresses: [address.text], hosts: { h2: address.text } };
  await updateContexts(({ current }) => ({ current, all: new Map([['prod', context]]) }));
  const found = await (await Locator.of('context://prod')).find(nodeAt('h2'));
  assert.match(
    found.address === undefined ? found.why : '',
    /^cannot run commands .*no route; correct that/,
  );
});

test('[RET4] the advice for a manager without an address keeps the others that were promoted', async (t) => {
  process.env['XDG_CONFIG_HOME'] = localSsh(t, {}).directory;
  const context = { addresses: ['ssh://h1'], hosts: { h3: 'ssh://h3' } };
  await updateContexts(({ current }) => ({ current, all: new Map([['prod', context]]) }));
  const changes = ['h2', 'h3'].map((id) => ({ node: nodeAt(id), role: 'manager' }) as const);
  assert.ok(
    (await recordHosts('context://prod', changes)).includes(
      'prod ssh://h1 ssh://h3 ssh://USER@HOST',
    ),
  );
});

test('[RET1] a volume without copies and backups can only be had from its node', async () => {
  const record = VolumeRecord.create({
    name: 'db',
    mode: VolumeMode.FOLLOW,
    state: VolumeRecordState.BOUND,
    home: { nodeId: 'node2' },
  });
  await socket.store.update((tx) => volumeRecords.create(tx, 'db', record));
  await fails('node:retire', ['w1', '--yes'], /would stay on it; start the node\. /);
  await assert.rejects(
    run('node:retire', ['w1', '--force', '--delete-data']),
    /cannot also be provided/,
  );
});

test("[RET1] a manager's dead address is not blamed for a worker that is not found", async (t) => {
  const { address } = localSsh(t, { login: 'exit 1' });
  const found = await (await Locator.of(address.text)).find(nodeAt('h2'));
  assert.ok(found.address === undefined && !found.why.includes(address.text));
});

test('[RET3] --delete-data is refused while the engine is stopped', async (t) => {
  const { text } = hostSaying(t, 'hostname=w1 docker=stopped');
  await fails(
    'node:retire',
    ['w1', '--yes', '--delete-data', `--host=${text}`],
    /its volumes cannot be deleted/,
  );
});

for (const [what, lines, isGiven, isFound] of [
  ['is taken for the node if it was named', '', true, true],
  ["is not taken for the node at a manager's address", '', false, false],
  ['is not taken for the node while Skein runs there', 'running=yes', true, false],
] as const) {
  test(`[RET2] a host with a down node's name and no certificate ${what}`, async (t) => {
    const { text } = hostSaying(t, `hostname=debian ${lines}`);
    const locator = await Locator.of(text, isGiven ? [text] : []);
    assert.equal((await locator.find(nodeAt('debian'))).address?.text, isFound ? text : undefined);
  });
}

const ruleFor = (last: number): string =>
  `allow from 192.0.2.${last} to any port 2377,7947 proto tcp`;
const UFW = `[ $1 = show ] || { echo "$*" >>calls; exit; }
echo "ufw ${ruleFor(2)} comment 'skein'
ufw ${ruleFor(22)} comment 'skein'
ufw allow from 192.0.2.2 to any port 22 proto tcp"`;

test("[RET5] only set-up's rules for the retired node are deleted", async (t) => {
  const { address, directory } = localSsh(t, { ufw: UFW });
  const lines: string[] = [];
  const departure = {
    node: nodeAt('old', '192.0.2.2'),
    address: undefined,
    report: (line: string) => void lines.push(line),
    locator: {
      knows: () => true,
      find: async ({ id }: Node) =>
        id === 'far' ? { address: undefined, why: 'no login' } : { address, hasLeft: false },
    },
  };
  const calls = (): string[] => readFileSync(join(directory, 'calls'), 'utf8').trim().split('\n');
  await deleteUfwRules({ ...departure, others: [readyAt('same-gateway', '192.0.2.2')] });
  assert.equal(lines.length, 0);
  await deleteUfwRules({ ...departure, others: [readyAt('far'), readyAt('near', '192.0.2.1')] });
  assert.deepEqual(calls(), [`delete ${ruleFor(2)}`]);
  assert.match(lines[0] ?? '', /^Warning: if far uses ufw.*no login$/);
  await deleteUfwRules({ ...departure, address, others: [nodeAt('off')] });
  assert.match(lines.at(-1) ?? '', /^Warning: if off uses ufw.*the node is down$/);
  assert.deepEqual(calls().slice(1), [`delete ${ruleFor(2)}`, `delete ${ruleFor(22)}`]);
});

for (const [what, listing, isSkipped] of [
  ['is skipped if it is gone', 'true', true],
  ['stops the command if it exists', 'echo c1', false],
  ['stops the command if it may exist', 'exit 1', false],
] as const) {
  test(`[RET3] a container that cannot be inspected ${what}`, async (t) => {
    const { address } = localSsh(t, {
      // This machine need not have an engine's socket.
      base64: `command -p base64 -d | sed 's/! -S [^ ]*/-z socket/'`,
      docker: `case $* in *node.id=*) echo c1;; *inspect*) echo busy >&2; exit 1;; *id=c1) ${listing};; esac`,
    });
    const held = holdAnonymousVolumes(address, 'n1');
    await (isSkipped ? assert.doesNotReject(held) : assert.rejects(held, /volumes .*busy/));
  });
}

test("[RET3] an anonymous volume is held although its container's image is gone", async (t) => {
  const volume = 'a'.repeat(64);
  const { address, directory } = localSsh(t, {
    base64: `command -p base64 -d | sed 's/! -S [^ ]*/-z socket/'`,
    docker: `shift 2; case $* in *node.id=*) echo c1;; inspect*) echo sha256:gone ${volume};;
*sha256:gone) exit 1;; images*) echo other;; create*) echo "$@" >created;; esac`,
  });
  await holdAnonymousVolumes(address, 'n1');
  assert.match(readFileSync(join(directory, 'created'), 'utf8'), / -v a{64}:\S+ other$/m);
});
