/** `doctor --production` on the control service. The tests run its advice as it is printed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Config } from '@oclif/core';
import type { Plugin } from '../../shared/model/nodes/plugins.ts';
import { timestampOf } from '../../shared/model/time.ts';
import { PAUSE_EXCEEDED } from '../../shared/model/data/volume-moves.ts';
import { FACTS } from '../../shared/model/nodes/facts.ts';
import { shellWords } from '../../shared/spec/syntax/words.ts';
import { ListAlertsResponse } from '../../shared/wire/gen/alerts.ts';
import {
  type BackupTargetStatus,
  ListBackupTargetsResponse,
  VolumeBackupState,
} from '../../shared/wire/gen/backups.ts';
import { ListDnsHostsResponse, ListDnsProvidersResponse } from '../../shared/wire/gen/dns.ts';
import { ListEntryNodesResponse } from '../../shared/wire/gen/edge.ts';
import { Cluster, Node, Task } from '../../shared/wire/gen/objects.ts';
import { Problem, ProblemList } from '../../shared/wire/gen/problems.ts';
import { NodeRole, NodeStatusState, TaskState } from '../../shared/wire/gen/types.ts';
import { VolumeAbilities, VolumeCaptures } from '../../shared/wire/gen/volume_jobs.ts';
import {
  VolumeMode,
  VolumePolicy,
  VolumeRecord,
  VolumeRecordState,
  SetAsideDataReason,
  StartCheckState,
} from '../../shared/wire/gen/volume_records.ts';
import type { Init } from '../../shared/wire/runtime.ts';
import { withCluster } from '../cli/connection.ts';
import { readFacts } from '../cli/doctor/production/facts.ts';
import { findingsOf, losesData, reportText } from '../cli/doctor/production/report.ts';
import { FakeTerminal, openControlSocket } from '../cli/testing/control-socket.ts';
import { implement } from '../cluster/rpc/service.ts';
import { backupStates, changeBackupState } from '../workloads/volumes/backup-state.ts';
import { updatePolicy, volumeRecords } from '../workloads/volumes/stored.ts';
import { COMMANDS } from './index.ts';
import { runAnonymous } from './testing/anonymous-stack.ts';

process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';
const config = await Config.load(`${import.meta.dirname}/../../..`);
const VAULT = { target: { id: 't', name: 'vault' } };

type Outside = {
  targets: Init<BackupTargetStatus>[];
  alerts: Init<ListAlertsResponse>;
  entryNodes: string[];
  dnsStatus: string;
  captures?: Init<VolumeCaptures>;
  abilities?: Init<VolumeAbilities>;
  bytes?: number;
};

/** The hosts a, b and c. */
async function openCluster(managers = 3, plugins?: readonly Plugin[]) {
  const outside: Outside = {
    targets: [VAULT],
    alerts: { alerts: [{ alert: { name: 'team' } }] },
    entryNodes: ['a', 'b'],
    dnsStatus: 'conflict',
  };
  const socket: Awaited<ReturnType<typeof openControlSocket>> = await openControlSocket({
    cluster: Cluster.create({ id: 'cluster', spec: { annotations: { name: 'default' } } }),
    nodes: ['a', 'b', 'c'].map((id, at) =>
      Node.create({
        id,
        role: at < managers ? NodeRole.MANAGER : NodeRole.WORKER,
        description: { hostname: id, ...(plugins && { engine: { plugins } }) },
        status: { state: NodeStatusState.READY },
      }),
    ),
    reports: {
      capturesOf: () => outside.captures && VolumeCaptures.create(outside.captures),
      abilitiesOf: () => outside.abilities && VolumeAbilities.create(outside.abilities),
      sizeOf: () => outside.bytes,
    },
    services: [
      implement('Backups', {
        ListTargets: () => ListBackupTargetsResponse.create({ targets: outside.targets }),
        ListStates: () => ({
          heldServiceIds: [],
          states: socket.store.view((view) => backupStates.all(view).map(({ value }) => value)),
        }),
      }),
      implement('Problems', { ListProblems: () => ProblemList.create() }),
      implement('Alerts', { ListAlerts: () => ListAlertsResponse.create(outside.alerts) }),
      implement('Dns', {
        ListProviders: () =>
          ListDnsProvidersResponse.create({ providers: [{ zone: 'example.com' }] }),
        ListHosts: () =>
          ListDnsHostsResponse.create({
            hosts: [{ host: 'shop.example.com', status: outside.dnsStatus }],
          }),
      }),
      implement('Edge', {
        ListEntryNodes: () =>
          ListEntryNodesResponse.create({
            nodes: outside.entryNodes.map((nodeId) => ({ nodeId, listeners: [{ port: 80 }] })),
          }),
      }),
    ],
  });
  const type = async (line = '', input = ''): Promise<string> => {
    const [, topic, verb, ...rest] = shellWords(line);
    const [, load] =
      Object.entries(COMMANDS).find(([id]) => id === `${topic}:${verb}`) ?? assert.fail(line);
    const Command = await load();
    const argv = ['--socket', socket.path, ...(topic === 'service' ? ['--detach'] : []), ...rest];
    const terminal = new FakeTerminal({ input });
    await Object.assign(new Command(argv, config), { terminal }).run();
    return terminal.stdout;
  };
  const findings = async () => findingsOf(await withCluster(socket.path, readFacts));
  return {
    ...socket,
    outside,
    type,
    findings,
    codes: async () => (await findings()).map(({ severity, code }) => `${severity} ${code}`),
    find: async (wanted: string) =>
      (await findings()).find(({ code }) => code === wanted) ?? assert.fail(`no ${wanted}`),
    async service(name: string, flags: string, ...nodeIds: string[]): Promise<void> {
      await type(
        `skein service create --name ${name} --replicas ${nodeIds.length} ${flags} busybox`,
      );
      await socket.store.update((tx) => {
        const { id: serviceId, spec } = tx.services.byName(name) ?? assert.fail();
        const running = {
          serviceId,
          spec: spec.task,
          desiredState: TaskState.RUNNING,
          status: { state: TaskState.RUNNING },
        };
        for (const [at, nodeId] of nodeIds.entries())
          tx.tasks.create(Task.create({ ...running, id: name + at, slot: at + 1, nodeId }));
      });
    },
    /** Stores volume `data` of service `db` on host a. */
    volume: (record: Init<VolumeRecord>, state: Init<VolumeBackupState> = {}) =>
      socket.store.update((tx) => {
        const place = { home: { nodeId: 'a' }, users: [{ service: 'db', slot: 1 }] };
        const value = VolumeRecord.create({
          name: 'data',
          mode: VolumeMode.FOLLOW,
          state: VolumeRecordState.BOUND,
          ...place,
          ...record,
        });
        volumeRecords[volumeRecords.get(tx, 'v') ? 'update' : 'create'](tx, 'v', value);
        changeBackupState(tx, { id: 'v', value }, () =>
          VolumeBackupState.create({ recordId: 'v', ...state }),
        );
      }),
  };
}

