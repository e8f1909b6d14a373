/** The dangers of a plan, and deploys of some services, against a manager's control service. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { withReloadedImages } from '../../../../main/cli/deploy/reloaded-images.ts';
import { FakeTerminal, openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import { readStack } from '../../../stack/in-memory.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { type BuildOrigin, withOrigin } from '../../build-origin.ts';
import type { Cluster } from '../../cluster.ts';
import { checkChange, warningsAmong, warningText } from '../../consequences/check.ts';
import { findService } from '../../lookup.ts';
import { stopService } from '../../operator.ts';
import { updateService } from '../../service-writes.ts';
import { nextRunMs } from '../../text/job-results.ts';
import { planDeploy, type PlanOptions } from '../plan/plan.ts';
import { limitedTo } from '../plan/selection.ts';
import type { DesiredStack } from '../steps.ts';
import { deployStack } from '../testing/deploy.ts';

const stack = (file: object, files: Record<string, string> = {}): DesiredStack =>
  readStack({ name: 's', files: { 'compose.yaml': JSON.stringify(file), ...files } });

const edited = (desired: DesiredStack, edit: (spec: ServiceSpec) => ServiceSpec): DesiredStack => ({
  ...desired,
  services: desired.services.map(edit),
});

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, run);
}

async function dangersOf(cluster: Cluster, desired: DesiredStack, options?: PlanOptions) {
  const { refusals, dangers = [], warnings = [] } = await planDeploy(cluster, desired, options);
  assert.deepEqual(refusals, []);
  for (const { text } of dangers) assert.ok(warnings.includes(text));
  return dangers.map(({ code, text }) => `${code}: ${text}`).join('\n');
}

const user = (name: string): string => `${name}:$2y$10$${'a'.repeat(53)}\n`;

const routed = (routes: Record<string, readonly string[]>, name = 'ana'): DesiredStack =>
  stack(
    {
      services: Object.fromEntries(
        Object.entries(routes).map(([key, list]) => [
          key,
          { image: 'web', 'x-skein': { routes: list } },
        ]),
      ),
      secrets: { staff: { file: 'staff' } },
    },
    { staff: user(name) },
  );

test('[CHG7] a route that admits more clients is a danger, and other changes of routes are none', () =>
  inCluster(async (cluster) => {
    const [auth, allow] = ['a.test:80,auth-basic=staff', 'b.test:80,allow=10.0.0.0/16'];
    const [open, admin] = ['c.test:80', 'c.test/admin:80,allow=::1'];
    const before = { web: [auth], api: [allow], site: [open, admin] };
    await deployStack(cluster, routed(before));
    for (const [change, expected] of [
      [{}, /^$/],
      [{ web: ['a.test:80'] }, /^unprotected: route a.test loses its auth, and becomes public$/],
      [{ web: [], other: ['a.test:80'] }, /^unprotected: route a.test loses its auth[^\n]*$/],
      [{ web: [], other: [auth] }, /^$/],
      [{ web: [] }, /^$/],
      [{ web: ['new.test:80'] }, /route new.test is public/],
      [{ web: [auth, 'a.test/open:80'] }, /route a.test\/open loses its auth/],
      [{ api: ['b.test:80,allow=10.0.0.0/8'] }, /route b.test also admits 10.0.0.0\/8/],
      [{ api: ['b.test:80,allow=10.0.1.0/24'] }, /^$/],
      [{ api: ['b.test:80,auth-basic=staff'] }, /route b.test loses its allow$/],
      [{ site: [open] }, /route c.test\/admin is removed/],
      [{ site: [open, admin, 'd.test:80'] }, /^$/],
    ] as const) {
      assert.match(await dangersOf(cluster, routed({ ...before, ...change })), expected);
    }
    assert.equal(await dangersOf(cluster, routed(before, 'bob')), '');
    assert.match(
      await dangersOf(cluster, routed(before, 'bob'), { isRollback: true }),
      /^unprotected: route a.test returns to its earlier auth/,
    );
  }));

test('[CHG24] a public path below a protected route is a danger once, in any stack', () =>
  inCluster(async (cluster) => {
    const [auth, api] = ['a.test:80,auth-basic=staff', ['a.test/api:80']];
    const open =
      /^unprotected: route a.test\/api is public, although a.test has auth;.* s_api too$/;
    assert.match(await dangersOf(cluster, routed({ web: [auth], api })), open);
    await deployStack(cluster, routed({ web: ['a.test:80'], api }));
    assert.match(await dangersOf(cluster, routed({ web: [auth], api })), open);
    for (const routes of [
      { web: [auth], api: ['a.test/api:80,auth-basic=staff'] },
      { web: ['a.test:80', 'a.test/admin:80,auth-basic=staff'], api },
    ])
      assert.equal(await dangersOf(cluster, routed(routes)), '');
    await deployStack(cluster, routed({ web: [auth], api }));
    assert.equal(await dangersOf(cluster, routed({ web: [auth], api: ['a.test/api:81'] })), '');

    const file = 'services: { docs: { image: docs, x-skein: { routes: ["a.test/docs:80"] } } }';
    const other = readStack({ name: 'other', files: { 'compose.yaml': file } });
    assert.match(await dangersOf(cluster, other), /^unprotected: route a.test\/docs .* public$/);
    await deployStack(cluster, routed({ web: ['a.test:80'] }));
    await deployStack(cluster, other);
    assert.match(await dangersOf(cluster, routed({ web: [auth] })), /service other_docs too$/);
  }));

test('[CHG7] an update or a rollback of one service warns before it opens a route', () =>
  inCluster(async (cluster) => {
    for (const route of ['a.test:80', 'a.test:80,allow=::1'])
      await deployStack(cluster, routed({ web: [route] }));
    const stored = await findService(cluster.control, 's_web');
    const [found] = await checkChange(cluster, {
      actions: [{ service: 's_web', verb: 'rollback' }],
    });
    assert.deepEqual([found?.code, found?.dangerous], ['unprotected', true]);
    let said = '';
    await updateService(cluster, stored, { spec: stored.previousSpec ?? assert.fail() }, (all) => {
      said = warningsAmong(all).map(warningText).join();
    });
    assert.match(said, /a.test loses its allow/);
  }));

const project = (web: object, files: Record<string, string>, more = {}): DesiredStack =>
  stack(
    { services: { web: { image: 'web', ...web } }, ...more },
    { 'app.env': 'URL=db://u:${PASSWORD}@db\nLEVEL=1\n', ...files },
  );

const optional = (level: string, port: number) =>
  project({ environment: { A: '${OPTIONS}', B: level }, command: `a ${port} $OPTIONS` }, {});

test('[CHG8] a value that an unset variable empties is a danger, and is not shown', () =>
  inCluster(async (cluster) => {
    const given = { '.env': 'PASSWORD=hunter2\n', 'local.env': 'TOKEN=hunter2\n' };
    const content = { c: { content: 'password ${PASSWORD};' } };
    for (const [web, expected, more] of [
      [{ environment: { A: '${PASSWORD}' } }, /in A, because PASSWORD is not set/],
      [{ environment: ['A=db://u:$PASSWORD@db'] }, /in A, because PASSWORD/],
      [{ environment: { A: '${PASSWORD:-}' } }, /in A, because PASSWORD/],
      [{ environment: ['PASSWORD'] }, /in PASSWORD, because PASSWORD/],
      [{ environment: { A: '$PASSWORD', B: '${PASSWORD:+x}${PASSWORD-dev}' } }, /in A\b/],
      [{ env_file: 'app.env' }, /in URL, because PASSWORD/],
      [{ env_file: [{ path: 'local.env', required: false }] }, /loses TOKEN, .* local.env is/],
      [{ command: 'serve --password ${PASSWORD} --quiet' }, /in its command/],
      [{ entrypoint: ['serve', '-p${PASSWORD}'] }, /in its entrypoint/],
      [{ configs: ['c'] }, /in config s_c/, { configs: content }],
      [{ secrets: ['c'] }, /in secret s_c/, { secrets: content }],
    ] as const) {
      await deployStack(cluster, project(web, given, more));
      const said = await dangersOf(cluster, project(web, {}, more));
      assert.match(said, /^emptied: service s_web [^\n]*$/);
      assert.match(said, expected);
      assert.doesNotMatch(said, /hunter2/);
      // An empty value is a choice.
      const empty = { '.env': 'PASSWORD=\n', 'local.env': 'TOKEN=\n' };
      assert.equal(await dangersOf(cluster, project(web, empty, more)), '');
    }
    await deployStack(cluster, optional('production', 80));
    assert.equal(await dangersOf(cluster, optional('prod', 81)), '');
  }));

/** As a client without the label deploys it. */
const unrecorded = (desired: DesiredStack): DesiredStack => ({ ...desired, serviceVariables: [] });

