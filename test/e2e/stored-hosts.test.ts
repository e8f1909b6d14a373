/** A host with one of everything, as an older version stored it (test/fixtures/state), works in this version. */
import assert from 'node:assert/strict';
import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { StoredCheck } from '../../src/shared/wire/gen/releases.ts';
import { VolumeStorage } from '../../src/shared/wire/gen/volume_records.ts';
import { whyNoDisk } from '../../src/workers/volumes/testing/fake-engine.ts';
import { whyNoEngine } from '../support/dockerd.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { longTest, RUNS_LONG } from '../support/long.ts';
import { missingCommands, run } from '../support/run.ts';
import {
  HOME,
  HOST_ARCHIVE,
  makeHome,
  POOL_ADDRESSES,
  POOLS_ARCHIVE,
  privateObjects,
  readImage,
  type Recorded,
  StoredHost,
  storedVolumes,
  withoutVolatile,
} from '../support/stored-host.ts';
import { FILES, FIXTURES, PAYLOAD } from '../support/stored-state.ts';
import { Undo } from '../support/undo.ts';

const missing = missingCommands('faketime', 'restic', 'rsync', 'curl');
const skip = whyNoEngine() ?? (missing.length > 0 && `needs ${missing.join(', ')}`);
const names = globSync(`*/${HOST_ARCHIVE}`, { cwd: FIXTURES }).map((path) => dirname(path));

function assertReadsItsFiles(host: string): void {
  const warnings = readFileSync(join(HOME, host, 'skein.log'), 'utf8')
    .split('\n')
    .filter((line) => /"level":[456]0/.test(line) && line.includes(join(HOME, host, 'state')));
  assert.deepEqual(warnings, [], 'a node that cannot read one of its files warns with its path');
}

/** Version 0.4 kept the check of a successful release, which the leader removes. */
const expires = (key: string, content: string): boolean =>
  key.startsWith('com.skein.release-check/') &&
  StoredCheck.decode(Buffer.from(content, 'hex')).hasPassed;

test('some fixture has an object of each kind that the source stores', () => {
  const source = join(import.meta.dirname, '../../src');
  const declared =
    /new (?<kind>Record|Secret)Kind(?:<\w+>)?\(\s*'(?<name>[\w-]+)'|PREFIX = '(?<prefix>com\.skein\.[\w-]+\/)'/g;
  const kinds = globSync('{main,shared}/**/*.ts', { cwd: source, exclude: ['**/*.test.ts'] })
    .flatMap((file) => Array.from(readFileSync(join(source, file), 'utf8').matchAll(declared)))
    .map(
      ({ groups: { kind, name, prefix } = {} }) =>
        prefix ?? (kind === 'Record' ? `com.skein.${name}.` : `/${name}/`),
    );
  const stored = names.flatMap((name) =>
    Array.from(privateObjects(join(FIXTURES, name, FILES.backup)).keys()),
  );
  assert.ok(kinds.length >= 15, kinds.join());
  assert.deepEqual(
    kinds.filter((kind) => !stored.some((name) => name.includes(kind))),
    [],
  );
});

async function useRestoredVolumeAndPeer(host: StoredHost): Promise<void> {
  await host.sh('skein stack deploy --resolve-image never -c early/compose.yaml early');
  // Each start adds a line.
  await host.until('skein exec early_db -- cat /anonymous/row | wc -l | grep -x 2');
  await host.until('skein exec peers_client -- wget -qO- http://server | grep -x 2');

  // Without the volume's record, only the backup's tags name its service.
  const { name } =
    Object.values(await host.volumes()).find((each) => each?.stack === 'early') ?? assert.fail();
  await host.sh('skein stack rm early');
  // The fixture has only one of its cluster's hosts.
  await assert.rejects(
    host.sh('skein stack rm --volumes --yes early'),
    /this is left:\n +any volumes on node b: the node is down/,
  );
  assert.doesNotMatch(await host.sh('skein volume ls -q'), new RegExp(name));
  assert.match(
    await host.sh('skein backup restore --yes --target vault early 2>&1'),
    /task early_db\.1 will start with volume \w+ at \/anonymous/,
  );
}

const oldestFirst = names.toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }));