const MOUNT = '--mount source=data,target=/data';
const NOW = timestampOf(Date.now());
const BACKED_UP = { lastAt: NOW, targetIds: ['t'] };
const PROVEN = { ...BACKED_UP, drill: { proof: { at: NOW, target: 'vault' } } };
const copyOn = (nodeId: string, capturedAt = NOW) => ({
  standbys: [{ place: { nodeId }, directory: 'd', capturedAt, verified: true }],
});

test('the advice leads from an unprotected volume to one that fails over', async () => {
  await using cluster = await openCluster();
  const follow = async (code: string) => cluster.type((await cluster.find(code)).commands?.[0]);
  await cluster.service('db', MOUNT, 'a');
  await cluster.volume({});
  assert.deepEqual(await cluster.codes(), ['data-loss unprotected-volume', 'outage no-copy']);
  await follow('unprotected-volume');
  await follow('no-copy');
  assert.ok(losesData(await cluster.findings()), 'settings alone protect nothing');
  await cluster.volume({}, BACKED_UP);
  await follow('unproven-backup');
  assert.deepEqual((await cluster.find('unproven-backup')).commands, ['skein backup drill data']);
  await cluster.volume(copyOn('b'), PROVEN);
  assert.deepEqual(await cluster.codes(), ['outage manual-failover']);
  const failed = {
    place: { nodeId: 'b', hostname: 'b' },
    state: StartCheckState.FAILED,
    error: 'lacks it',
  };
  await cluster.volume({ ...copyOn('b'), startChecks: [failed] }, PROVEN);
  assert.deepEqual(await cluster.codes(), ['outage standby-unusable']);
  assert.match((await cluster.find('standby-unusable')).advice ?? '', /node b lacks it$/);
  await cluster.volume({ ...copyOn('b'), startChecks: [] }, PROVEN);
  await cluster.type('skein volume update --copy-every 1h data');
  await follow('manual-failover');
  assert.deepEqual(await cluster.codes(), ['outage automatic-failover'], 'it has no fence yet');
  const lease = { homeId: 'a', armed: true };
  await cluster.volume({ ...copyOn('b'), lease }, PROVEN);
  assert.deepEqual(await cluster.codes(), ['note automatic-failover']);
  assert.match(
    (await cluster.find('automatic-failover')).text,
    /up to 5m more .* worst case is 20m/,
  );
  await cluster.volume({ ...copyOn('b', timestampOf(1000)), lease }, PROVEN);
  assert.match((await cluster.find('automatic-failover')).advice ?? '', /older than max_loss/);
});