test('[CHG17] a variable that falls back to its default is a danger wherever it is used', () =>
  inCluster(async (cluster) => {
    const files = {
      'app.env': 'URL=db://${V:-dev}@db',
      'dev.env': 'A=dev',
      'hunter2.env': 'A=hunter2',
    };
    const content = { c: { content: 'password ${V:-dev};' } };
    for (const [web, where, value = 'hunter2', more] of [
      [{ environment: { A: '${V:-dev}', B: '${OTHER:-1}' } }, 'A'],
      [{ environment: ['A=db://${V:-dev}@db'] }, 'A'],
      [{ environment: ['A=$DERIVED'] }, 'A'],
      [{ environment: ['DERIVED'] }, 'DERIVED'],
      [{ env_file: 'app.env' }, 'URL'],
      [{ env_file: '${V:-dev}.env' }, 'its env_file'],
      [{ command: 'serve -p ${V:-dev} -q' }, 'its command'],
      [{ image: 'web:${V:-dev}' }, 'its image'],
      [{ user: '${V:-root}' }, 'its user'],
      [{ ports: ['${V:-0.0.0.0}:8080:80'] }, 'its ports', '127.0.0.1'],
      [{ deploy: { replicas: '${V:-1}' } }, 'its deploy', '3'],
      [{ 'x-skein': { routes: ['${V:-dev}.test:80'] } }, 'its x-skein'],
      [{ configs: ['c'] }, 'config s_c', 'hunter2', { configs: content }],
      [{ secrets: ['c'] }, 'secret s_c', 'hunter2', { secrets: content }],
    ] as const) {
      const given = (line: string) =>
        project(web, { ...files, '.env': `${line}\nDERIVED=x\${V:-dev}` }, more);
      const opened =
        where === 'its ports'
          ? 'port-exposed: service s_web: port 8080/tcp is limited to 127.0.0.1, and opens on 0.0.0.0\n'
          : '';
      const expected = `${opened}emptied: service s_web falls back to a default in ${where}, because V has no value in the environment or in .env`;
      for (const deployed of [unrecorded(given(`V=${value}`)), given(`V=${value}`)]) {
        await deployStack(cluster, project({}, {}));
        await deployStack(cluster, deployed);
        const { steps } = await planDeploy(cluster, given(`V=${value}`));
        assert.deepEqual(
          steps.filter(({ op }) => op === 'update'),
          [],
        );
        for (const line of ['', 'V='])
          assert.equal(await dangersOf(cluster, given(line)), expected);
      }
      const { spec } = await findService(cluster.control, 's_web');
      assert.match(
        spec.annotations.labels['skein.variables'] ?? '',
        /^(?: ?(?:env_file|\w+:[A-Z]+))+$/,
      );
    }
  }));

