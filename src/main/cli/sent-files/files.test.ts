/** Relative bind mounts, from a directory on disk to the control service over a store in memory. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { apply } from '../../../shared/client/deploy/apply/apply.ts';
import { DIFFERENCES } from '../../../shared/client/deploy/compose/compose-differences.ts';
import { planDeploy } from '../../../shared/client/deploy/plan/plan.ts';
import { limitedTo } from '../../../shared/client/deploy/plan/selection.ts';
import { removeStack } from '../../../shared/client/deploy/remove.ts';
import { unchecked } from '../../../shared/client/service-writes.ts';
import { unpackArchive } from '../../../shared/host/file-archive.ts';
import { ARCHIVES_CONSTRAINT, archivesOf } from '../../../shared/model/data/sent-archives.ts';
import { withFailedUpdateUndone } from '../../../shared/model/services/updated-service.ts';
import { ListServicesResponse } from '../../../shared/wire/gen/control.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { DOCKER_LABEL } from '../../../shared/stack/labels.ts';
import { MountType } from '../../../shared/wire/gen/types.ts';
import { VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { settingsOf, volumeRecords } from '../../workloads/volumes/stored.ts';
import { withCluster } from '../connection.ts';
import { reportDangers } from '../confirm.ts';
import { planOf } from '../present/plan.ts';
import { desiredStack } from '../stack-files.ts';
import { planStack } from '../deploy/stack-plan.ts';
import { FakeTerminal, openControlSocket } from '../testing/control-socket.ts';
import { volumeKeyOf } from './bind-sources.ts';
import { deployedFilesNotes } from './run-files.ts';

const UP_TO_DATE = 'nothing to change: the cluster is up to date\n';

/** Services by name, each with its mounts. */
const stackWith = (services: Readonly<Record<string, readonly unknown[]>>, more = {}): string =>
  JSON.stringify({
    services: Object.fromEntries(
      Object.entries(services).map(([name, volumes]) => [name, { image: 'a', volumes }]),
    ),
    ...more,
  });

const application = (name: string): string =>
  fs.readFileSync(
    join(import.meta.dirname, '../../../../test/fixtures/applications', name),
    'utf8',
  );

async function open(t: TestContext) {
  const root = fs.mkdtempSync(join(tmpdir(), 'skein-binds-'));
  const socket = await openControlSocket();
  t.after(async () => {
    await socket[Symbol.asyncDispose]();
    fs.rmSync(root, { recursive: true });
  });
  const { store } = socket;
  const container = (service: string) =>
    containerOf(
      store.view((view) => view.services.byName(`shop_${service}`))?.spec ?? assert.fail(),
    );
  const laptop = (name: string) => {
    const pathOf = (path: string): string => join(root, name, path);
    const write = (path: string, data: string | Buffer, mode = 0o644): void => {
      fs.mkdirSync(dirname(pathOf(path)), { recursive: true });
      fs.writeFileSync(pathOf(path), data);
      fs.chmodSync(pathOf(path), mode);
    };
    /** Resolves with the warnings and the plan. */
    async function deploy(text: string, isRemote = true, only: string[] = []): Promise<string> {
      write('compose.yaml', text);
      const terminal = new FakeTerminal();
      const files = { 'compose-file': [pathOf('compose.yaml')], profile: [], strict: false };
      const flags = { prune: false, 'resolve-image': 'never', 'dry-run': false, isRemote } as const;
      return withCluster(socket.path, async (cluster) => {
        const written = await desiredStack('shop', files, terminal, { cluster, fetch: 'always' });
        const limited = await limitedTo(cluster, written, only);
        const { plan } = await planStack(cluster, limited, flags, terminal);
        reportDangers(plan, {}, terminal);
        await apply(cluster, plan);
        return terminal.stderr + planOf(plan.changes);
      });
    }
    return { pathOf, write, deploy };
  };
  return {
    ...laptop('one'),
    laptop,
    store,
    socketPath: socket.path,
    remove: () => withCluster(socket.path, (cluster) => removeStack(cluster, 'shop')),
    mounts: (service: string): readonly string[] =>
      container(service).mounts.map(({ type, source, target, readonly }) =>
        [type === MountType.TMPFS ? 'tmpfs' : source, target, readonly ? 'ro' : 'rw'].join(':'),
      ),
    /** By target: the owner, the mode and the stored data. */
    files: (service: string) =>
      Object.fromEntries(
        container(service).secrets.map(({ secretId, target }) => {
          const { name, uid, mode } = target?.value ?? assert.fail();
          const { spec } = store.view((view) => view.secrets.get(secretId)) ?? assert.fail();
          const data = Buffer.from(spec.data).toString('latin1');
          return [name, `${uid} ${mode.toString(8)} ${spec.templating?.name ?? 'plain'} ${data}`];
        }),
      ),
    /** By target: the path, kind, mode and data of each entry. */
    archives: (service: string) =>
      Object.fromEntries(
        Array.from(archivesOf(container(service)), ([target, parts]) => {
          const data = parts.map(
            ({ secretId }) =>
              store.view((view) => view.secrets.get(secretId))?.spec.data ?? assert.fail(),
          );
          const entries = unpackArchive(Buffer.concat(data)).map((each) =>
            [each.path, each.kind, each.mode.toString(8), Buffer.from(each.data)].join(' '),
          );
          return [target, entries];
        }),
      ),
    constraints: (service: string) =>
      store.view((view) => view.services.byName(`shop_${service}`))?.spec.task.placement
        ?.constraints,
    secretCount: (): number => store.view((view) => [...view.secrets.all()].length),
  };
}