for (const name of RUNS_LONG ? oldestFirst : oldestFirst.slice(-1)) {
  test(`${name}: everything is still there, and can be used`, { skip }, async () => {
    const folder = join(FIXTURES, name);
    const format = Number(/\d+/.exec(name));
    const recorded: Recorded = JSON.parse(
      readFileSync(join(folder, FILES.contents), 'utf8'),
      withoutVolatile,
    );
    using undo = new Undo();
    makeHome(undo);
    run('tar', '-xmzf', join(folder, HOST_ARCHIVE), '--xattrs-include=trusted.*', '-C', HOME);
    const options = { flags: ['manager'], nowMs: recorded.writtenAtMs + 60_000 };
    const host = await StoredHost.start(undo, new LabNetwork(undo), 'a', options);
    await host.until(`skein exec shop_db -- grep '${PAYLOAD}' /data/row`);

    // A later version may add fields, and the restart adds events and log lines.
    const rows = await host.rows();
    assert.ok(Object.values(recorded.rows).every(({ length }) => length > 0));
    assert.partialDeepStrictEqual(rows, recorded.rows);
    await host.backUp('now.backup');
    const before = [...privateObjects(join(folder, FILES.backup))];
    const now = privateObjects(join(HOME, 'now.backup'));
    assert.deepEqual(
      before.filter(([key, content]) => now.get(key) !== content && !expires(key, content)),
      [],
    );

    if (format >= 10) await host.until('skein logs --requests | grep /logged');

    writeFileSync(join(HOME, 'own.pem'), recorded.ownRoot);
    const curl = `curl -fsS --noproxy '*' --connect-to ::${host.namespace.address}:`;
    await host.until(`${curl} --cacert own.pem https://own.example.com | grep '${PAYLOAD}'`);
    await host.sh(`
      skein cert root >local.pem
      ${curl} --cacert local.pem https://shop.localhost | grep '${PAYLOAD}'
      ${curl} http://a:18080 | grep '${PAYLOAD}'
      curl -fsS --noproxy '*' -X POST -H 'Authorization: Bearer ${recorded.token}' \\
        http://127.0.0.1:7950/api/Control/ListServices | grep shop_db
      ${readImage('again')}
      skein backup restore shop_data --as restored
      grep '${PAYLOAD}' a/data/volumes/restored/_data/row`);
    if (format >= 10) {
      await host.sh(`
        test $(${curl} -k -w '%{http_code}' https://shop.localhost/staff/) = 401
        ${curl} -k -u ana:fixture https://shop.localhost/staff/ | grep '${PAYLOAD}'
        test $(${curl} -w '%{http_code}' http://closed.localhost) = 503
        skein stack history shop | grep '^1 .*succeeded, current.*First'
        skein stack rollback --dry-run shop 1 | grep 'nothing to change'`);
    }
    // Fixtures since format-11-updates include the stack's files.
    if (existsSync(join(HOME, 'compose.yaml'))) {
      for (const service of ['shop_files', 'jobs_web'])
        await host.until(`skein exec ${service} -- true`);
      const containers = (): Promise<string> =>
        host.engine.docker('ps', '-q', '--filter=name=shop_');
      const running = await containers();
      assert.match(
        await host.sh('skein stack deploy --resolve-image never -c compose.yaml shop 2>&1'),
        /nothing to change/,
      );
      assert.equal(await containers(), running);
      await host.sh('skein service inspect jobs_web --format json | grep skipped-jobs');
      await host.until(`${curl} http://moved.localhost | grep 'port 81'`);
    }
    if (format >= 11) {
      for (const service of ['leased', 'rescued'])
        await host.until(`skein exec ${service} -- test -e /data/row`);
      await host.sh(`
        skein volume ls | grep 'shop_data.*ago, took'
        skein dns provider ls | grep 'managed.test.*rfc2136'
        skein dns ls | grep 'shop.managed.test.*192.0.2.1'
        tar -xOzf ${join(folder, HOST_ARCHIVE)} a/state/worker/volume-leases.bin | grep -a leased
        skein volume inspect rescued --format json | grep '"failover":"unready".*"failedOver":{.*"dataAt"'`);
      await host.until(
        `skein volume inspect leased --format json | grep '"failoverError":"the nodes with its copies are down'`,
      );
      await host.sh('skein volume unfence --yes leased');
    }
    if (format >= 12) {
      await host.sh(`skein volume inspect shop_data --format json | grep -i '"noPause":true'`);
      await host.until('skein problems --format json | grep out-of-memory | grep leak');
    }
    if (format >= 15) {
      await host.until(`${curl} http://site.localhost | grep 'site 2'`);
      await host.until('skein problems | grep ssh-keys');
      await host.sh(`
        skein stack history site | grep '^2 .*succeeded, current'
        skein service inspect failed_job --format json | grep abandoned-run
        test $(skein service ps -q failed_job | wc -l) = 1
        skein service ls | grep ' nightly .*stopped'`);
      await host.until('skein exec sent_sidecar -- true');
      await host.until('skein problems | grep files-replaced');
      assert.match(await host.deploySent(), /nothing to change/);
      const paths = '/settings/site /settings/runs /acme.json /created/row';
      const read = `skein exec sent_web -- cat ${paths}
        skein cp sent_web:/settings/.skein-sent/kept - | tar -xO`;
      assert.deepEqual((await host.sh(read)).split('\n'), [
        'second',
        'run',
        'run',
        'written',
        'written',
        'written',
      ]);
    }
    if (format >= 20)
      assert.match(await host.sh('skein backup ls --target vault pair'), /one instant/);
    if (format >= 20 && RUNS_LONG) {
      await useRestoredVolumeAndPeer(host);
      await host.sh('skein service start sqlite_db');
      await host.until('skein problems --format json | grep data-lost | grep sqlite_db');
    }
    if (format >= 22) await host.sh(`skein stack history stays | grep '^2 .*failed, current'`);
    if (format >= 28) {
      assert.equal(
        await host.sh('skein env export --stack stored'),
        `PLAIN='${PAYLOAD}'\nQUOTED="two\\nlines, \\$5"`,
      );
      assert.match(await host.sh('skein env ls --stack stored'), /PLAIN .* ago +\S+@/);
    }
    if (format >= 29) {
      const file =
        '{ x-skein: { variables: cluster }, services: { web: { image: app, env_file: .env } } }';
      const config = await host.sh(`echo '${file}' | skein stack config --stack linked -c -`);
      assert.ok(config.replaceAll('$$', '$').includes('db://pa$$w$URL@linked'), config);
      await host.sh(`
        skein exec sent_web -- test -e /public/page -a ! -e /public/key -a ! -e /settings/key
        test $(skein service ps -q tried_import | wc -l) = 1`);
    }
    if (format >= 30) {
      await host.until('skein exec users_web -- grep ana /users.json');
      await host.sh(`
        skein exec users_web -- sh -c 'echo lost >/users.json'
        skein backup restore --yes users`);
      await host.until('skein exec users_web -- grep ana /users.json');
      await host.sh(`skein service update --detach --replicas 1 --args 'sleep 9999' held`);
      await host.until(`skein service ps --no-trunc held | grep 'backup resume'`);
    }
    assertReadsItsFiles('a');
  });
}