const withDefault = (text: string, line = '', image = 'web'): DesiredStack =>
  project({ image, command: `serve \${V:-${text}}` }, { '.env': line });

test('[CHG17] an edited default, a new variable and a value that stays are no danger', () =>
  inCluster(async (cluster) => {
    for (const [deployed, next] of [
      [withDefault('a'), withDefault('b')],
      [withDefault('a', 'V=a'), withDefault('a', '', 'web:2')],
      [withDefault('a', 'V=b'), withDefault('b', '', 'web:2')],
      [withDefault('a', 'V=b'), withDefault('a', 'V=a')],
      [unrecorded(withDefault('a')), project({ command: 'run ${V:-a}' }, {})],
      [project({ command: 'serve' }, {}), withDefault('a')],
    ] as const) {
      await deployStack(cluster, project({}, {}));
      await deployStack(cluster, deployed);
      assert.equal(await dangersOf(cluster, next), '');
    }
  }));

test('[CHG25] a key that an env_file lacks is a danger, and one deleted from environment is none', () =>
  inCluster(async (cluster) => {
    const [web, files] = [{ env_file: 'app.env' }, { 'app.env': 'A=1\nTOKEN=hunter2' }];
    const older = project(web, { 'app.env': 'A=1' });
    for (const deployed of [
      unrecorded(project(web, files)),
      project({ ...web, environment: ['B=1'] }, files),
    ]) {
      await deployStack(cluster, deployed);
      assert.match(await dangersOf(cluster, older), /^emptied: service s_web loses TOKEN, which/);
    }
    assert.equal(await dangersOf(cluster, project(web, files)), '');
    assert.match(await dangersOf(cluster, project({}, {})), /loses A, TOKEN, which/);
  }));