test('[REM4] [REM7] Gitea with Postgres deploys unchanged, with a volume for each directory', async (t) => {
  const { deploy, mounts, pathOf } = await open(t);
  fs.mkdirSync(pathOf('gitea'), { recursive: true });
  assert.deepEqual((await deploy(application('gitea.yaml'))).split('\n').slice(0, 7), [
    `Note: unlike Compose: ${DIFFERENCES['new-container'].text}`,
    'create mount ./gitea',
    '    use volume shop_dir-gitea: the directory is empty on this machine',
    '    writable at /data in shop_server',
    'create mount ./postgres',
    '    use volume shop_dir-postgres: the directory is missing on this machine',
    '    writable at /var/lib/postgresql/data in shop_db',
  ]);
  assert.deepEqual(mounts('server'), [
    'shop_dir-gitea:/data:rw',
    '/etc/timezone:/etc/timezone:ro',
    '/etc/localtime:/etc/localtime:ro',
  ]);
  assert.deepEqual(mounts('db'), ['shop_dir-postgres:/var/lib/postgresql/data:rw']);
  assert.equal(await deploy(application('gitea.yaml')), UP_TO_DATE);
});

test('[REM4] [REM6] WordPress with MariaDB deploys unchanged, and a changed file updates only its service', async (t) => {
  const { deploy, write, mounts, files, store } = await open(t);
  write('uploads.ini', 'size=1');
  write('initdb/1.sql', 'select 1');
  assert.deepEqual((await deploy(application('wordpress.yaml'))).split('\n'), [
    `Note: unlike Compose: ${DIFFERENCES['new-container'].text}`,
    `Note: unlike Compose (shop_wordpress, shop_db): ${DIFFERENCES['files-copied'].text}`,
    'create mount ./uploads.ini',
    '    send 1 file (6B)',
    '    writable at /usr/local/etc/php/conf.d/uploads.ini in shop_wordpress',
    'create mount ./db_data',
    '    use volume shop_dir-db_data: the directory is missing on this machine',
    '    writable at /var/lib/mysql in shop_db',
    'create mount ./initdb',
    '    send 1 file (8B)',
    '    read-only at /docker-entrypoint-initdb.d in shop_db',
    'create network shop_default',
    'create service shop_db',
    'create service shop_wordpress',
    '    open *:8080->80/tcp to everyone',
    '',
  ]);
  assert.deepEqual(mounts('db'), [
    'shop_dir-db_data:/var/lib/mysql:rw',
    'tmpfs:/docker-entrypoint-initdb.d:ro',
  ]);
  assert.deepEqual(
    store.view((view) => [...view.configs.all()]),
    [],
  );
  assert.equal(await deploy(application('wordpress.yaml')), UP_TO_DATE);
  write('uploads.ini', 'size=2');
  assert.deepEqual((await deploy(application('wordpress.yaml'))).match(/^\w.*/gm), [
    'update mount ./uploads.ini',
    'update service shop_wordpress',
  ]);
  assert.deepEqual(files('wordpress'), {
    '/usr/local/etc/php/conf.d/uploads.ini': '0 644 plain size=2',
  });
});

test('[REM6] a directory keeps its tree, names, bytes and permissions', async (t) => {
  const { deploy, write, pathOf, mounts, files, laptop } = await open(t);
  const fill = (put: typeof write, mode: number): void => {
    put('site/run.sh', 'exit', mode | 0o111);
    put('site/a/b/ü, {{x}}:"\n', Buffer.from([0, 255, 10]), mode);
    put('site/empty', '', mode);
    put('site/key', 'secret', 0o600);
    put('site/link', 'exit', mode | 0o111);
    put('site/cache/large', Buffer.alloc(600_000));
  };
  const other = laptop('two');
  fill(write, 0o644);
  fill(other.write, 0o664);
  fs.rmSync(pathOf('site/link'));
  fs.symlinkSync('run.sh', pathOf('site/link'));
  for (const at of [pathOf, other.pathOf]) fs.mkdirSync(at('site/{{none'));
  const volumes = ['./site/:/site/:ro', '/site/cache'];
  const text = JSON.stringify({ services: { web: { image: 'a', user: '70:70', volumes } } });
  await deploy(text);
  assert.deepEqual(files('web'), {
    '/site/a/b/ü, {{x}}:"\n': '70 444 plain \0\u00FF\n',
    '/site/empty': '70 444 golang {{""}}',
    '/site/key': '70 400 plain secret',
    '/site/link': '70 555 plain exit',
    '/site/run.sh': '70 555 plain exit',
  });
  assert.deepEqual(mounts('web'), [
    'tmpfs:/site:ro',
    'tmpfs:/site/{{"{{"}}none:ro',
    ':/site/cache:rw',
  ]);
  assert.equal(await other.deploy(text), UP_TO_DATE);
});