for (const archive of globSync(`*/${POOLS_ARCHIVE}`, { cwd: FIXTURES })) {
  longTest(
    `${dirname(archive)}: pools are mounted, and their moves, snapshots and copies are used`,
    { skip: skip || whyNoDisk('btrfs') },
    async () => {
      const folder = join(FIXTURES, dirname(archive));
      const { POOL, DOCKER } = VolumeStorage;
      assert.partialDeepStrictEqual(storedVolumes(join(folder, FILES.backup)), {
        copied: { copyRun: { storage: POOL } },
        moving: { operation: { storage: POOL, fromStorage: DOCKER } },
        tried: { trial: { storage: DOCKER } },
      });
      const { writtenAtMs }: Pick<Recorded, 'writtenAtMs'> = JSON.parse(
        readFileSync(join(folder, FILES.contents), 'utf8'),
      );
      using undo = new Undo();
      makeHome(undo);
      run('tar', '-xmzf', join(FIXTURES, archive), '-C', HOME);
      const network = new LabNetwork(undo);
      const start = (name: 'a' | 'b', role: string): Promise<StoredHost> =>
        StoredHost.start(undo, network, name, {
          flags: [role],
          address: POOL_ADDRESSES[name],
          nowMs: writtenAtMs + 60_000,
        });
      const [a, b] = await Promise.all([start('a', 'manager'), start('b', 'worker')]);
      const runsInPool = (service: string): Promise<unknown> =>
        a.until(
          `skein exec ${service} -- sh -c 'grep "${PAYLOAD}" /data/row && grep " /data btrfs " /proc/mounts'`,
        );
      for (const service of ['copied', 'rescued', 'moving']) await runsInPool(service);
      await a.until('test ! -e a/data/skein-pool/volumes/tried');
      await a.until('skein exec tried -- test -e /data/once -a -e /tmp/outside');
      for (const name of ['a', 'b']) {
        assert.match(
          await a.sh(`skein node inspect --pretty ${name}`),
          /Volume Pool:\s+State:\s+Ready/,
        );
        assertReadsItsFiles(name);
      }

      // A copy that is sent whole is also compared, and its base's name then has a later time.
      await a.sh('skein exec copied -- touch /data/new');
      await a.until('ls b/data/skein-pool/volumes/copied.skein-*/_data/new');
      const bases = globSync('a/data/skein-pool/volumes/copied/snapshots/base+*', { cwd: HOME });
      assert.deepEqual(
        new Set(bases.map((path) => Number(path.split('+')[3]) < writtenAtMs)),
        new Set([true]),
      );

      await b.daemon.kill();
      await a.until(`skein node ls | grep ' b .*down'`);
      const { dataAt }: { dataAt: string } = JSON.parse(
        await a.sh('skein volume failover --yes --format json rescued'),
      );
      assert.ok(Date.parse(dataAt) < writtenAtMs, 'the failover takes the stored copy');
      await runsInPool('rescued');
    },
  );
}