test('[CHG25] a variable may go only if it came from a shared source that the deploy still reads', () =>
  inCluster(async (cluster) => {
    const source = './my app.env';
    const values = 'V=hunter2\nW=hunter2';
    for (const keys of [
      { environment: { A: '$V$W' } },
      { environment: { A: '${V:-a}${W:-b}' } },
      { env_file: [{ path: 'local.env', required: false }] },
    ]) {
      const web = { image: 'web', ...keys };
      for (const [names, stillRead, expected] of [
        [['V', 'W'], source, /^$/],
        [['V'], source, /^emptied: .*(?:loses W,|because (?:V, )?W )/],
        [['V', 'W'], './other.env', /^emptied: .*V, W/],
      ] as const) {
        const deployed = stack({ services: { web } }, { '.env': values, 'local.env': values });
        await deployStack(cluster, stack({ services: { other: { image: 'web' } } }));
        await deployStack(cluster, { ...deployed, sharedSources: [{ source, names }] });
        const sharedSources = [{ source: stillRead, names: [] }];
        const next = { ...stack({ services: { web, added: web } }), sharedSources };
        assert.match(await dangersOf(cluster, next), expected);
      }
    }
  }));

test('[CHG17] each service has its own record, and a new one is compared with the stack', () =>
  inCluster(async (cluster) => {
    const web = { image: 'web', environment: ['A=${V:-dev}'] };
    await deployStack(cluster, stack({ services: { a: web, b: web } }, { '.env': 'V=hunter2' }));
    const clone = stack({ services: { a: web, b: web, c: web } });
    await deployStack(cluster, await limitedTo(cluster, clone, ['a']), false);
    assert.deepEqual((await dangersOf(cluster, clone)).match(/s_\w/g), ['s_b', 's_c']);
  }));

test('[CHG17] a build argument counts if the deploy builds the image', () =>
  inCluster(async (cluster) => {
    for (const args of [['V'], ['A=${V:-dev}']]) {
      const version = (image: string, line: string, building = ['s_web']) => ({
        ...project({ image, build: { args } }, { '.env': line }),
        building,
      });
      await deployStack(cluster, project({}, {}));
      await deployStack(cluster, version('web:1', 'V=hunter2'));
      assert.match(await dangersOf(cluster, version('web:2', '')), /in its build, because V/);
      assert.equal(await dangersOf(cluster, version('web:2', '', [])), '');
    }
  }));

test('[CHG9] a deploy that starts a stopped service is a danger, unless it leaves it out', () =>
  inCluster(async (cluster) => {
    const web = { image: 'web' };
    await deployStack(cluster, stack({ services: { web: { image: 'web:0' } } }));
    await deployStack(cluster, stack({ services: { web } }));
    await stopService(cluster, (await findService(cluster.control, 's_web')).id);
    const both = stack({ services: { web, db: { image: 'db' } } });
    assert.match(await dangersOf(cluster, both), /^started: service s_web is stopped.*--service/);
    assert.equal(await dangersOf(cluster, await limitedTo(cluster, both, ['db'])), '');
    for (const verb of ['start', 'rollback'])
      assert.deepEqual(await checkChange(cluster, { actions: [{ service: 's_web', verb }] }), []);
  }));