test('[REM21] old versions and deleted files are kept for one rollback, also without --prune', async (t) => {
  const { deploy, write, pathOf, secretCount, remove } = await open(t);
  for (let round = 0; round < 4; round += 1) {
    fs.rmSync(pathOf('conf'), { recursive: true, force: true });
    write('conf/same', `version ${round}`);
    write(`conf/only-${round}`, 'x');
    await deploy(stackWith({ web: ['./conf:/conf:ro'] }));
    assert.equal(secretCount(), round === 0 ? 2 : 4);
  }
  fs.rmSync(pathOf('conf/only-3'));
  assert.match(await deploy(stackWith({ web: ['./conf:/conf:ro'] })), /^update mount \.\/conf\n/);
  await remove();
  assert.equal(secretCount(), 0);
});

test('[REM6] the plan names what changes in a read-only directory, and .git is not sent', async (t) => {
  const { deploy, write, pathOf } = await open(t);
  const text = stackWith({ web: ['./small:/s:ro', './large:/l:ro'] });
  const writeBoth = (path: string, data: string): void =>
    ['small', 'large'].forEach((name) => write(`${name}/${path}`, data));
  write('large/blob', Buffer.alloc(600_000));
  for (const path of ['a', 'b', 'c']) writeBoth(path, '1');
  await deploy(text);
  for (const path of ['HEAD', 'objects/a', 'refs/.keep'])
    writeBoth(`.git/${path}`, 'ref: refs/heads/main\n');
  assert.equal(await deploy(text), UP_TO_DATE);
  writeBoth('a', '2');
  for (const path of ['small/b', 'large/b']) fs.rmSync(pathOf(path));
  assert.equal((await deploy(text)).match(/replace a\n +delete b\n/g)?.length, 2);
});

test('[REM4] [REM22] every source that cannot be sent is refused with its cause, before any change', async (t) => {
  const { deploy, write, pathOf, secretCount } = await open(t);
  write('fine', 'x');
  write('large', randomBytes(17 * 2 ** 20));
  write('heavy/a', '');
  fs.truncateSync(pathOf('heavy/a'), 101 * 2 ** 20);
  write('many/a', '');
  for (let at = 0; at < 20_000; at += 1) fs.linkSync(pathOf('many/a'), pathOf(`many/${at}`));
  write('latin/a', 'x');
  fs.writeFileSync(Buffer.concat([Buffer.from(pathOf('latin/')), Buffer.from([0xfc])]), 'x');
  fs.symlinkSync('/dev/null', pathOf('device'));
  const causes = {
    large: /limit of 16 MiB of sent files after compression/,
    many: /limit of 20,000 sent files/,
    heavy: /limit of 100 MiB/,
    latin: /not UTF-8/,
    device: /a device/,
    'absent.lua': /does not exist/,
  };
  const web = [...Object.keys(causes), 'fine'].map((name) => `./${name}:/${name}:ro`);
  const error = await deploy(stackWith({ web: [...web, './nginx.conf:/n'] })).catch(String);
  const lines = error.match(/cannot send .*/g) ?? [];
  assert.equal(lines.length, 7, error);
  for (const [at, cause] of [...Object.values(causes), /nginx.conf .* not exist/].entries()) {
    assert.match(lines[at] ?? '', cause);
  }
  assert.equal(secretCount(), 0);
});

test('[REM22] a missing read-only directory is empty only until it has been sent', async (t) => {
  const { deploy, write, laptop } = await open(t);
  const text = stackWith({ web: ['./certs:/certs:ro'] });
  assert.match(await deploy(text), /use an empty directory/);
  write('certs/a', '1');
  await deploy(text);
  await assert.rejects(laptop('two').deploy(text), /does not exist/);
});

test('[REM6] with the defaults of Swarm, a writable file that looks like data gets a warning', async (t) => {
  const { deploy, write } = await open(t);
  write('acme.json', '');
  const labels = { 'com.skein.defaults': 'swarm' };
  const web = { image: 'a', volumes: ['./acme.json:/a'], deploy: { labels } };
  assert.match(
    await deploy(JSON.stringify({ services: { web } })),
    /^Warning: \.\/acme\.json is sent as a read-only/,
  );
});