const ago = (minutes: number) => timestampOf(Date.now() - minutes * 60_000);

test('[PRB156] the data that a drain has left is the way back, and a newer backup is named too', async () => {
  await using cluster = await openCluster();
  await cluster.service('db', MOUNT, 'a');
  await cluster.type('skein volume update --backup-to vault data');
  const textWith = async (nodeId: string, movedAt: number): Promise<string> => {
    const moved = { reason: SetAsideDataReason.MOVED, place: { nodeId }, at: ago(movedAt) };
    await cluster.volume({ setAside: [moved] }, { ...BACKED_UP, lastAt: ago(27) });
    return (await cluster.find('no-copy')).text;
  };
  assert.match(await textWith('b', 5), /run "skein volume failover data"\. [^.]* last 5 ?m\w*$/);
  assert.match(await textWith('b', 50), /failover data".* last 50.*backup restore data".* last 27/);
  assert.match(await textWith('removed', 5), /until you run "skein backup restore data"/);
});

test('a backup or copy that would not bring the data back does not count', async () => {
  await using cluster = await openCluster();
  await cluster.service('db', MOUNT, 'a');
  await cluster.type('skein volume update --backup-to vault --backup-drill-check true data');
  const failure = { error: 'damaged' };
  for (const [state, targets, cause] of [
    [{ wasEmpty: true }, [VAULT], /is empty/],
    [{ drill: { failure } }, [VAULT], /drill has failed/],
    [{ maintenanceFailure: failure }, [VAULT], /check of its backups/],
    [{}, [{ ...VAULT, localTo: 'a' }], /on the same host/],
    [{}, [], /was removed/],
  ] as const) {
    cluster.outside.targets = [...targets];
    await cluster.volume(copyOn('removed'), { ...PROVEN, ...state });
    assert.match((await cluster.find('unprotected-volume')).text, cause);
    await cluster.volume(copyOn('b'), { ...PROVEN, ...state });
    assert.deepEqual(await cluster.codes(), ['outage manual-failover', 'risk no-backup']);
  }
});

test("each node's own data is reported until the user declares that it may be lost", async () => {
  await using cluster = await openCluster();
  await cluster.service('web', `${MOUNT} --mount type=bind,source=/srv/up,target=/up`, 'a', 'b');
  assert.deepEqual(await cluster.codes(), ['data-loss per-node-volume', 'risk bind-mount']);
  for (const { advice } of await cluster.findings())
    await cluster.type(advice?.split('declare that: ')[1]);
  assert.deepEqual(await cluster.codes(), ['note per-node-volume', 'note bind-mount']);
});