test("[CHG13] a migration's rollback is refused, and only warns for Docker's clients", () =>
  inCluster(async (cluster) => {
    const web = {
      image: 'web',
      depends_on: { job: { condition: 'service_completed_successfully' } },
    };
    for (const image of ['job:1', 'job:2'])
      await deployStack(cluster, stack({ services: { web, job: { image } } }));
    const job = await findService(cluster.control, 's_job');
    const update = { spec: job.spec, rollback: true };
    const warnings: string[] = [];
    const rollBack = (isLenient: boolean) =>
      updateService(
        cluster,
        job,
        { ...update, isLenient },
        (found) => void warnings.push(...warningsAmong(found).map(warningText)),
      );
    await assert.rejects(rollBack(false), /cannot roll back s_job: .*skein stack rollback s/);
    assert.equal(containerOf((await rollBack(true)).spec).image, 'job:1');
    assert.match(warnings.join(), /skein stack rollback s/);
  }));

const pinned = (digit: string, db = {}, app: object = { pull_policy: 'always' }): DesiredStack =>
  edited(
    stack({
      services: {
        db: { image: 'postgres:15', volumes: ['d:/d'], ...db },
        cache: { image: 'redis:7' },
        web: { image: 'me/app', volumes: ['u:/u'], 'x-skein': { routes: ['a.test:80'] }, ...app },
        worker: { image: 'me/app' },
      },
      volumes: { d: {}, u: {} },
    }),
    (spec) =>
      withContainer(spec, {
        image: `${containerOf(spec).image.replace(/app$/, 'app:latest')}@sha256:${digit.repeat(64)}`,
      }),
  );

test('[CHG10] a moved tag is a danger for a service with data, unless the file or the command asks for it', () =>
  inCluster(async (cluster) => {
    await deployStack(cluster, pinned('1'));
    for (const more of [{}, { environment: ['A=1'] }]) {
      assert.match(
        await dangersOf(cluster, pinned('2', more)),
        /^tag-moved: service s_db [^\n]*pull_policy: missing[^\n]*$/,
      );
    }
    assert.match(await dangersOf(cluster, pinned('2', {}, {})), /^tag-moved: service s_web /m);
    for (const desired of [
      pinned('1'),
      pinned('2', { pull_policy: 'always' }),
      pinned('2', { image: 'postgres:16' }),
      await limitedTo(cluster, pinned('2'), ['db']),
    ])
      assert.equal(await dangersOf(cluster, desired), '');
    assert.equal(await dangersOf(cluster, pinned('2'), { isRollback: true }), '');
  }));

const origin = (commit: string, committedMs: number, builtMs: number): BuildOrigin => ({
  commit,
  dirty: false,
  committedMs,
  builtMs,
});

const built = (image: string, from: BuildOrigin): DesiredStack =>
  edited(stack({ services: { web: { image } } }), (spec) => withOrigin(spec, from));

test('[CHG11] an older build is a danger, and the same image is no change', () =>
  inCluster(async (cluster) => {
    await deployStack(cluster, built('web:2', origin('b', 20, 50)));
    for (const [from, expected] of [
      [origin('a', 10, 60), /^older-build: .*commit a of .*commit b of/],
      [origin('b', 20, 40), /^older-build: .*built /],
      [origin('', 0, 40), /^older-build/],
      [origin('b', 20, 60), /^$/],
      [origin('c', 30, 40), /^$/],
    ] as const) {
      assert.match(await dangersOf(cluster, built('web:1', from)), expected);
      assert.equal(await dangersOf(cluster, built('web:1', from), { isRollback: true }), '');
      const { steps, dangers } = await planDeploy(cluster, built('web:2', from));
      assert.deepEqual([steps, dangers], [[], undefined]);
    }
  }));

const db = (...volumes: string[]) =>
  stack({ services: { db: { image: 'db', volumes } }, volumes: { a: {}, b: {} } });