test('[MNG52] [MNG53] a single file keeps its mode, and is kept if a service can write to it', async (t) => {
  const { deploy, write, files, store } = await open(t);
  await store.update((tx) => ['a', 'b'].forEach((id) => tx.nodes.create(Node.create({ id }))));
  write('acme.json', '{}', 0o600);
  write('key', 'k', 0o640);
  write('a.conf', 'a', 0o664);
  const web = ['./acme.json:/acme', './key:/key:ro', './a.conf:/conf'];
  const labels = (service: string) =>
    Object.entries(
      containerOf(store.view((view) => view.services.byName(`shop_${service}`))!.spec).labels,
    )
      .filter(([key]) => key.startsWith('com.skein.file.'))
      .map(([, value]) => value)
      .toSorted();
  const first = await deploy(stackWith({ web, dump: ['./acme.json:/acme:ro'] }));
  assert.doesNotMatch(first, /Warning|private files/);
  assert.deepEqual(files('web'), {
    '/acme': '0 600 plain {}',
    '/key': '0 640 plain k',
    '/conf': '0 644 plain a',
  });
  assert.deepEqual(labels('web'), ['owned', 'rw,state:./acme.json', 'rw:./a.conf']);
  assert.deepEqual(labels('dump'), ['ro,state:./acme.json']);
  assert.match(
    await deploy(stackWith({ web, other: ['./a.conf:/conf'] })),
    /run on one node; if they only read \.\/a\.conf, ":ro" lets them spread/,
  );
  const backup = { image: 'a', volumes_from: ['web:ro'] };
  await deploy(JSON.stringify({ services: { web: { image: 'a', volumes: web }, backup } }));
  assert.deepEqual(labels('backup'), ['owned', 'ro,state:./acme.json', 'ro:./a.conf']);
});

test('[MNG60] [REM12] volumes_from also copies the archives that are already deployed', async (t) => {
  const { deploy, write, files } = await open(t);
  write('conf/a.conf', 'a');
  write('large', Buffer.alloc(2 ** 20));
  const services = {
    web: { image: 'a', volumes: ['./conf:/conf', './large:/large:ro'] },
    other: { image: 'a', volumes_from: ['web'] },
  };
  await deploy(JSON.stringify({ services }));
  assert.equal(await deploy(JSON.stringify({ services })), UP_TO_DATE);
  assert.deepEqual(files('other'), files('web'));
});

test('[MNG60] a read-only directory stays read-only through volumes_from', async (t) => {
  const { deploy, write, store } = await open(t);
  write('conf/a.conf', 'a');
  const services = {
    web: { image: 'a', volumes: ['./conf:/conf:ro'] },
    other: { image: 'a', volumes_from: ['web'] },
  };
  await deploy(JSON.stringify({ services }));
  const { mounts } = containerOf(store.view((view) => view.services.byName('shop_other'))!.spec);
  assert.deepEqual(
    mounts.map(({ target, readonly }) => [target, readonly]),
    [['/conf', true]],
  );
});

test("[MNG52] a private file in a read-only directory belongs to the container's user", async (t) => {
  const { deploy, write, store } = await open(t);
  write('conf/key', 'k', 0o600);
  write('conf/a.conf', 'a');
  const web = { image: 'a', user: 'app', volumes: ['./conf:/conf:ro'] };
  assert.doesNotMatch(await deploy(JSON.stringify({ services: { web } })), /private files/);
  const { labels } = containerOf(store.view((view) => view.services.byName('shop_web'))!.spec);
  assert.deepEqual(
    Object.entries(labels).filter(([key]) => key.startsWith('com.skein.file.')),
    [['com.skein.file./conf/key', 'owned']],
  );
});

test('[MNG52] a file that only its own group may read gets a warning', async (t) => {
  const { deploy, write, pathOf } = await open(t);
  const file = stackWith({ imap: ['./conf:/etc/imap:ro'] });
  write('conf/users', 'ana', 0o640);
  assert.doesNotMatch(await deploy(file), /without its group/);
  // Only root may choose any group.
  const gid =
    process.getuid?.() === 0
      ? 104
      : process.getgroups?.().find((id) => id !== 0 && id !== process.getgid?.());
  if (gid === undefined) return;
  fs.chownSync(pathOf('conf/users'), -1, gid);
  assert.match(await deploy(file), /Warning: \.\/conf\/users is sent without its group/);
});

test('[REM7] services share the volume of a directory, and the file can protect it', async (t) => {
  const { deploy, write, mounts, store } = await open(t);
  write('data/.gitkeep', '');
  const reader = { type: 'bind', source: '../one/data/', target: '/r', read_only: true };
  const volumes = { data: {}, 'dir-data': { 'x-skein': { copies: 1 } } };
  await deploy(stackWith({ a: [reader], b: ['./data:/w', 'data:/named'] }, { volumes }));
  assert.deepEqual(mounts('a'), ['shop_dir-data:/r:ro']);
  assert.deepEqual(mounts('b'), ['shop_dir-data:/w:rw', 'shop_data:/named:rw']);
  const volume = { name: 'shop_dir-data', source: 'shop_dir-data' };
  assert.equal(store.view((view) => settingsOf(view, volume))?.copies?.count, 1);
});

