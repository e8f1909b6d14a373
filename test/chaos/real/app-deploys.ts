/** Releases of an API behind nginx, which the leader must judge with or without the client. The stack lasts for one step. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { containerOf } from '../../../src/shared/spec/edit.ts';
import { until } from '../../support/until.ts';
import type { Cluster } from './cluster.ts';
import type { Host } from './lab/host.ts';
import { CONVERGE_MS } from './remaining.ts';
import { requestJson } from './requests.ts';
import { type Operation, ROLLED_BACK, type Scene } from './step.ts';

const FIRST = 'first';
const VISIT_EVERY_MS = 200;
/** The proxies must see requests work before they can see them break. */
const WARM_UP_MS = 5000;

const RELEASES = [
  { name: 'good', code: 0, outcome: 'succeeded', serves: 'good' },
  { name: 'slow', code: 0, outcome: 'succeeded', serves: 'slow' },
  { name: 'crashing', code: ROLLED_BACK, outcome: 'failed', serves: FIRST },
  { name: 'errors', code: 1, outcome: 'failed', serves: 'errors' },
] as const;

type Release = (typeof RELEASES)[number];
type App = Scene & { readonly stack: string };

/** Writes the release, which changes both services, and returns the command that deploys it. */
function prepare({ cluster, stack }: App, release: string): string[] {
  const content = `server { listen 80; location / { return 200 '"${release}"'; } location /api/ { proxy_pass http://api:8000; } }`;
  const common = { pull_policy: 'never', environment: { RELEASE: release } };
  const front = {
    ...common,
    image: 'nginx:stable-alpine',
    configs: [{ source: 'site', target: '/etc/nginx/conf.d/default.conf' }],
    depends_on: ['api'],
    'x-skein': { routes: [{ host: `${stack}.test`, port: 80, tls: 'off' }] },
  };
  const api = {
    ...common,
    image: 'local/base',
    command: ['node', '/probe/api.mjs', release],
    volumes: ['${RUNTIME}/usr:/usr:ro', '${PROBE}:/probe:ro'],
  };
  const project = { services: { front, api }, configs: { site: { content } } };
  const file = cluster.write(`${stack}.yaml`, JSON.stringify(project));
  return ['stack', 'deploy', '--resolve-image=never', '-c', file, stack];
}

const get = (stack: string, { address }: Host, path: string): Promise<string> =>
  requestJson({ host: address, path, headers: { host: `${stack}.test` } });

function visit({ hosts }: Cluster, stack: string): Disposable & { readonly failures: string[] } {
  const failures: string[] = [];
  const timer = setInterval(() => {
    for (const host of hosts)
      get(stack, host, '/api/release').catch((error: unknown) =>
        failures.push(`${host.name}: ${String(error)}`),
      );
  }, VISIT_EVERY_MS);
  return { failures, [Symbol.dispose]: () => clearInterval(timer) };
}

/** The front end depends on the API, so it is changed last. */
async function awaitSwitch({ host, stack }: App, { name }: Release): Promise<void> {
  await until('the client has changed both services', CONVERGE_MS, async () => {
    const { services } = await host.ask(({ control }, options) =>
      control.ListServices({ filters: { names: [`${stack}_front`] } }, options),
    );
    return services.some(({ spec }) => containerOf(spec).env.includes(`RELEASE=${name}`));
  });
}

async function deploy(app: App, release: Release, isKilled: boolean): Promise<void> {
  const { step, cluster, host, stack } = app;
  const args = prepare(app, release.name);
  if (isKilled) {
    const log = `${cluster.options.logs}/${stack}.log`;
    const pid = await host.shell(`'${host.binary}' ${args.join(' ')} >'${log}' 2>&1 & echo $!`);
    await awaitSwitch(app, release);
    await host.shell(`kill -KILL ${pid}`);
    cluster.log('the client is killed');
    step.beginFault();
    return;
  }
  const switched = awaitSwitch(app, release).then(() => step.beginFault());
  const [{ code }] = await Promise.all([step.attempt(host, args), switched]);
  assert.equal(code, release.code, 'the exit code');
}

async function assertServed({ cluster, stack }: App, { serves }: Release): Promise<void> {
  for (const host of cluster.hosts) {
    assert.equal(await get(stack, host, '/'), serves, `the front end at ${host.name}`);
    const answer = get(stack, host, '/api/release');
    if (serves === 'errors') await assert.rejects(answer, /Error: 500 /);
    else assert.equal(await answer, serves, `the API at ${host.name}`);
  }
}

async function run(app: App, release: Release, isKilled: boolean): Promise<void> {
  const { step, cluster, host, stack } = app;
  await step.command(host, ...prepare(app, FIRST));
  step.afterwards(() => step.command(host, 'stack', 'rm', stack));
  using visitors = visit(cluster, stack);
  await sleep(WARM_UP_MS);
  await deploy(app, release, isKilled);
  const { outcome, undone } = await until('the release has an outcome', CONVERGE_MS, async () => {
    await sleep(500);
    const { releases } = await host.ask((client, options) =>
      client.releases.ListReleases({ stack }, options),
    );
    return releases.find((each) => each.number === 2 && !each.checking);
  });
  assert.deepEqual([outcome, undone], [release.outcome, release.serves === FIRST]);
  await step.claim(`both services serve "${release.serves}"`, () => assertServed(app, release));
  if (release.name === 'errors') {
    await until('the errors are a problem', CONVERGE_MS, async () => {
      await sleep(1000);
      const problems = (await cluster.problemLists()).flatMap((list) => list.problems);
      return problems.some(({ code, name }) => code === 'route-errors' && name.includes(stack));
    });
  } else if (!step.hasCompany) assert.deepEqual(visitors.failures, []);
}

const operationOf = (release: Release, isKilled: boolean): Operation => ({
  changes: ['app'],
  weight: 0,
  alerts: [
    ...(release.name === 'errors' ? ['route-errors'] : []),
    ...(isKilled ? ['rolled-back', 'release-failed'] : []),
  ],
  prepares: true,
  run: (scene) => run({ ...scene, stack: scene.cluster.uniqueName('app') }, release, isKilled),
});

export const APP_RELEASES = RELEASES.map(({ name }) => name);

/** A fault must not hit the host on which these run. */
export const APP_DEPLOYS: Readonly<Record<string, Operation>> = Object.fromEntries(
  RELEASES.flatMap((release) => [
    [`app-${release.name}`, operationOf(release, false)],
    [`app-${release.name}-killed`, operationOf(release, true)],
  ]),
);