test('[CHG23] replaced data is a danger, and data that is only left behind is none', () =>
  inCluster(async (cluster) => {
    assert.equal(await dangersOf(cluster, db('a:/d', '/scratch')), '');
    await deployStack(cluster, db('a:/d'));
    assert.match(await dangersOf(cluster, db('b:/d')), /^replaced: /);
    assert.equal(await dangersOf(cluster, db()), '');
  }));

const shop = (version: number, more = {}): DesiredStack => {
  const image = `app:${version}`;
  const depends_on = {
    db: { condition: 'service_started' },
    migrate: { condition: 'service_completed_successfully' },
    ...Object.fromEntries(Object.keys(more).map((key) => [key, { condition: 'service_started' }])),
  };
  return stack({
    services: {
      db: { image: `db:${version}`, configs: ['db'] },
      migrate: { image, deploy: { mode: 'replicated-job' } },
      web: { image, depends_on, volumes: ['u:/u'], configs: ['web'] },
      jobs: { image, volumes: ['u:/u'], networks: [`n${version}`] },
      ...more,
    },
    volumes: { u: {} },
    networks: { [`n${version}`]: {} },
    configs: { db: { content: `${version}` }, web: { content: `${version}` } },
  });
};

test('[CHG12] a limited deploy changes the named services and what they need, and nothing else', () =>
  inCluster(async (cluster) => {
    await deployStack(cluster, shop(1));
    const files = shop(2, { cache: { image: 'cache' } });
    const limited = await limitedTo(cluster, files, ['web']);
    const { changes, warnings } = await planDeploy(cluster, limited);
    assert.deepEqual(
      changes
        .flatMap(({ action, kind, name }) =>
          action === 'unchanged' ? [] : `${action} ${kind} ${name}`,
        )
        .toSorted(),
      [
        'created config s_web',
        'created service s_cache',
        'updated service s_migrate',
        'updated service s_web',
      ],
    );
    assert.equal(warnings, undefined);
    await deployStack(cluster, limited, false);
    const rest = (await planDeploy(cluster, files)).changes;
    assert.equal(
      rest.find(({ kind, name }) => kind === 'service' && name === 's_web')?.action,
      'unchanged',
    );
    await assert.rejects(
      limitedTo(cluster, files, ['wbe']),
      /cannot deploy service wbe: .* cache, db, jobs, migrate, web$/,
    );
  }));

const report = (replicas: number, image = 'a'): DesiredStack =>
  stack({
    services: { report: { image, deploy: { replicas }, 'x-skein': { schedule: '@daily' } } },
  });

test('[CHG51] a schedule without replicas is a danger once, and announces no run', () =>
  inCluster(async (cluster) => {
    assert.equal(await dangersOf(cluster, report(1)), '');
    assert.match(await dangersOf(cluster, report(0)), /^never-runs: service s_report .*"replicas"/);
    await deployStack(cluster, report(0));
    assert.equal(await dangersOf(cluster, report(0, 'b')), '');
    assert.equal(nextRunMs(await findService(cluster.control, 's_report'), 0), undefined);
  }));

test('[REG12] a reloaded image restarts its service and runs its migration, once', () =>
  inCluster(async (cluster) => {
    const depends_on = { migrate: { condition: 'service_completed_successfully' } };
    const files = stack({
      services: { web: { image: 'a', depends_on }, migrate: { image: 'a' }, db: { image: 'b' } },
    });
    await deployStack(cluster, files);
    const reloadedIds = [(await findService(cluster.control, 's_web')).id];
    const ListMixedImages = async () => ({ mixed: [], reloadedIds, uncheckedIds: [] });
    const registries = { ...cluster.registries, ListMixedImages };
    const desired = await withReloadedImages({ ...cluster, registries }, files, new FakeTerminal());
    const restarted = async () =>
      (await planDeploy(cluster, desired)).changes
        .filter(({ details }) => details?.includes('image: loaded again under its tag'))
        .map(({ action, name }) => `${action} ${name}`);
    assert.deepEqual(await restarted(), ['updated s_migrate', 'updated s_web']);
    await deployStack(cluster, desired);
    assert.deepEqual(await restarted(), []);
    assert.equal((await findService(cluster.control, 's_web')).spec.task.forceUpdate, 1);
  }));