test('a volume that binds a directory is lost with its host, and its constraint must stay', async () => {
  await using cluster = await openCluster();
  const mount =
    'source=cal,target=/data,volume-driver=local,volume-opt=o=bind,volume-opt=device=/srv/cal';
  await cluster.service('cal', `-p 5232:5232 --constraint node.hostname==b --mount ${mount}`, 'b');
  assert.deepEqual(await cluster.codes(), ['data-loss bind-mount', 'outage single-replica']);
  assert.match((await cluster.find('single-replica')).advice ?? '', /^Keep it on this host/);
});

test('a scheduled job that is retried without limit is named, with the fix', async () => {
  await using cluster = await openCluster();
  await cluster.service('report', '--mode replicated-job --schedule @daily');
  assert.deepEqual(await cluster.codes(), ['risk endless-retries']);
  await cluster.type((await cluster.find('endless-retries')).commands?.[0]);
  assert.deepEqual(await cluster.codes(), []);
});

test("a stack's service whose replicas do not share their data is named, with the fix", async () => {
  await using cluster = await openCluster();
  const stack = '--label com.docker.stack.namespace=shop';
  await cluster.service('web', `${stack} ${MOUNT}`, 'a', 'b');
  await cluster.service('files', `${stack} --mount type=bind,source=/srv/up,target=/up`, 'a', 'a');
  await cluster.service('apart', `--yes ${stack} ${MOUNT} --replicas-max-per-node 1`, 'a', 'b');
  await cluster.service('plain', `--yes ${MOUNT}`, 'a', 'b');
  const commands = async () =>
    (await cluster.findings()).flatMap((each) =>
      each.code === 'unshared-data' ? each.commands : [],
    );
  assert.deepEqual(await commands(), [
    'skein service update --label-add com.skein.data=shared files',
    'skein service scale web=1',
    'skein service update --label-add com.skein.data=shared web',
    'skein service scale web=2 --yes',
  ]);
  for (const command of await commands()) await cluster.type(command);
  assert.deepEqual(await commands(), []);
  assert.match((await cluster.find('single-host')).advice ?? '', /host of directory \/srv\/up/);
});

test('a single worker is no outage and gets no second replica, unless a server needs it', async () => {
  await using cluster = await openCluster();
  await cluster.service('api', '', 'b');
  await cluster.service('web', '-p 8080:80 --label com.skein.depends-on.api=started', 'a', 'b');
  await cluster.service('beat', '', 'b');
  await cluster.service('tied', '--constraint node.hostname==b', 'b');
  assert.deepEqual(
    (await cluster.findings()).flatMap(({ code, name, severity, commands, compose }) =>
      code === 'single-replica' ? [[name, severity, commands, compose]] : [],
    ),
    [
      ['api', 'outage', ['skein service scale api=2'], 'deploy: { replicas: 2 }'],
      ['tied', 'risk', undefined, undefined],
      ['beat', 'note', undefined, undefined],
    ],
  );
});

test("a service at its host's address gets no second replica, and a job on one host is a risk", async () => {
  await using cluster = await openCluster();
  await cluster.service('edge', '-p mode=host,published=8080,target=80', 'b');
  const job = '--mode replicated-job --restart-condition none --label com.skein.schedule=@daily';
  await cluster.type(`skein service create --name free ${job} busybox`);
  await cluster.type(`skein service create --name tied ${job} --constraint node.id==c busybox`);
  assert.deepEqual(
    (await cluster.findings()).map(({ hosts, text, commands }) => [hosts, text, commands]),
    [
      [
        ['b'],
        'service edge starts on another host, but stays down at the address that its clients use',
        undefined,
      ],
      [
        ['c'],
        'scheduled job tied cannot run: no other active node meets its constraints (node.id==c)',
        undefined,
      ],
    ],
  );
});