test("[REM16] a directory gets the copies of its service's other volumes, unless the file sets its own", async (t) => {
  const { deploy, write, store } = await open(t);
  write('initdb/01.sql', 'select 1');
  const services = {
    db: ['data:/data', './initdb:/init', './own:/own'],
    other: ['./apart:/apart'],
  };
  const deployWith = (copies: unknown) =>
    deploy(
      stackWith(services, {
        volumes: { data: { 'x-skein': { copies } }, 'dir-own': { 'x-skein': { copies: 0 } } },
      }),
    );
  const copiesOf = (name: string) =>
    store.view((view) => settingsOf(view, { name, source: name }))?.copies;
  assert.match(await deployWith({ count: 2, every: '1m', pause: false }), /shop_dir-initdb/);
  assert.deepEqual(copiesOf('shop_dir-initdb'), { ...copiesOf('shop_data'), noPause: false });
  assert.deepEqual([copiesOf('shop_dir-own'), copiesOf('shop_dir-apart')], [undefined, undefined]);
  await deployWith(0);
  assert.equal(copiesOf('shop_dir-initdb'), undefined);
});

test('[REM7] the names of volumes never change, and differ for different paths', () => {
  const names = ['./data/db', './data.db', './Data', '../data', '~/data', '.', './a/skein-b'];
  assert.deepEqual(names.map(volumeKeyOf), [
    'dir-data.db',
    'dir--data-db-9822c16d1e16',
    'dir--data-0670f851d467',
    'dir--data-2af35ddd5942',
    'dir--data-e719a73f7133',
    'dir--cdb4ee2aea69',
    'dir--a-skein-b-45c37fb7377a',
  ]);
});

/** From macOS, every user can write to a writable directory (REM18). */
const WRITABLE = ` directory ${process.platform === 'linux' ? 755 : 777} `;

test('[REM12] [REM23] [REM24] a writable directory is sent to its volume, in the same way from every machine', async (t) => {
  const { deploy, write, laptop, mounts, archives, constraints, pathOf } = await open(t);
  const other = laptop('two');
  write('conf/a', '1');
  other.write('conf/a', '1', 0o664);
  for (const path of ['', 'conf']) fs.chmodSync(other.pathOf(path), 0o775);
  other.write('conf/lib/.git/HEAD', 'x');
  fs.mkdirSync(pathOf('conf/lib'), 0o755);
  for (const at of [pathOf, other.pathOf]) fs.symlinkSync('../none', at('conf/link'));
  const text = stackWith({ a: ['./conf:/r:ro'], b: ['./conf:/w'] });
  const anyUser = process.platform === 'linux' ? '' : ' +any user can create files.*\n';
  const plan = `send 2 files.*\n${anyUser}.*on one node; if they only read it, ":ro"`;
  assert.match(await deploy(text), new RegExp(plan));
  assert.deepEqual([mounts('a'), mounts('b')], [['shop_dir-conf:/r:ro'], ['shop_dir-conf:/w:rw']]);
  const sent = [WRITABLE, 'a file 644 1', `lib${WRITABLE}`, 'link link 777 ../none'];
  assert.deepEqual([archives('a'), archives('b')], [{ '/r': sent }, { '/w': sent }]);
  assert.deepEqual(constraints('a'), [ARCHIVES_CONSTRAINT]);
  assert.equal(await other.deploy(text), UP_TO_DATE);
  fs.rmSync(pathOf('conf'), { recursive: true });
  await assert.rejects(deploy(text), /does not exist/);
  fs.mkdirSync(pathOf('conf'));
  assert.match(
    await deploy(text),
    /^update mount[^]*update service shop_a\n +sent files: changed\n/,
  );
  assert.deepEqual(archives('b'), { '/w': [WRITABLE] });
});

test('[REM12] a large read-only directory or file is an archive without a volume', async (t) => {
  const { deploy, write, mounts, archives, secretCount } = await open(t);
  for (let at = 0; at < 251; at += 1) write(`site/${at}`, 'x');
  const large = 'x'.repeat(1_600_000);
  write('large', large);
  const text = stackWith({ web: ['./site:/site:ro', './large:/large:ro', './certs:/certs:ro'] });
  assert.match(await deploy(text), /mount \.\/certs\n +use an empty directory/);
  assert.deepEqual(mounts('web'), ['tmpfs:/site:ro', 'tmpfs:/certs:ro']);
  assert.equal(archives('web')['/site']?.length, 252);
  assert.deepEqual(archives('web')['/large'], [` file 644 ${large}`]);
  // One for the directory, and the file's list and four parts.
  assert.equal(secretCount(), 6);
  assert.equal(await deploy(text), UP_TO_DATE);
});

test('[REM12] a link that cannot be copied stays a link, and a socket is left out', async (t) => {
  const { deploy, write, pathOf, archives } = await open(t);
  write('private', 'x');
  const links = { out: '../private', loop: '.', broken: 'none' };
  for (const [name, to] of Object.entries(links)) {
    write(`${name}/a`, '1');
    fs.symlinkSync(to, pathOf(`${name}/link`));
  }
  for (const name of ['r', 'w']) {
    write(`${name}/a`, '1');
    const server = createServer().listen(pathOf(`${name}/queue`));
    t.after(() => server.close());
    await once(server, 'listening');
  }
  const web = [...Object.keys(links), 'r'].map((name) => `./${name}:/${name}:ro`);
  const plan = await deploy(stackWith({ web: [...web, './w:/w'] }));
  assert.equal(plan.match(/send 1 file \(1B\), without the socket queue/g)?.length, 2, plan);
  const plain = [' directory 755 ', 'a file 644 1'];
  for (const [name, to] of Object.entries(links))
    assert.deepEqual(archives('web')[`/${name}`], [...plain, `link link 777 ${to}`]);
  assert.deepEqual(archives('web')['/r'], plain);
  assert.deepEqual(archives('web')['/w'], [WRITABLE, 'a file 644 1']);
});

