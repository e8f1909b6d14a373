/** Tags are pinned to digests by the commands; a mock engine stands for the engine and its registry. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, beforeEach, describe, test } from 'node:test';
import { MockEngine } from '../../../../test/support/mock-engine.ts';
import { PULL_LABEL } from '../../../shared/model/images/pull-policy.ts';
import { run, socket, specOf, useCluster } from '../../commands/testing/typed.ts';
import { readCompose, withFiles } from '../../../shared/stack/testing/compose.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { withCluster } from '../connection.ts';
import { withImages } from '../up/images.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { withDigests } from '../../../shared/client/image-digests.ts';
import { withHostEngine } from './image-digests.ts';
import { planPinned } from '../../../workers/http/console/deploy-plan.ts';
import { readUpload } from '../../../workers/http/console/read-upload.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { deployStack, readStack } from '../../api.ts';
import { lookUp } from './registry-lookup.ts';

const [FIRST, SECOND] = [`sha256:${'1'.repeat(64)}`, `sha256:${'2'.repeat(64)}`];
const PLATFORMS = [
  { architecture: 'arm', os: 'linux' },
  { architecture: 'amd64', os: 'linux' },
];

const denied = () => Promise.reject(new RpcError(Code.PERMISSION_DENIED, 'denied'));
const imageOf = (name: string): string => containerOf(specOf(name)).image;
const create = (name: string, ...words: string[]) =>
  run('service:create', ['-d', '--name', name, ...words]);
const update = (...words: string[]) => run('service:update', ['-d', ...words]);
const versions = () =>
  socket.store.view((view) =>
    [...view.services.all()].map(({ meta }) => meta.version.index).join(),
  );

describe('image digests', () => {
  useCluster();
  let engine: MockEngine;
  /** Undefined while the registry is down. */
  let digest: string | undefined;

  before(async () => {
    engine = await MockEngine.start(({ url = '', headers }, response) => {
      if (url.includes('hanging')) return;
      const isDenied = url.includes('private.test') && headers['x-registry-auth'] === undefined;
      const found = { Descriptor: { digest }, Platforms: PLATFORMS };
      response.statusCode = isDenied || digest === undefined ? 500 : 200;
      response.end(JSON.stringify(response.statusCode === 200 ? found : { message: 'denied' }));
    });
    const auths = { 'private.test': { auth: Buffer.from('ada:a').toString('base64') } };
    writeFileSync(join(engine.directory, 'config.json'), JSON.stringify({ auths }));
    process.env['DOCKER_HOST'] = `unix://${engine.socketPath}`;
    process.env['DOCKER_CONFIG'] = engine.directory;
  });
  beforeEach(() => {
    digest = FIRST;
    engine.requests.length = 0;
    delete process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'];
  });
  after(() => engine[Symbol.asyncDispose]());

  const fileOf = (service: string): string => {
    const path = join(engine.directory, 'compose.yaml');
    writeFileSync(path, `services: { web: { ${service} } }`);
    return path;
  };

  const withLeadersRegistry = (cluster: Cluster): Cluster => ({
    ...cluster,
    control: { ...cluster.control, ListNodes: () => Promise.resolve({ nodes: [Node.create({})] }) },
    registries: {
      ...cluster.registries,
      ListRegistryLogins: () => Promise.resolve({ logins: [] }),
      ResolveImage: () =>
        digest === undefined ? denied() : Promise.resolve({ digest, platforms: [] }),
    },
  });

  /** Resolves with whether the stack's service was changed. */
  async function deploy(stack: string, service: string, ...flags: string[]): Promise<boolean> {
    const earlier = versions();
    await run('stack:deploy', ['-d', '-c', fileOf(service), ...flags, stack]);
    return versions() !== earlier;
  }

  test('a deploy updates a moved tag and leaves an unmoved one alone', async () => {
    await deploy('a', 'image: nginx');
    assert.equal(imageOf('a_web'), `nginx:latest@${FIRST}`);
    assert.deepEqual(specOf('a_web').task.placement?.platforms ?? [], []);
    assert.ok(engine.requests.includes('GET /v1.51/distribution/nginx:latest/json'));
    for (const flags of [[], ['--resolve-image=always'], ['--resolve-image=changed']]) {
      assert.equal(await deploy('a', 'image: nginx', ...flags), false, flags.join());
    }
    digest = undefined;
    assert.equal(await deploy('a', 'image: nginx'), false);
    digest = SECOND;
    assert.equal(await deploy('a', 'image: nginx', '--resolve-image=never'), false);
    assert.equal(await deploy('a', 'image: nginx', '--resolve-image=changed'), false);
    const { stdout } = await run('stack:diff', ['-c', fileOf('image: nginx'), 'a']);
    assert.match(stdout, /image: .*sha256:1.* -> .*sha256:2/);
    assert.equal(await deploy('a', 'image: nginx'), true);
    assert.equal(imageOf('a_web'), `nginx:latest@${SECOND}`);
    await deploy('a', 'image: nginx:2', '--resolve-image=changed');
    assert.equal(imageOf('a_web'), `nginx:2@${SECOND}`);
    assert.doesNotMatch((await run('service:ls', [])).stdout, /sha256/);
  });

  test('[REG5] a failed lookup is an error with "always", and otherwise dangerous for a pinned service', async () => {
    const always = '--resolve-image=always';
    await deploy('f', 'image: nginx');
    digest = undefined;
    const earlier = versions();
    await assert.rejects(deploy('f', 'image: nginx', always), /cannot resolve image/);
    await assert.rejects(deploy('f', 'image: nginx, pull_policy: always'), /cannot resolve image/);
    await assert.rejects(deploy('f', 'image: other.test/app', always), /cannot resolve image/);
    await assert.rejects(deploy('f', 'image: nginx', '--refuse-dangerous'), /dangerous/);
    await deploy('f', 'image: nginx', '--refuse-dangerous', '--resolve-image=changed');
    assert.equal(versions(), earlier);
    for (const local of ['image: loaded', 'image: other.test/app, pull_policy: missing'])
      assert.equal(await deploy('g', local, always, '--refuse-dangerous'), true);
  });

  test('[CHG42] an official image keeps its digest, and another one needs --yes', async () => {
    const official = 'image: postgres, volumes: ["/srv/a:/data"]';
    const other = 'image: team/db, volumes: ["/srv/b:/data"]';
    await deploy('h', official);
    await deploy('i', other);
    digest = undefined;
    assert.equal(await deploy('h', official), false);
    await assert.rejects(deploy('i', other), /cannot resolve image team[^]*--yes/);
    digest = SECOND;
    await assert.rejects(deploy('h', official, '--refuse-dangerous'), /dangerous/);
    for (const flags of [[], ['--yes']]) assert.equal(await deploy('h', official, ...flags), false);
    const { stdout, stderr } = await run('stack:diff', ['-c', fileOf(official), 'h']);
    assert.doesNotMatch(stdout, /sha256:2/);
    assert.match(stderr, /h_web has data, and keeps its image/);
    await assert.rejects(deploy('i', other), /has moved[^]*--yes/);
    await deploy('h', official, '--service=web');
    await deploy('i', other, '--yes');
    for (const name of ['h_web', 'i_web']) assert.ok(imageOf(name).endsWith(SECOND), name);
    digest = FIRST;
    await deploy('h', official, '--resolve-image=always');
    await deploy('i', `${other}, pull_policy: always`);
    for (const name of ['h_web', 'i_web']) assert.ok(imageOf(name).endsWith(FIRST), name);
  });

  test('[CHG10] [CHG42] a terminal gets the same image, and each pull_policy ends the refusal', async (t) => {
    const official = 'image: postgres, volumes: ["/srv/c:/data"]';
    const other = 'image: team/db, volumes: ["/srv/d:/data"]';
    await deploy('j', official);
    await deploy('k', other);
    digest = SECOND;
    await assert.rejects(deploy('k', other), /"pull_policy: always".*"pull_policy: missing"/);
    for (let round = 0; round < 2; round += 1) await deploy('k', `${other}, pull_policy: missing`);
    for (const stream of [process.stdin, process.stderr]) {
      const { isTTY } = stream;
      t.after(() => Object.assign(stream, { isTTY }));
      stream.isTTY = true;
    }
    await deploy('j', official, '--yes');
    for (const name of ['j_web', 'k_web']) assert.ok(imageOf(name).endsWith(FIRST), name);
  });

  test('a service that runs by its tag is pinned only on request, with its platforms', async () => {
    await deploy('b', 'image: nginx', '--resolve-image=never');
    assert.equal(await deploy('b', 'image: nginx'), false);
    assert.deepEqual(engine.requests, []);
    assert.equal(await deploy('b', 'image: nginx', '--resolve-image=always'), true);
    const { platforms = [] } = specOf('b_web').task.placement ?? {};
    assert.deepEqual(
      platforms.map(({ architecture }) => architecture),
      ['', 'amd64'],
    );
    assert.equal(await deploy('b', 'image: nginx'), false);
    await update('--image=other:1', '--resolve-image=never', 'b_web');
    assert.deepEqual(specOf('b_web').task.placement?.platforms, []);
  });

  test('[REG14] pull_policy: always follows the tag of a service without a digest, or fails', async () => {
    const always = 'image: team/app, pull_policy: always';
    const byLibrary = (stack: string) => {
      const files = { 'compose.yaml': `services: { web: { ${always} } }` };
      const desired = readStack({ name: stack, files });
      return withCluster(socket.path, (cluster) =>
        deployStack(withLeadersRegistry(cluster), desired, { isDetached: true }),
      );
    };
    for (const [stack, follow] of [
      ['cli', () => deploy('cli', always)],
      ['library', () => byLibrary('library')],
    ] as const) {
      digest = undefined;
      await deploy(stack, 'image: team/app');
      await assert.rejects(follow(), /cannot resolve image team/);
      digest = SECOND;
      await follow();
      assert.equal(imageOf(`${stack}_web`), `team/app:latest@${SECOND}`);
      assert.equal(await deploy(stack, always), false);
    }
  });

  const diff = async (stack: string, ...flags: string[]) =>
    (await run('stack:diff', ['-c', fileOf('image: nginx'), ...flags, stack])).stdout;

  test('[IMG49] a diff names the tags that it has not compared', async () => {
    const uncompared = 'no changes found; not compared: the image of tag nginx:latest\n';
    await deploy('seen', 'image: nginx');
    await deploy('unseen', 'image: nginx', '--resolve-image=never');
    assert.match(await diff('seen'), /up to date/);
    assert.equal(await diff('unseen'), uncompared);
    for (const which of ['never', 'changed'])
      assert.equal(await diff('seen', `--resolve-image=${which}`), uncompared);
    digest = undefined;
    assert.equal(await diff('seen'), uncompared);
  });

  test('another spelling of an image replaces no task, pinned or not', async () => {
    for (const [stack, ...first] of [['pinned'], ['tagged', '--resolve-image=never']] as const) {
      await deploy(stack, 'image: x:1', ...first);
      const { task } = specOf(`${stack}_web`);
      for (const image of ['library/x:1', 'docker.io/x:1', 'index.docker.io/library/x:1']) {
        for (const flags of [[], ['--resolve-image=changed'], ['--resolve-image=never']]) {
          await deploy(stack, `image: ${image}`, ...flags);
          assert.deepEqual(specOf(`${stack}_web`).task, task, `${image} ${flags.join()}`);
        }
      }
      await deploy(stack, 'image: other/x:1', '--resolve-image=never');
      assert.equal(imageOf(`${stack}_web`), 'other/x:1');
    }
  });

  test('pull_policy and the offline variable keep a deploy away from the registry', async () => {
    await deploy('c', 'image: nginx, pull_policy: never');
    assert.equal(specOf('c_web').annotations.labels[PULL_LABEL], 'never');
    await deploy('c', 'image: nginx, pull_policy: never', '--resolve-image=always');
    process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';
    await deploy('d', 'image: nginx');
    assert.deepEqual(engine.requests, []);
    await deploy('e', 'image: nginx, pull_policy: always');
    assert.equal(imageOf('e_web'), `nginx:latest@${FIRST}`);
  });

  test('service update --image is a change only if the tag has moved', async () => {
    await create('app', 'app');
    assert.equal(imageOf('app'), `app:latest@${FIRST}`);
    await assert.rejects(update('--image=app', 'app'), /no changes detected/);
    digest = undefined;
    const { stderr } = await update('--image=app', '--force', 'app');
    assert.match(stderr, /cannot resolve image app:latest: .*denied; the service keeps/);
    digest = SECOND;
    await update('--env-add=A=1', 'app');
    assert.equal(imageOf('app'), `app:latest@${FIRST}`);
    await update('--image=app:latest', 'app');
    assert.equal(imageOf('app'), `app:latest@${SECOND}`);
    digest = FIRST;
    await update('--resolve-image=always', 'app');
    assert.equal(imageOf('app'), `app:latest@${FIRST}`);
    await update('--image=app', '--resolve-image=never', 'app');
    assert.equal(imageOf('app'), 'app');
  });

  test('a login resolves the digest but is stored only on request; no login is no error', async () => {
    await create('private', 'private.test/app:1');
    const { image, pullOptions } = containerOf(specOf('private'));
    assert.deepEqual([image, pullOptions?.registryAuth ?? ''], [`private.test/app:1@${FIRST}`, '']);
    await update('--with-registry-auth', 'private');
    assert.notEqual(containerOf(specOf('private')).pullOptions?.registryAuth ?? '', '');
    await create('public', '--with-registry-auth', 'nginx:1');
    assert.equal(imageOf('public'), `nginx:1@${FIRST}`);
  });

  test('up sends the login, pins tags and keeps local builds', async () => {
    const text = 'services: { a: { image: private.test/a }, b: { image: built, build: . } }';
    const desired = readCompose([text], withFiles({}));
    const { services } = await withCluster(socket.path, ({ control }) =>
      withImages(control, desired, { warn: (warning) => assert.fail(warning) }),
    );
    const facts = services.map((spec) => {
      const { image, pullOptions } = containerOf(spec);
      return [image, pullOptions !== undefined, spec.annotations.labels[PULL_LABEL]];
    });
    assert.deepEqual(facts, [
      [`private.test/a:latest@${FIRST}`, true, undefined],
      ['built:latest', false, 'missing'],
    ]);
  });

  const planOf = (stack: string, service: string) => {
    const files = [{ name: 'compose.yaml', text: `services: { web: { ${service} } }` }];
    const input = { stack, files, compose: ['compose.yaml'], variables: {}, prune: false };
    const desired = readUpload(input).desired ?? assert.fail();
    return withCluster(socket.path, (cluster) =>
      planPinned(withLeadersRegistry(cluster), desired, false),
    );
  };

  test('[CNS10] the console pins tags through the leader, and keeps the image of a database', async () => {
    const plannedImage = async (stack: string, service: string) =>
      containerOf((await planOf(stack, service)).desired.services[0] ?? assert.fail()).image;
    const database = 'image: postgres, volumes: ["/srv/db:/data"]';
    const own = 'image: team/app, pull_policy: always';
    assert.equal(await plannedImage('db', database), `postgres:latest@${FIRST}`);
    await deploy('db', database);
    await deploy('own', own);
    digest = SECOND;
    assert.equal(await plannedImage('db', database), `postgres:latest@${FIRST}`);
    assert.equal(await plannedImage('own', own), `team/app:latest@${SECOND}`);
    digest = undefined;
    await assert.rejects(planOf('own', own), /cannot resolve image team/);
    const { plan } = await planOf('own', 'image: team/app');
    assert.deepEqual(
      plan.dangers?.map(({ code }) => code),
      ['tag-unresolved'],
    );
  });

  test("[MNG106] a caller that may not list the cluster's logins asks its own engine", async () => {
    const { services } = readCompose(['services: { a: { image: nginx } }'], withFiles({}));
    const pinned = await withCluster(socket.path, ({ control, registries }) =>
      withDigests(
        control,
        services,
        withHostEngine({
          which: 'always',
          registries: { ...registries, ListRegistryLogins: denied, ResolveImage: denied },
          warn: (warning) => assert.fail(warning),
        }),
      ),
    );
    assert.deepEqual(
      pinned.map((spec) => containerOf(spec).image),
      [`nginx:latest@${FIRST}`],
    );
  });

  test('a registry that hangs does not block a command', async () => {
    const lookup = { socketPath: engine.socketPath, image: 'hanging:1', auth: '', timeoutMs: 50 };
    await assert.rejects(lookUp(lookup), /no response within/);
  });
});