test('a service on one host gets the advice that fits it', async () => {
  await using cluster = await openCluster();
  await cluster.service('spread', '', 'a', 'b');
  await cluster.service('crowded', '', 'b', 'b');
  await cluster.service('single', '-p 8080:80', 'b');
  await cluster.service('tied', '--constraint node.hostname==b', 'b');
  assert.deepEqual(
    (await cluster.findings()).map(({ text, commands }) => [text, commands]),
    [
      [
        'service crowded is down until it has started on another host',
        ['skein service restart crowded'],
      ],
      [
        'service single is down until it has started on another host',
        ['skein service scale single=2'],
      ],
      ['service tied stays down', undefined],
    ],
  );
});

test('too few managers and silent alerts are reported', async () => {
  await using cluster = await openCluster(1);
  const { hosts, commands } = await cluster.find('managers');
  assert.deepEqual([hosts, commands], [['a'], ['skein node promote b', 'skein node promote c']]);
  assert.deepEqual(await cluster.codes(), ['outage managers', 'risk heartbeat']);
  for (const [alert, command] of [
    [{ name: 'team', mutedUntil: timestampOf(Date.now() + 86_400_000) }, 'skein alert unmute team'],
    [{ only: ['quorum'] }, 'skein alert add NAME --url-file FILE'],
  ] as const) {
    cluster.outside.alerts = { alerts: [{ alert }] };
    assert.deepEqual((await cluster.find('alerts')).commands, [command]);
  }
  await using pair = await openCluster(2);
  assert.deepEqual((await pair.find('managers')).hosts, ['a', 'b']);
});

test("[VAL2] the advice for a route does not repeat its headers' values", async () => {
  await using cluster = await openCluster();
  await cluster.service('web', '--route shop.example.com:80,header=X-Key:marker', 'a', 'b');
  const finding = JSON.stringify(await cluster.find('dns'));
  assert.match(finding, /dns=managed/);
  assert.doesNotMatch(finding, /marker/);
});

test('a route needs two entry nodes, and records that can follow them', async () => {
  await using cluster = await openCluster();
  await cluster.service('web', '--route shop.example.com/api:3000', 'a', 'b');
  assert.deepEqual(await cluster.codes(), ['risk dns']);
  await cluster.type((await cluster.find('dns')).commands?.[0]);
  assert.match((await cluster.find('dns')).text, /not up to date \(conflict\)/);
  cluster.outside.dnsStatus = 'ok';
  for (const [at, node] of ['a', 'b'].entries()) {
    const [command] = (await cluster.find('dns')).commands ?? [];
    await cluster.type(command?.replace('NODE', node).replace('IP', `203.0.113.${at + 1}`));
  }
  assert.deepEqual(await cluster.codes(), ['note dns']);
  cluster.outside.entryNodes = ['a'];
  await cluster.type('skein cluster update --entry-nodes node.id==a');
  await cluster.type((await cluster.find('entry-nodes')).commands?.[0]);
  assert.match((await cluster.find('entry-nodes')).advice ?? '', /listeners/);
});