test('[SENT7] a run is told where it gets the deployed files instead of its own', async (t) => {
  const { deploy, write, store } = await open(t);
  const all = () => store.view((view) => [...view.services.all()]);
  const control = {
    ListServices: () => Promise.resolve(ListServicesResponse.create({ services: all() })),
  };
  const text = stackWith({ web: ['./a:/a', './b:/b'] });
  for (const path of ['a/x', 'b/x']) write(path, '1');
  await deploy(text);
  const spec = all()[0]?.spec ?? assert.fail();
  assert.deepEqual(await deployedFilesNotes(control, spec), []);
  write('b/x', '2');
  await deploy(text);
  assert.match((await deployedFilesNotes(control, spec)).join('\n'), /^\/b keeps the files.*$/);
});

test('[RLS22] a rollback restarts a service whose files a job has replaced', async (t) => {
  const { deploy, write, store, socketPath } = await open(t);
  const web = { image: 'a', volumes: ['./src:/src'] };
  const services = {
    web,
    other: { image: 'a' },
    job: { ...web, deploy: { mode: 'replicated-job' } },
  };
  const rollbackPlan = (): Promise<string> =>
    withCluster(socketPath, async (cluster) => {
      const specs = store.view((view) => Array.from(view.services.all(), ({ spec }) => spec));
      const desired = {
        owner: { label: DOCKER_LABEL, value: 'shop' },
        networks: [],
        volumes: [],
        secrets: [],
        configs: [],
        services: specs.filter(({ annotations }) => annotations.name !== 'shop_job'),
      } as const;
      return planOf((await planDeploy(cluster, desired, { isRollback: true })).changes);
    });
  write('src/a', '1');
  await deploy(JSON.stringify({ services }));
  assert.doesNotMatch(await rollbackPlan(), /update service/);
  write('src/a', '2');
  const { spec } = store.view((view) => view.services.byName('shop_web')) ?? assert.fail();
  await deploy(JSON.stringify({ services }));
  // As if the deploy had ended before it reached the service.
  await store.update((tx) =>
    tx.services.update({ ...(tx.services.byName('shop_web') ?? assert.fail()), spec }),
  );
  assert.match(await rollbackPlan(), /update service shop_web\n +restart: a job has replaced/);
});

test('[REM24] without a node that unpacks archives, files are refused and an empty directory is as before', async (t) => {
  const { deploy, write, store } = await open(t);
  const description = { hostname: 'old', engine: { engineVersion: '28' } };
  await store.update((tx) => tx.nodes.create(Node.create({ id: 'old', description })));
  write('conf/a', '1');
  await assert.rejects(deploy(stackWith({ a: ['./conf:/c'] })), /needs a node with this version/);
  await deploy(stackWith({ a: ['./data:/d'] }));
  write('data/row', 'x');
  assert.match(await deploy(stackWith({ a: ['./data:/d'] })), /^nothing to change[^]*is not used/);
});

test('[REM13] a database is skipped with a note, in the first deploy and in later ones', async (t) => {
  const { deploy, write, archives } = await open(t);
  const text = stackWith({ db: ['./data:/d'], app: ['./app:/app'] });
  write('data/18/PG_VERSION', '18');
  write('app/state', 'SQLite format 3\0');
  const plan = await deploy(text);
  assert.match(plan, /skip \.\/data\/18: it looks like data of Postgres/);
  assert.match(plan, /skip \.\/app\/state: it looks like data of SQLite/);
  assert.deepEqual([archives('db'), archives('app')], [{}, {}]);
  await deploy(stackWith({ db: ['./later:/l'] }));
  write('later/PG_VERSION', '18');
  assert.match(await deploy(stackWith({ db: ['./later:/l'] })), /^nothing to change[^]*skip/);
  assert.deepEqual(archives('db'), {});
});

test('[REM12] a directory that was empty gets its later files, also after stack rm', async (t) => {
  const { deploy, write, archives, remove, store } = await open(t);
  const text = stackWith({ db: ['./init:/i'] });
  await deploy(text);
  write('init/a', '1');
  await deploy(text);
  assert.equal(archives('db')['/i']?.[1], 'a file 644 1');
  const record = VolumeRecord.create({ name: 'shop_dir-init', receivesFiles: true });
  await store.update((tx) => volumeRecords.create(tx, 'record', record));
  await remove();
  await deploy(text);
  assert.equal(archives('db')['/i']?.[1], 'a file 644 1');
});

