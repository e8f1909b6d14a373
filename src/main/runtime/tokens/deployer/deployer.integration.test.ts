/** A deployer's commands on the socket that `dial-stdio --as` would join, at a follower. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Config } from '@oclif/core';
import { Nodes, STEADY_LEADER } from '../../../../../test/support/nodes.ts';
import { SENT_LABEL } from '../../../../shared/client/deploy/versions.ts';
import { withNetworkTargets } from '../../../../shared/client/references.ts';
import { archivesOf } from '../../../../shared/model/data/sent-archives.ts';
import { containerOf, withContainer } from '../../../../shared/spec/edit.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import {
  VolumeRecord,
  VolumeRecordState,
  VolumeSettings,
} from '../../../../shared/wire/gen/volume_records.ts';
import { Code, connect, createToken, removeToken } from '../../../api.ts';
import { configOf } from '../../../cli/images/testing/archives.ts';
import { FakeTerminal } from '../../../cli/testing/control-socket.ts';
import { COMMANDS } from '../../../commands/index.ts';
import { Channel } from '../../../cluster/rpc/client.ts';
import { updatePolicy, volumePolicies, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { CONNECTIONS_PER_TOKEN_MAX } from '../sockets.ts';

process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';

const [KEY, OTHER_KEY] = [`SHA256:${'a'.repeat(43)}`, `SHA256:${'b'.repeat(43)}`];
const DENIED = { code: Code.PERMISSION_DENIED };
const IN_SHOP = { 'com.docker.stack.namespace': 'shop' };

const usual = (host: string, word: string): string => `
services:
  web:
    image: app
    environment: [WORD=${word}]
    secrets: [key]
    configs: [conf]
    volumes: [data:/data, /cache]
    tmpfs: /tmp
    depends_on: [db]
    x-skein: { routes: [{ host: ${host}, port: 80, tls: "off", allow: [10.0.0.0/8] }] }
  db: { image: postgres, cap_drop: [ALL], security_opt: [no-new-privileges] }
secrets: { key: { content: ${word} } }
configs: { conf: { content: ${word} } }
volumes: { data: { x-skein: { mode: pinned } } }`;

const service = (keys: string, top = '', name = 'more'): string =>
  `services: { ${name}: { image: app, ${keys} } }\n${top}`;
const label = (text: string): string => `deploy: { labels: ["${text}"] }`;
const route = (text: string): string => label(`com.skein.route.0=${text},tls=off`);
const volume = (keys: string): string => service('volumes: [v:/v]', `volumes: { v: { ${keys} } }`);
const network = (keys: string): string => service('networks: [n]', `networks: { n: { ${keys} } }`);

const sharing = (source: string): string =>
  service(
    'secrets: [k], configs: [k]',
    ['secrets', 'configs'].map((kind) => `${kind}: { k: { name: shared, ${source} } }`).join('\n'),
  );

const withVariables = (names: string): string =>
  service(`environment: [${names}], configs: [c]`, 'configs: { c: { content: a } }');

const WAYS_OUT: Readonly<Record<string, string>> = {
  'the bind mount /srv': service('volumes: [/srv:/srv:ro]'),
  'the Docker socket': service('volumes: [/var/run/docker.sock:/s]'),
  'the host access device': service('devices: [/dev/ttyUSB0]'),
  'the host access request': service('gpus: all'),
  'the host access privileged': service('privileged: true'),
  'the host access pid': service('pid: host'),
  'the host access ipc': service('ipc: host'),
  'the host access userns': service('userns_mode: host'),
  'the network host': service('network_mode: host'),
  'the capability': service('cap_add: [SYS_ADMIN]'),
  'a seccomp profile': service('security_opt: [seccomp=unconfined]'),
  'an AppArmor profile': service('security_opt: [apparmor=unconfined]'),
  'a negative oom_score_adj': service('oom_score_adj: -1'),
  'the ulimit rtprio': service('ulimits: { rtprio: 9 }'),
  'a log driver or its options': service('logging: { driver: json-file, options: { tag: a } }'),
  'a volume driver or its options': volume('driver_opts: { o: bind, device: /srv }'),
  'the volume shop_next_data': volume('external: true, name: shop_next_data'),
  'the volume shop_next_later': volume('name: shop_next_later'),
  'the volume plain': volume('external: true, name: plain'),
  'the volume shop_{{': volume('name: "shop_{{.Node.Hostname}}"'),
  'the network driver macvlan': network('driver: macvlan'),
  'a subnet': network('ipam: { config: [{ subnet: 10.99.0.0/24 }] }'),
  'the name blog_default': network('name: blog_default'),
  'the name shop_next_job': service('', '', 'next_job'),
  'the name blog_key': service('secrets: [s]', 'secrets: { s: { name: blog_key, content: a } }'),
  'a secret driver': service('secrets: [s]', 'secrets: { s: { driver: vault } }'),
  'the label com.skein.runtime=process': service(label('com.skein.runtime=process')),
  'the label com.skein.future': service(label('com.skein.future=1')),
  'the label com.skein.companion': service('labels: [com.skein.companion=1]'),
  'a dependency on service shop_next_db': service(
    label('com.skein.depends-on.shop_next_db=started'),
  ),
  'the published port :8081/tcp': service('ports: ["8081:80"]'),
  'the published port :0/tcp': service('ports: ["80"]'),
  'the DNS records of new.shop.test': service(route('new.shop.test,dns=managed')),
  'the host name blog.test': service(route('blog.test')),
  'the host name next.shop.test of another stack': service(route('next.shop.test/login')),
};

test('a deployer', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-deployer-'));
  const nodes = new Nodes(directory.path, STEADY_LEADER);
  await using running = new AsyncDisposableStack();
  for (const name of ['a', 'b']) running.defer(() => nodes.stop(name));
  const leader = await nodes.start('a');
  await nodes.start('b', await nodes.joinWith('manager', leader));
  await nodes.becomes('b', NodeRole.MANAGER);
  const root = nodes.socket('a');
  using admin = connect(root);
  using channel = new Channel({ to: 'socket', path: nodes.socket('b') });
  async function open(name: string, sshKey = ''): Promise<string> {
    const paths = channel.service('TokenSockets').Open({ name, sshKey });
    const first = await paths[Symbol.asyncIterator]().next();
    return first.done === true ? assert.fail() : first.value.path;
  }
  const config = await Config.load(join(import.meta.dirname, '../../../../..'));
  async function skein(
    socket: string,
    id: keyof typeof COMMANDS,
    ...words: string[]
  ): Promise<string> {
    const Command = await COMMANDS[id]();
    const terminal = new FakeTerminal();
    await Object.assign(new Command([`--socket=${socket}`, ...words], config), { terminal }).run();
    return terminal.stderr + terminal.stdout;
  }
  function deploy(
    socket: string,
    text: string,
    stack = 'shop',
    ...flags: string[]
  ): Promise<string> {
    const file = join(directory.path, 'compose.yaml');
    writeFileSync(file, text);
    return skein(socket, 'stack:deploy', '--detach', '-c', file, ...flags, stack);
  }
  const stored = async (name: string) =>
    (await admin.control.ListServices({ filters: { names: [name] } })).services[0] ??
    assert.fail(name);

  await deploy(root, usual('next.shop.test', 'private'), 'shop_next');
  const settings = { name: 'ci', role: 'deployer', stack: 'shop', sshKey: KEY } as const;
  await createToken(admin, {
    ...settings,
    hosts: ['*.Shop.test', ':8080'],
    imagesFrom: ['staging'],
  });
  const ci = await open('ci', KEY);
  using deployer = connect(ci);
  const refused = (text: string, what: string) =>
    assert.rejects(
      deploy(ci, text),
      ({ message }: Error) => message.includes(`may not add or change ${what}`),
      what,
    );

  await t.test('[MNG100] keeps its version of an external secret and config', async () => {
    await createToken(admin, { name: 'mail', role: 'deployer', stack: 'mail' });
    const mail = await open('mail');
    const user = sharing('external: true');
    await deploy(root, sharing('content: first'), 'infra');
    await assert.rejects(deploy(mail, user, 'mail'), /secret shared not found/);
    for (const content of ['second', 'third']) {
      await deploy(root, user, 'mail');
      const { spec } = await stored('mail_more');
      assert.doesNotMatch(await deploy(mail, user, 'mail'), /superseded/);
      await deploy(root, sharing(`content: ${content}`), 'infra');
      const printed = await deploy(mail, user, 'mail');
      assert.match(printed, /superseded version of the external secret shared;/);
      assert.match(printed, /superseded version of the external config shared;/);
      assert.deepEqual((await stored('mail_more')).spec, spec);
    }
    for (const stack of ['mail', 'infra']) await skein(root, 'stack:rm', stack);
    await removeToken(admin, 'mail');
  });

  await t.test("[MNG106] a viewer's diff compares only the names of variables", async () => {
    await createToken(admin, { name: 'reader', role: 'viewer' });
    const reader = await open('reader');
    await deploy(root, withVariables('PW=a'), 'seen');
    const path = join(directory.path, 'compose.yaml');
    const same = await skein(reader, 'stack:diff', '-c', path, 'seen');
    assert.match(same, /variables .* were not compared.*\nno changes found; not compared: /);
    assert.doesNotMatch(await skein(root, 'stack:diff', '-c', path, 'seen'), /not compared/);
    writeFileSync(path, withVariables('PW=a, NEW=b'));
    const changed = await skein(reader, 'stack:diff', '-c', path, 'seen');
    assert.deepEqual(changed.match(/env: .*/g), ['env: add NEW']);
    await skein(root, 'stack:rm', 'seen');
    await removeToken(admin, 'reader');
  });

  await t.test('[TOK24] [TOK21] deploys and reads its stack, under its own name', async () => {
    for (const word of ['one', 'two']) await deploy(ci, usual('www.shop.test', word));
    const { specVersion } = await stored('shop_web');
    await deploy(ci, usual('www.shop.test', 'two'));
    assert.deepEqual((await stored('shop_web')).specVersion, specVersion);
    assert.match(await skein(root, 'events', '--service=shop_web'), /service update.* by token ci/);
    const [own, other] = [(await stored('shop_web')).id, (await stored('shop_next_web')).id];
    await assert.rejects(deployer.runs.CreateRun({ serviceId: own }), {
      code: Code.FAILED_PRECONDITION,
    });
    await assert.rejects(deployer.runs.CreateRun({ serviceId: other }), { code: Code.NOT_FOUND });
    await assert.rejects(
      deployer.runs.CreateRun({ serviceId: own, image: '127.0.0.1:7949/blog/web' }),
      DENIED,
    );
    const { spec } = await stored('shop_web');
    const named = (name: string) => ({ ...spec, annotations: { ...spec.annotations, name } });
    const runOf = (given: typeof spec) => deployer.runs.CreateRun({ serviceId: own, spec: given });
    await assert.rejects(runOf(spec), { code: Code.FAILED_PRECONDITION });
    await assert.rejects(runOf(withContainer(spec, { capabilityAdd: ['CAP_SYS_ADMIN'] })), DENIED);
    await assert.rejects(runOf(named('shop_next_web')), { code: Code.NOT_FOUND });
    await assert.rejects(runOf(named('blog_new')), DENIED);
    await assert.rejects(deployer.runs.RemoveRun({ serviceId: own }), /not a one-off command/);
    for (const id of [
      'service:ls',
      'task:ls',
      'network:ls',
      'secret:ls',
      'config:ls',
      'volume:ls',
      'route:ls',
      'events',
    ] as const) {
      const text = await skein(ci, id);
      assert.match(text, /shop_/, id);
      assert.doesNotMatch(text, /next/, id);
    }
    await skein(ci, 'service:ps', 'shop_web');
    await skein(ci, 'problems');
  });

  await t.test('[TOK21] has the releases of its own stack only', async () => {
    await skein(ci, 'stack:rollback', '--detach', 'shop', '1');
    assert.deepEqual(containerOf((await stored('shop_web')).spec).env, ['WORD=one']);
    assert.match(await skein(ci, 'stack:history', 'shop'), /token ci/);
    const { releases, edge } = deployer;
    await releases.ListReleases({ stack: 'staging' });
    await assert.rejects(releases.GetRelease({ stack: 'staging', number: 1 }), DENIED);
    await assert.rejects(releases.ListReleases({ stack: 'shop_next' }), DENIED);
    // The call is allowed, but staging has no release.
    await assert.rejects(releases.ListBuildArguments({ stack: 'staging', number: 1 }), {
      code: Code.NOT_FOUND,
    });
    await assert.rejects(releases.ListBuildArguments({ stack: 'shop_next', number: 1 }), DENIED);
    await assert.rejects(releases.LockStack({ stack: 'shop_next', lockId: 'a' }), DENIED);
    const { id: serviceId } = await stored('shop_next_web');
    await assert.rejects(edge.ListRouteChecks({ serviceId }), { code: Code.NOT_FOUND });
  });

  await t.test('[TOK21] [TOK23] each way out of the stack is refused', async () => {
    for (const [what, text] of Object.entries(WAYS_OUT)) await refused(text, what);
    await assert.rejects(stored('shop_more'));
  });

  await t.test("[TOK21] another stack's objects are refused by their IDs too", async () => {
    const { control, volumes, tokens } = deployer;
    const { id: serviceId, spec: theirs, meta } = await stored('shop_next_web');
    const labels = {
      ...IN_SHOP,
      'com.skein.route.0': 'a.shop.test,auth-basic=shop_next_key',
      'com.skein.route.1': 'b.shop.test,auth-forward=http://shop_next_web',
      'com.skein.route.2': 'c.shop.test,auth-forward=http://auth.test',
    };
    const spec = { ...theirs, annotations: { name: 'shop_copy', labels } };
    for (const what of [
      'secret shop_next_key, forward.*next_web.*auth.test',
      'config shop_next_conf',
      'network shop_next_default',
    ]) {
      await assert.rejects(control.CreateService({ spec }), new RegExp(what));
    }
    await assert.rejects(
      tokens.GetSpecApproval({
        spec: { ...spec, annotations: { name: 'shop_a', labels: IN_SHOP } },
      }),
      /the secret shop_next_key/,
    );
    const { registries } = deployer;
    await registries.PullServiceImage({ spec: (await stored('shop_db')).spec });
    for (const each of [
      spec,
      { ...theirs, annotations: { ...theirs.annotations, labels: IN_SHOP } },
    ])
      await assert.rejects(registries.PullServiceImage({ spec: each }), DENIED);
    await assert.rejects(
      control.CreateService({ spec: { annotations: { name: 'shop_a' } } }),
      /not in that stack/,
    );
    const {
      secrets: [secret],
      configs: [conf],
    } = containerOf(theirs);
    for (const call of [
      () => control.UpdateService({ serviceId, serviceVersion: meta.version, spec }),
      () => control.RemoveService({ serviceId }),
      () =>
        control.UpdateSecret({
          secretId: secret?.secretId,
          spec: { annotations: spec.annotations },
        }),
      () =>
        control.UpdateConfig({ configId: conf?.configId, spec: { annotations: spec.annotations } }),
      () => control.RemoveSecret({ secretId: secret?.secretId }),
      () => control.RemoveConfig({ configId: conf?.configId }),
      () => control.RemoveNetwork({ networkId: theirs.task.networks[0]?.target }),
    ]) {
      await assert.rejects(call, { code: Code.NOT_FOUND });
    }
    await assert.rejects(volumes.SetMode({ name: 'shop_next_data' }), DENIED);
    await assert.rejects(
      volumes.SetSettings({ name: 'shop_data', settings: { backup: { to: 'a' } } }),
      DENIED,
    );
    await assert.rejects(control.ListClusters({}), DENIED);
    await assert.rejects(tokens.CreateToken({ name: 'wider', role: 'admin' }), DENIED);
  });

  await t.test('[BAK74] has one call of backups, which no lower role has', async () => {
    const { backups } = deployer;
    const request = { recordIds: ['unknown'] };
    await assert.rejects(backups.CreateDeployerBackup(request), /not found in stack shop$/);
    await assert.rejects(backups.CreateDeployerBackup({ ...request, stack: 'shop_next' }), DENIED);
    for (const call of [
      backups.CreateBackup,
      backups.CreateTarget,
      backups.ListTargets,
      backups.RemoveTarget,
      backups.ListBackups,
      backups.Check,
      backups.GetKeys,
      backups.Restore,
      backups.FinishRestore,
      backups.Resume,
    ])
      await assert.rejects(call({}), DENIED);
    await leader.manager?.store.update((tx) => {
      for (const name of ['shop_kept', 'shop_plain']) {
        const fields = { name, source: name, stack: 'shop', state: VolumeRecordState.BOUND };
        volumeRecords.create(tx, name, VolumeRecord.create(fields));
      }
      const toVault = VolumeSettings.create({ backup: { to: 'vault' } });
      updatePolicy(tx, 'shop_kept', { settings: toVault }, () => 'policy');
    });
    // Only a request that is allowed gets as far as the target, which this cluster lacks.
    await assert.rejects(skein(ci, 'backup:create', 'shop_kept'), /target "?vault"? not found/);
    await assert.rejects(skein(ci, 'backup:create', 'shop_plain'), /it has no backup settings/);
    await assert.rejects(
      skein(ci, 'backup:create', '--target=other', 'shop_kept'),
      /may use only its target vault/,
    );
    await leader.manager?.store.update((tx) => {
      for (const id of ['shop_kept', 'shop_plain']) volumeRecords.remove(tx, id);
      volumePolicies.remove(tx, 'policy');
    });
    for (const [role, stack, code] of [
      ['viewer', '', Code.PERMISSION_DENIED],
      ['viewer', 'shop', Code.PERMISSION_DENIED],
      ['operator', '', Code.PERMISSION_DENIED],
      ['operator', 'shop', Code.PERMISSION_DENIED],
      ['admin', '', Code.NOT_FOUND],
    ] as const) {
      const name = `backup-${role}${stack}`;
      await createToken(admin, { name, role, stack });
      using other = connect(await open(name));
      const call = other.backups.CreateDeployerBackup({ ...request, stack: 'shop' });
      await assert.rejects(call, { code }, name);
      await removeToken(admin, name);
    }
  });

  await t.test('[TOK21] runs the images of its stack and of --images-from', async () => {
    const commit = async ({ images }: typeof admin, name: string, architecture: string) =>
      (await images.Commit({ name, configs: [configOf([], architecture)] })).image?.reference ?? '';
    const approve = async (image: string) =>
      deployer.tokens.GetSpecApproval({
        spec: withContainer((await stored('shop_db')).spec, { image }),
      });
    await approve(await commit(deployer, 'shop/web', 'amd64'));
    await approve(await commit(admin, 'staging/web', 'arm64'));
    await assert.rejects(commit(deployer, 'blog/web', 'amd64'), DENIED);
    const theirs = await commit(admin, 'blog/web', 's390x');
    const value = { image: 'registry.test/blog', pullOptions: { registryAuth: 'login' } };
    const spec = {
      mode: { case: 'replicated', value: {} },
      task: { runtime: { case: 'container', value } },
    } as const;
    await admin.control.CreateService({ spec: { ...spec, annotations: { name: 'blog' } } });
    for (const image of [
      theirs,
      theirs.replace('blog', 'shop'),
      'localhost:7949/blog/web',
      'ab12',
      'registry.test/blog:2',
    ]) {
      await assert.rejects(approve(image), DENIED, image);
    }
    assert.doesNotMatch(await skein(ci, 'image:ls'), /blog/);

    await admin.control.CreateService({
      spec: { ...spec, annotations: { name: 'shop_pull', labels: IN_SHOP } },
    });
    assert.doesNotMatch(await skein(ci, 'service:inspect', 'shop_pull'), /login/);
    for (const [image, login] of [
      ['registry.test/blog:2', 'login'],
      ['other.test/blog', undefined],
    ]) {
      await skein(ci, 'service:update', '--detach', `--image=${image}`, 'shop_pull');
      assert.equal(containerOf((await stored('shop_pull')).spec).pullOptions?.registryAuth, login);
    }
  });

  await t.test("[TOK22] keeps an admin's settings only as they are", async () => {
    const text = service(
      `volumes: [/srv:/srv:ro, /run/docker.sock:/s], networks: [n], user: one, deploy: { replicas: 0, labels: [com.skein.docker-socket=read-only] }`,
      'networks: { n: { external: true, name: shop_next_default } }',
    );
    await deploy(root, text);
    await deploy(ci, text.replace('one', 'two'));
    assert.equal(containerOf((await stored('shop_more')).spec).user, 'two');
    await refused(text.replace(':ro', ''), 'the bind mount');
    await refused(text.replace('com.skein.docker-socket', 'a'), 'the Docker socket');
    await refused(
      text.replace('replicas: 0', 'placement: { constraints: [node.role==manager] }'),
      'the bind mount',
    );
    await refused(text.replace('[n]', '{ n: { aliases: [db] } }'), 'the network');
    await refused(text.replace('more', 'copy'), 'the label');
    await deploy(root, service(''));
    await assert.rejects(skein(ci, 'service:rollback', '--detach', 'shop_more'), /the bind mount/);
    await assert.rejects(
      deployer.operator.RollbackService({ serviceId: (await stored('shop_more')).id }),
      DENIED,
    );
  });

  await t.test('[TOK32] restores a service that it has pruned, with a new network', async () => {
    const keys = 'volumes: [/srv:/srv:ro], networks: [own], deploy: { replicas: 0 }';
    await deploy(root, service(keys, 'networks: { own: {} }', 'pruned'));
    const { id: serviceId, spec } = await stored('shop_pruned');
    const { control, releases, tokens } = deployer;
    const networkId = spec.task.networks[0]?.target;
    const { network: old } = await control.GetNetwork({ networkId });
    const on = (id = '') => withNetworkTargets(spec, () => id);
    const lock = { stack: 'shop', lockId: 'mine', action: 'deploy' };
    await releases.LockStack(lock);
    await control.RemoveService({ serviceId });
    await control.RemoveNetwork({ networkId });
    // As in a plan, a read comes first, for which the follower catches up.
    await control.ListNetworks({});
    await tokens.GetSpecApproval({ spec: on('new-1') });
    await assert.rejects(tokens.GetSpecApproval({ spec: on('new-1'), isLater: true }), DENIED);
    const restored = on((await control.CreateNetwork({ spec: old?.spec })).network?.id);
    const { service: again } = await control.CreateService({ spec: restored });
    await control.RemoveService({ serviceId: again?.id });
    await releases.UnlockStack(lock);
    await assert.rejects(control.CreateService({ spec: restored }), /the bind mount/);
  });

  await t.test('[DNS9] a host stays managed, and those of other stacks are hidden', async () => {
    await deploy(root, service(route('theirs.test,dns=managed')), 'theirs');
    await deploy(root, service(route('dns.shop.test,dns=managed')));
    await deploy(ci, service(route('dns.shop.test:81,dns=managed')));
    const { hosts } = await deployer.dns.ListHosts({});
    assert.deepEqual(
      hosts.map(({ host }) => host),
      ['dns.shop.test'],
    );
    await assert.rejects(deployer.dns.AdoptHost({ host: 'dns.shop.test' }), DENIED);
    await assert.rejects(deployer.dns.ListProviders({}), DENIED);
  });

  await t.test('[TOK23] a host name of the stack can move to another service', async () => {
    await deploy(root, service(route('own.test')));
    await deploy(await open('ci'), service(route('own.test'), '', 'renamed'), 'shop', '--prune');
    const { spec } = await stored('shop_renamed');
    await deployer.tokens.GetSpecApproval({
      spec: { ...spec, endpoint: { ports: [{ publishedPort: 8080 }] } },
    });
    await assert.rejects(
      skein(ci, 'stack:rm', '--volumes', '--yes', 'shop'),
      /needs the role admin/,
    );
    await stored('shop_renamed');
    await skein(ci, 'stack:rm', 'shop');
  });

  await t.test('[TOK21] [REM12] sends the files of a directory', async () => {
    // On a manager's own socket, only a directory that has its volume is sent.
    const own = 'volumes: { dir-conf: { labels: [com.skein.directory=0:0:755] } }';
    await deploy(ci, service('volumes: [dir-conf:/conf]', own, 'files'));
    mkdirSync(join(directory.path, 'conf'));
    writeFileSync(join(directory.path, 'conf/a'), 'a');
    await deploy(ci, service('volumes: [./conf:/conf]', '', 'files'));
    const { spec } = await stored('shop_files');
    assert.deepEqual([...archivesOf(containerOf(spec)).keys()], ['/conf']);
    const { ListSentArchives, GetSentPreview } = deployer.consequences;
    const [{ outline } = assert.fail()] = (await ListSentArchives({ stack: 'shop' })).archives;
    assert.deepEqual((await GetSentPreview({ volume: 'shop_dir-conf', outline })).failures, []);
    await assert.rejects(ListSentArchives({ stack: 'blog' }), DENIED);
    await assert.rejects(GetSentPreview({ volume: 'blog_dir-conf', outline }), DENIED);
  });

  await t.test('[TOK31] [RLS100] [RLS102] cannot fill the memory of a small manager', async () => {
    const store = leader.manager?.store ?? assert.fail();
    // Its budget is 100 kB.
    const description = { resources: { memoryBytes: 1_000_000 } };
    const small = Node.create({ id: 'small', role: NodeRole.MANAGER, description });
    const spec = { ...small.spec, desiredRole: NodeRole.MANAGER };
    await store.update((tx) => tx.nodes.create({ ...small, spec }));
    const sent = { 'com.docker.stack.namespace': 'blog', [SENT_LABEL]: './a' };
    const send = (bytes: number): Promise<string> => {
      writeFileSync(join(directory.path, 'conf/a'), randomBytes(bytes));
      return deploy(ci, service('volumes: [./conf:/conf]', '', 'files'));
    };
    const annotations = { name: 'blog_file-a', labels: sent };
    await admin.control.CreateSecret({ spec: { annotations, data: randomBytes(50_000) } });
    for (let count = 0; count < 4; count += 1) assert.doesNotMatch(await send(21_000), /expire/);
    assert.match(await send(21_000), /releases? [\d, ]+ of stack shop expires? early/);
    assert.match(await skein(ci, 'stack:history', 'shop'), /, expired/);
    const { releases } = await admin.releases.ListReleases({ stack: 'shop' });
    const number = String(releases.find(({ expired }) => expired)?.number);
    await assert.rejects(skein(ci, 'stack:rollback', 'shop', number), /has expired/);
    await assert.rejects(send(70_000), /build the files into the image/);
    assert.deepEqual((await admin.releases.ListReleases({ stack: 'shop' })).releases, releases);

    const request = { stack: 'blog', addedBytes: 30_000 };
    await assert.rejects(deployer.releases.MakeRoom(request), DENIED);
    await createToken(admin, { name: 'blog', role: 'deployer', stack: 'blog' });
    using blog = connect(await open('blog'));
    assert.notDeepEqual((await admin.releases.GetRoom(request)).expiring, []);
    assert.deepEqual((await blog.releases.GetRoom(request)).expiring, []);
    assert.equal((await blog.releases.GetRoom(request)).othersExpire, true);
    assert.equal((await blog.releases.GetRoom({ ...request, addedBytes: 0 })).othersExpire, false);

    const own = 'volumes: { dir-conf: { labels: [com.skein.directory=0:0:755] } }';
    await deploy(root, service('volumes: [dir-conf:/conf]', own, 'files'), 'blog');
    writeFileSync(join(directory.path, 'conf/a'), randomBytes(30_000));
    const text = service('volumes: [./conf:/conf]', '', 'files');
    const planned = await deploy(await open('blog'), text, 'blog', '--dry-run');
    assert.match(planned, /old releases of other stacks expire early/);
    assert.doesNotMatch(planned, /shop/);

    const labels = { 'com.docker.stack.namespace': 'blog' };
    const create = (name: string, more = {}) =>
      blog.control.CreateSecret({
        spec: { annotations: { name, labels: { ...labels, ...more } }, data: randomBytes(20_000) },
      });
    const FULL = { code: Code.RESOURCE_EXHAUSTED };
    await create('blog_a');
    await assert.rejects(create('blog_b'), FULL);
    const { secret = assert.fail() } = await create('blog_c', sent);
    const relabelled = { annotations: { name: 'blog_c', labels } };
    const target = { secretId: secret.id, secretVersion: secret.meta.version };
    await assert.rejects(blog.control.UpdateSecret({ ...target, spec: relabelled }), FULL);
    await store.update((tx) => tx.nodes.remove('small'));
  });

  await t.test('[TOK21] runs no task as a process of a host', async () => {
    const description = { engine: { plugins: [{ type: 'Runtime', name: 'process' }] } };
    await leader.manager?.store.update((tx) =>
      tx.nodes.create(Node.create({ id: 'plain', description })),
    );
    await assert.rejects(deploy(ci, service('')), /may only run containers/);
    await deploy(ci, service(label('com.skein.runtime=docker')));
  });

  await t.test(
    '[TOK24] a socket has the rights of its token, for as long as that exists',
    async () => {
      using inner = new Channel({ to: 'socket', path: ci });
      await assert.rejects(
        Array.fromAsync(inner.service('TokenSockets').Open({ name: 'ci' })),
        DENIED,
      );
      await assert.rejects(
        createToken(admin, { ...settings, name: 'twin' }),
        /token ci has this SSH key/,
      );
      await assert.rejects(createToken(admin, { name: 'all', role: 'deployer' }), /needs a stack/);
      await removeToken(admin, 'ci');
      await createToken(admin, { name: 'ci', role: 'viewer', sshKey: OTHER_KEY });
      await assert.rejects(open('ci', KEY), /has been removed/);
      await assert.rejects(deployer.control.ListServices({}), { code: Code.UNAUTHENTICATED });
      const viewer = await open('ci', OTHER_KEY);
      assert.doesNotMatch(await skein(viewer, 'service:inspect', 'shop_next_web'), /WORD=private/);
      await assert.rejects(skein(viewer, 'service:rm', 'shop_next_web'));
      for (let count = 1; count < CONNECTIONS_PER_TOKEN_MAX; count += 1) await open('ci');
      await assert.rejects(open('ci'), { code: Code.RESOURCE_EXHAUSTED });
    },
  );
});