test('[VND15] the cost of copies is shown, and a pause of seconds in every minute has a fix', async () => {
  await using cluster = await openCluster();
  await cluster.service('db', MOUNT, 'a');
  await cluster.volume(copyOn('b'));
  const copies = { pause: { seconds: 4 }, dailyBytes: 3 * 2 ** 30 };
  cluster.outside.captures = { mirrorBytes: 2 ** 30, copies };
  await cluster.type('skein volume update --copy-every 5m data');
  const { severity, text } = await cluster.find('capture-cost');
  assert.deepEqual(
    [severity, text],
    [
      'note',
      'copies of volume data pause its writers for 4s each, and write 3 GiB a day to its disk',
    ],
  );
  assert.match(await cluster.type('skein volume ls --all'), /data\.skein-capture-v .*1GiB +mirror/);
  assert.match(
    await cluster.type('skein volume inspect --format json data'),
    /"copyCost": ?\{\s*"pauseSeconds": ?4,\s*"writtenBytesPerDay": ?3221225472/,
  );

  await cluster.type('skein volume update --copy-every 1m data');
  const finding = await cluster.find('long-pause');
  assert.match(`${finding.text} ${finding.advice}`, /4s in every minute .* "every: 8m"/);
  await cluster.type(/"(skein .*)"/.exec(finding.advice ?? '')?.[1]);
  assert.doesNotMatch((await cluster.codes()).join(), /long-pause|capture-cost/);
});

test('[VND15] a long or exceeded pause has the commands that move the volume into a pool', async () => {
  await using cluster = await openCluster();
  await cluster.service('db', MOUNT, 'a');
  await cluster.volume(copyOn('b'));
  await cluster.type('skein volume update --copy-every 5m data');
  const commands = [
    'skein node pool create a --size 6G',
    'skein node pool create b --size 6G',
    'skein volume move --pool data',
  ];
  cluster.outside.bytes = 3 * 2 ** 30;
  cluster.outside.captures = { copies: { pause: { nanos: 2e8 } } };
  assert.equal((await cluster.find('capture-cost')).commands, undefined);
  cluster.outside.captures = { copies: { pause: { seconds: 4 } } };
  assert.deepEqual((await cluster.find('capture-cost')).commands, commands);
  await cluster.type('skein volume update --copy-every 1m data');
  assert.deepEqual((await cluster.find('long-pause')).commands, commands);

  delete cluster.outside.captures;
  cluster.outside.abilities = { pool: {} };
  await cluster.volume({ copyFailure: { error: `a longer pause than 10s ${PAUSE_EXCEEDED}` } });
  assert.deepEqual((await cluster.find('long-pause')).commands, commands.slice(2));
});

test("[MNG18] a stack's service is named if Swarm's defaults harm it", async () => {
  await using cluster = await openCluster();
  const ofStack = '--label com.docker.stack.namespace=shop';
  const services = {
    seed: ofStack,
    stopped: ofStack,
    chosen: `${ofStack} --label com.skein.defaults=swarm`,
    periodic: `${ofStack} --restart-delay 1h`,
    plain: '',
  };
  for (const [name, flags] of Object.entries(services)) {
    await cluster.service(name, flags, 'a', 'b');
    await cluster.store.update((tx) => {
      const service = tx.services.byName(name) ?? assert.fail();
      const { id: serviceId, spec } = service;
      // A Compose file without "restart" stores no policy.
      const task = name === 'periodic' ? spec.task : { ...spec.task, restart: undefined };
      tx.services.update({ ...service, spec: { ...spec, task } });
      const ended = { desiredState: TaskState.SHUTDOWN, status: { state: TaskState.COMPLETE } };
      for (const run of name === 'stopped' ? ['x'] : ['x', 'y'])
        tx.tasks.create(Task.create({ ...ended, id: name + run, serviceId, slot: 1 }));
    });
  }
  const queue = `skein service create ${ofStack} --mount source={{.Service.Name}},target=/data`;
  await cluster.type(`${queue} --name queue rabbitmq:4`);
  await cluster.type(`${queue} --name named --hostname queue rabbitmq:4`);
  const found = (await cluster.findings()).filter(({ code }) => code === 'swarm-defaults');
  assert.deepEqual(
    found.map(({ name, compose }) => `${name} ${compose}`),
    ['queue', 'seed'].map((name) => `${name} deploy: { labels: { com.skein.defaults: compose } }`),
  );
});

test("[MNG18] an API behind a route is named if it has Swarm's defaults", async () => {
  await using cluster = await openCluster();
  const ofStack = '--label com.docker.stack.namespace=shop';
  await cluster.service('api', ofStack, 'a', 'b');
  await cluster.service('safe', `${ofStack} --label com.skein.defaults=compose`, 'a', 'b');
  await cluster.service(
    'web',
    `${ofStack} --route shop.test:80 --depends-on api --depends-on safe`,
    'a',
    'b',
  );
  const found = (await cluster.findings()).filter(({ code }) => code === 'swarm-defaults');
  assert.deepEqual(
    found.map(({ name }) => name),
    ['api'],
  );
});

test('[MNG32] a service whose visitors look private is named, and its fix works', async () => {
  await using cluster = await openCluster(3, [{ type: 'ClientAddress', name: 'public' }]);
  await cluster.service('mail', '--publish 25:25', 'a', 'b');
  await cluster.service('game', '--publish 7777:7777/udp', 'a', 'b');
  await cluster.service('admin', '--publish 127.0.0.1:8080:80', 'a', 'b');
  const named = async () =>
    (await cluster.findings())
      .filter(({ code }) => code === 'client-address')
      .map(({ severity, name }) => `${severity} ${name}`);
  assert.deepEqual(await named(), ['risk mail', 'note game']);
  await cluster.type((await cluster.find('client-address')).commands?.[0]);
  assert.deepEqual(await named(), ['note game']);
});

test('a stack gets one block, which can be pasted, unless its data is expendable', async () => {
  await using cluster = await openCluster();
  const file =
    'services: { db: { image: a, command: [x], volumes: ["data:/d"] } }\nvolumes: { data: }';
  const deploy = (block: string, flags = '-d') =>
    cluster.type(
      `skein stack deploy ${flags} --resolve-image never -c - shop`,
      `${block}\n${file}`,
    );
  const report = async (): Promise<string> => {
    const facts = await withCluster(cluster.path, readFacts);
    return reportText(facts, findingsOf(facts));
  };
  await deploy('');
  await cluster.volume({
    name: 'shop_data',
    source: 'shop_data',
    stack: 'shop',
    users: [{ service: 'shop_db', slot: 1 }],
  });
  const [block = '', ...others] = (await report()).match(/^x-skein:\n(?:.+\n)+/gm) ?? [];
  assert.match(block, /to: vault.*\n.*failover: auto/);
  assert.deepEqual(others, []);
  assert.doesNotMatch(await report(), /volume update/);
  await deploy(block);
  assert.doesNotMatch(await report(), /x-skein|volume update/);
  assert.ok(losesData(await cluster.findings()));
  await deploy('x-skein: { expendable: true }', '-d --yes');
  assert.ok(!losesData(await cluster.findings()));
});

test('the advice names only the constraints that the user wrote', async () => {
  await using cluster = await openCluster();
  const own = '--constraint engine.labels.com.skein.join==true';
  await cluster.service('db', `${MOUNT} --constraint node.hostname==a ${own}`, 'a');
  await cluster.volume({});
  assert.match((await cluster.find('no-copy')).advice ?? '', /constraints node.hostname==a, or/);
});

test('a volume that is left out in favor of a dump needs no backup of its own', async () => {
  await using cluster = await openCluster();
  await cluster.service('db', `${MOUNT} --mount source=dump,target=/dump`, 'a');
  await cluster.volume({ stack: 'shop' });
  const { settings, coverage } = VolumePolicy.create({
    settings: { backup: { to: 'vault', before: ['dump'], afterRestore: ['load'] } },
    coverage: { ownBackup: ['data', 'dump'] },
  });
  await cluster.store.update((tx) => {
    const { value } = volumeRecords.get(tx, 'v') ?? assert.fail();
    volumeRecords.create(tx, 'd', { ...value, name: 'dump' });
    updatePolicy(tx, 'dump', { settings }, () => 'of-dump');
  });
  const lost = async () =>
    (await cluster.findings())
      .filter(({ code }) => code === 'unprotected-volume')
      .map(({ name }) => name);
  assert.deepEqual(await lost(), ['data', 'dump']);
  await cluster.store.update((tx) => updatePolicy(tx, 'stack:shop', { coverage }, () => 'of-shop'));
  assert.deepEqual(await lost(), ['dump']);
  assert.match((await cluster.find('no-backup')).text, /the dump in volume dump/);
});

test("a stack's block does not repeat a target that is on the host of its data", async () => {
  await using cluster = await openCluster();
  await cluster.volume({ stack: 'shop' });
  await cluster.type('skein volume update --backup-to vault data');
  const block = async () => (await cluster.find('unprotected-volume')).stackFix?.compose ?? '';
  assert.match(await block(), /to: vault/);
  cluster.outside.targets = [{ ...VAULT, localTo: 'a' }];
  assert.match(await block(), /to: TARGET/);
});

test("[VMOV14] a stack's volumes on two hosts are a risk, and the smaller one moves if constraints allow it", async () => {
  await using cluster = await openCluster();
  const services = {
    db: { image: 'db', volumes: ['data:/data'] },
    web: { image: 'web', volumes: ['files:/files'] },
  };
  const file = { 'x-skein': { copies: 1 }, services, volumes: { data: {}, files: {} } };
  await cluster.type('skein stack deploy -d --resolve-image=never -c - shop', JSON.stringify(file));
  const capturedAt = timestampOf(Date.now());
  const store = (name: string, service: string, nodeId: string, bytes: number) =>
    cluster.store.update((tx) => {
      const place = { nodeId: 'c' };
      const record = VolumeRecord.create({
        name,
        source: name,
        stack: 'shop',
        mode: VolumeMode.FOLLOW,
        state: VolumeRecordState.BOUND,
        home: { nodeId },
        users: [{ service, slot: 1 }],
        standbys: [{ place, directory: 'copy', capturedAt, bytes }],
        startChecks: [{ place, state: StartCheckState.PASSED }],
      });
      volumeRecords[volumeRecords.get(tx, name) ? 'update' : 'create'](tx, name, record);
    });
  await store('shop_data', 'shop_db', 'b', 9);
  await store('shop_files', 'shop_web', 'b', 1);
  assert.doesNotMatch((await cluster.codes()).join(), /volumes-apart/);
  await store('shop_files', 'shop_web', 'a', 1);
  assert.deepEqual((await cluster.find('volumes-apart')).commands, [
    'skein volume move shop_files b',
  ]);
  await cluster.type('skein service update --constraint-add node.id!=b shop_web');
  const { commands = [] } = await cluster.find('volumes-apart');
  await cluster.type(`${commands[0]} --detach`);
  const moving = cluster.store.view((view) => volumeRecords.get(view, 'shop_data'));
  assert.equal(moving?.value.operation?.target?.nodeId, 'a');
  await cluster.type('skein service update --constraint-add node.id!=a shop_db');
  assert.equal((await cluster.find('volumes-apart')).severity, 'note');
});

test('nothing is said to survive the loss of a host while a node is unreachable', async () => {
  await using cluster = await openCluster();
  await cluster.service('web', '', 'a', 'b');
  const facts = await withCluster(cluster.path, readFacts);
  assert.equal(reportText(facts, findingsOf(facts)).match(/any one host dies/g)?.length, 2);
  const reason = 'b, c cannot reach TCP port 2377';
  const problems = [Problem.create({ code: 'node-unreachable', name: 'a', reason })];
  const text = reportText(facts, findingsOf({ ...facts, problems }));
  assert.match(text, /Now:\n +outage +node a: b, c cannot reach TCP port 2377/);
  assert.doesNotMatch(text, /any one host dies/);
});

test("[ANON17] the report has an anonymous volume's title, and its commands and findings have the name", async () => {
  await using cluster = await openCluster(3, [{ type: FACTS.runtime, name: 'docker' }]);
  const name = 'a'.repeat(64);
  await (
    await runAnonymous(cluster.store, 'shop_cache', 1n, 'a')
  )(name);
  await cluster.type(`skein volume update --copies 1 ${name}`);
  const facts = await withCluster(cluster.path, readFacts);
  const text = reportText(facts, findingsOf(facts));
  assert.match(text, /volume shop_cache:\/data is lost/);
  assert.doesNotMatch(text, /a{64}/);
  const finding = await cluster.find('unprotected-volume');
  for (const each of [finding.name, finding.text, finding.commands?.[0] ?? ''])
    assert.ok(each.includes(name), each);
});