test('[REM7] the replicas of a service share a directory, and a global service is warned', async (t) => {
  const { deploy } = await open(t);
  const services = {
    web: { image: 'a', volumes: ['./up:/up'], deploy: { replicas: 2 } },
    agent: { image: 'a', volumes: ['./spool:/spool'], deploy: { mode: 'global' } },
  };
  const plan = await deploy(JSON.stringify({ services }));
  assert.match(plan, /volume shop_dir-up\n +mode: default -> follow/);
  assert.match(plan, /^Warning: each node has its own \.\/spool/);
});

test('[REM8] a bind mount in the place of a volume gets a warning', async (t) => {
  const { deploy } = await open(t);
  await deploy(stackWith({ db: ['./data:/d'] }));
  assert.match(
    await deploy(stackWith({ db: ['/home/me/data:/d'] })),
    /^Warning: .*data stays in volume shop_dir-data/,
  );
});

test('[REM14] a directory shows the volumes inside it, also when their services are gone', async (t) => {
  const { deploy, write, mounts, archives } = await open(t);
  write('d/a', '1');
  write('d/up/b', '1');
  const text = stackWith({ a: ['./d:/d'], b: ['./d/up:/up:ro'] });
  assert.doesNotMatch(await deploy(text), /Warning/);
  assert.deepEqual(mounts('a'), ['shop_dir-d:/d:rw', 'shop_dir-d.up:/d/up:rw']);
  assert.deepEqual(mounts('b'), ['shop_dir-d.up:/up:ro']);
  assert.deepEqual(archives('a')['/d'], [WRITABLE, 'a file 644 1']);
  assert.equal(await deploy(text), UP_TO_DATE);
  assert.doesNotMatch(await deploy(stackWith({ a: ['./d:/d'] })), /update/);
});

test('[REM14] a directory inside one that was deployed before gets a warning, unless it is mounted that way', async (t) => {
  const { deploy } = await open(t);
  await deploy(stackWith({ a: ['./d:/d'] }));
  const split = stackWith({ a: ['./d:/d'], b: ['./d/up:/up'] });
  assert.match(await deploy(split), /^Warning: \.\/d\/up and \.\/d are separate/);
  assert.doesNotMatch(await deploy(stackWith({ a: ['./d:/d', './d/up:/d/up'] })), /are separate/);
});

test('[REM8] an older volume stays as it is on another machine, with content, on a manager and after stack rm', async (t) => {
  const { deploy, laptop, mounts, remove, store } = await open(t);
  const text = stackWith({ db: ['./data:/d'] });
  // The mount that earlier versions made.
  await deploy(stackWith({ db: ['dir-data:/d'] }, { volumes: { 'dir-data': {} } }));
  const other = laptop('two');
  other.write('data/row', 'x');
  for (const isRemote of [true, false]) {
    assert.match(
      await other.deploy(text, isRemote),
      /^nothing to change.*\nkeep mount[^]*is not used/,
    );
  }
  const record = VolumeRecord.create({ name: 'shop_dir-data' });
  await store.update((tx) => volumeRecords.create(tx, 'record', record));
  await remove();
  await other.deploy(text);
  assert.deepEqual(mounts('db'), ['shop_dir-data:/d:rw']);
  assert.match(
    await other.deploy(stackWith({ db: ['./data:/d:ro'] })),
    /^Warning: the files in \.\/data are not sent/,
  );
  assert.deepEqual(mounts('db'), ['shop_dir-data:/d:ro']);
});

test('[REM4] [REM8] on a manager a path is of that host, and a laptop does not replace data by an empty volume', async (t) => {
  const { deploy, laptop, write, pathOf, mounts } = await open(t);
  write('a.conf', 'x');
  await deploy(
    stackWith({ db: ['./data:/d', './a.conf:/a:ro'], app: ['old:/o'] }, { volumes: { old: {} } }),
    false,
  );
  assert.deepEqual(mounts('db'), [`${pathOf('data')}:/d:rw`, `${pathOf('a.conf')}:/a:ro`]);
  await assert.rejects(
    laptop('two').deploy(stackWith({ db: ['./data:/d'], app: ['./new:/o'] })),
    /keeps that data in \/.*\/one\/data on its node[^]*keeps that data in volume shop_old/,
  );
});

test('[REM8] a file that another machine lacks does not become a volume', async (t) => {
  const { deploy, laptop, write } = await open(t);
  write('settings', 'x');
  await deploy(stackWith({ web: ['./settings:/s'] }));
  await assert.rejects(
    laptop('two').deploy(stackWith({ web: ['./settings:/s'] })),
    /does not exist/,
  );
});

test('[REM15] a path below $PWD is sent, unless the service already binds a path there', async (t) => {
  const { write, pathOf, deploy, files, mounts } = await open(t);
  const { PWD = '' } = process.env;
  t.after(() => void (process.env['PWD'] = PWD));
  process.env['PWD'] = pathOf('');
  write('new.conf', 'a');
  write('old.conf', 'b');
  const old = ['$PWD/old.conf:/old.conf:ro'];
  await deploy(stackWith({ old }), false);
  await deploy(stackWith({ old, web: ['$PWD/new.conf:/new.conf:ro'] }));
  assert.deepEqual([Object.keys(files('web')), mounts('web')], [['/new.conf'], []]);
  assert.deepEqual(mounts('old'), [`${pathOf('old.conf')}:/old.conf:ro`]);
});

for (const source of ['./app.db', './data']) {
  test(`[DATA26] a job that is deployed first stays with the later service that shares ${source}, and runs once`, async (t) => {
    const { write, deploy, store } = await open(t);
    write('app.db', '');
    write('data/seed', 'x');
    const job = { image: 'a', volumes: [`${source}:/data`] };
    const web = {
      ...job,
      depends_on: { job: { condition: 'service_completed_successfully' } },
      deploy: { placement: { constraints: ['node.hostname==b'] } },
    };
    const file = JSON.stringify({ services: { job, web } });
    await deploy(file, true, ['job']);
    const stored = () => store.view((view) => view.services.byName('shop_job')?.spec);
    const first = stored();
    assert.equal(
      store.view((view) => view.services.size),
      1,
    );
    assert.match(
      first?.annotations.labels['com.skein.data-group.constraints'] ?? '',
      /node.hostname==b/,
    );
    await deploy(file);
    assert.deepEqual(stored(), first);
  });
}

test('[KEYF4] [KEYF5] a read-only directory loses its keys, also behind a link, but a mount can name one', async (t) => {
  const { deploy, write, files, archives, pathOf } = await open(t);
  const text = stackWith({ web: ['./site:/www:ro'], mail: ['./site/key:/key:ro'] });
  write('site/key', 'hush');
  write('site/page', 'home');
  await deploy(text);
  write(
    'cluster.yaml',
    'servers: { "ssh://a.test": {} }\nalerts: { a: { url: { file: site/key } } }',
  );
  assert.match(await deploy(text), /Rotate[^]*leave out the secrets in key\n {4}delete key\n/);
  assert.deepEqual(Object.keys(files('web')), ['/www/page']);
  assert.match(files('mail')['/key'] ?? '', /hush$/);
  assert.equal(await deploy(text), UP_TO_DATE);
  fs.symlinkSync('key', pathOf('site/link'));
  await deploy(text);
  assert.deepEqual(archives('web')['/www']?.slice(1), ['link link 777 key', 'page file 644 home']);
});

test('[KEYF4] with stored variables, a directory with .env is refused until that is ignored or covered', async (t) => {
  const { deploy, write, files, socketPath } = await open(t);
  await withCluster(socketPath, (cluster) =>
    cluster.variables.SetVariables({ stack: 'shop', variables: [{ name: 'A', value: '1' }] }),
  );
  const top = { 'x-skein': { variables: 'cluster' } };
  const text = stackWith({ web: ['.:/www:ro'] }, top);
  write('.env', 'PASSWORD=hush');
  write('app.env', 'DEBUG=0');
  await assert.rejects(deploy(text), /cannot send \. .* secrets in \.env[^]*ignore:\n {4}\.env\n/);
  await deploy(stackWith({ web: ['.:/www:ro', './app.env:/www/.env:ro'] }, top));
  assert.match(files('web')['/www/.env'] ?? '', /DEBUG=0$/);
  write('.dockerignore', '.env');
  assert.match(await deploy(text), /leave out the secrets in \.env/);
  assert.equal(files('web')['/www/.env'], undefined);
});

for (const way of ['one by one', 'in an archive']) {
  test(`[KEYF5] [KEYF8] a key that was sent ${way} and has moved is to be rotated, and no rollback returns it`, async (t) => {
    const { deploy, write, pathOf, store, socketPath } = await open(t);
    const text = stackWith({ web: ['./site:/www:ro'] });
    write('site/key', 'hush', 0o600);
    write('site/page', '1');
    if (way === 'in an archive') fs.symlinkSync('nowhere', pathOf('site/link'));
    await deploy(text);
    fs.renameSync(pathOf('site/key'), pathOf('key'));
    write('cluster.yaml', 'servers: { "ssh://a.test": {} }\nalerts: { a: { url: { file: key } } }');
    assert.match(await deploy(text), /secrets in key\. Rotate/);
    const stored = () => store.view((view) => view.services.byName('shop_web')) ?? assert.fail();
    const undone = withFailedUpdateUndone(stored()).spec;
    assert.notDeepEqual(undone.task, stored().previousSpec?.task, 'its tasks are replaced');
    await withCluster(socketPath, async (cluster) => {
      await unchecked.update(cluster, stored(), { spec: stored().spec, rollback: true });
      assert.deepEqual(stored().spec, undone);
      // An undo by a client stores it as an update.
      await unchecked.update(cluster, stored(), { spec: undone });
    });
    const { secrets, labels } = containerOf(undone);
    assert.ok(secrets.every(({ target }) => target?.value.name !== '/www/key'));
    assert.equal(undone.annotations.labels['skein.withheld'], '/www/key');
    assert.equal(labels['skein.withheld'], way === 'in an archive' ? '/www/key' : undefined);
  });
}
