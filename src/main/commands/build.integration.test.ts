/** Building and sending images, with a fake `docker` command and a fake image store. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  appendFileSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { zstdDecompressSync } from 'node:zlib';
import { Config } from '@oclif/core';
import { MockEngine } from '../../../test/support/mock-engine.ts';
import { IMAGE_STORE, storedImageReference } from '../../shared/model/images/stored-images.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { containerOf } from '../../shared/spec/edit.ts';
import { StoredImage } from '../../shared/wire/gen/images.ts';
import { Node } from '../../shared/wire/gen/objects.ts';
import { withCluster } from '../cli/connection.ts';
import { builtSpecs } from '../cli/images/stack-images.ts';
import { configOf, digestOf } from '../cli/images/testing/archives.ts';
import { FakeDocker, REGISTRY_DIGEST } from '../cli/images/testing/fake-docker.ts';
import { withBuiltImages } from '../cli/images/with-built-images.ts';
import { desiredStack } from '../cli/stack-files.ts';
import { FakeTerminal, openControlSocket } from '../cli/testing/control-socket.ts';
import { implement } from '../cluster/rpc/service.ts';
import { COMMANDS } from './index.ts';

process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';
const config = await Config.load(join(import.meta.dirname, '../../..'));

/** It does not compress, and needs several messages. */
const BASE = randomBytes(3 * IMAGE_STORE.chunkBytes);
const [FIRST, SECOND] = [Buffer.from('first'), Buffer.from('second')];
const WEB = 'services: { web: { build: . } }';

class FakeStore {
  readonly received: string[] = [];
  isFailing = false;

  readonly services = [
    implement('ImageBlobs', {
      ListMissing: ({ digests }) => ({
        digests: digests.filter((digest) => !this.received.includes(digest)),
      }),
      Put: async (requests) => {
        if (this.isFailing) throw new RpcError(Code.UNAVAILABLE, 'the manager is stopping');
        const chunks = await Array.fromAsync(requests);
        assert.ok(chunks.every(({ data }) => data.length <= IMAGE_STORE.chunkBytes));
        const layer = zstdDecompressSync(Buffer.concat(chunks.map(({ data }) => data)));
        assert.deepEqual(chunks[0]?.blob, { digest: digestOf(layer), size: layer.length });
        this.received.push(digestOf(layer));
        return {};
      },
    }),
    implement('Images', {
      ListImages: () => ({ images: [], warnings: [] }),
      Commit: ({ name, tag, configs }) => {
        const digest = digestOf(Buffer.concat(configs));
        return {
          image: StoredImage.create({ reference: storedImageReference({ name, tag, digest }) }),
        };
      },
    }),
  ];
}

async function setUp(t: TestContext, architectures: readonly string[] = ['x86_64'], live = false) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-build-'));
  const file = join(directory, 'compose.yaml');
  process.env['XDG_CACHE_HOME'] = join(directory, 'cache');
  const docker = new FakeDocker(directory);
  const store = new FakeStore();
  const nodes = architectures.map((architecture) =>
    Node.create({ id: architecture, description: { platform: { os: 'linux', architecture } } }),
  );
  const socket = await openControlSocket({ nodes, services: store.services });
  t.after(async () => {
    docker[Symbol.dispose]();
    await socket[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  async function run(
    name: 'build' | 'image:push' | 'stack:deploy' | 'stack:diff',
    ...argv: string[]
  ) {
    const Command = await COMMANDS[name]();
    const command = new Command(
      name === 'build' ? argv : [`--socket=${socket.path}`, ...argv],
      config,
    );
    const terminal = new FakeTerminal({ live });
    command.terminal = terminal;
    await command.run();
    return terminal;
  }
  const write = (text: string): string => (writeFileSync(file, text), file);
  const deploy = (text: string, ...flags: string[]) =>
    run('stack:deploy', '--detach', '-c', write(text), ...flags, 'shop');
  const service = (name = 'shop_web') =>
    withCluster(socket.path, async ({ control }) => {
      const { services } = await control.ListServices({});
      const found = services.find(({ spec }) => spec.annotations.name === name);
      const platforms = found?.spec.task.placement?.platforms.map((each) => each.architecture);
      return (
        found && { image: containerOf(found.spec).image, platforms, version: found.meta.version }
      );
    });
  await docker.prepare([BASE, FIRST]);
  return { directory, docker, store, socket, run, write, deploy, service };
}

test('a deploy sends only missing layers, and an unchanged image is no update', async (t) => {
  const { docker, store, deploy, service } = await setUp(t);
  const text = 'services: { web: { build: . }, job: { build: . } }';
  const { stderr } = await deploy(text, '--verbose');
  assert.match(
    stderr,
    /shop\/web: sent 2 of 2 layers \(768[.\d]*KiB\)\nshop\/job: sent 0 of 2 layers\n/,
  );
  assert.equal(docker.takeCalls(/^(build|save) /).length, 2);
  const first = await service();
  assert.match(first?.image ?? '', /^127\.0\.0\.1:7949\/shop\/web:latest@sha256:/);
  assert.deepEqual(first?.platforms, ['amd64']);

  await deploy(text);
  assert.deepEqual(await service(), first);

  await docker.prepare([BASE, SECOND]);
  await deploy(text);
  assert.deepEqual(store.received, [BASE, FIRST, SECOND].map(digestOf));
  assert.notEqual((await service())?.image, first.image);
});

test("[IMG12] with containerd's store, an image is exported only if the cluster may lack a part of it", async (t) => {
  const { directory, docker, store, deploy, service } = await setUp(t);
  async function deployed() {
    const { stderr } = await deploy(WEB, '--verbose');
    return { saves: docker.takeCalls(/^save /).length, image: (await service())?.image, stderr };
  }
  const layers = [BASE, FIRST];
  await docker.prepare(layers, 'amd64', 'containerd');
  const { image } = await deployed();
  assert.partialDeepStrictEqual(await deployed(), { saves: 0, image });

  store.received.pop();
  assert.partialDeepStrictEqual(await deployed(), { saves: 1, image });
  assert.deepEqual(store.received, layers.map(digestOf));

  appendFileSync(globSync(join(directory, 'cache/skein/configs/*'))[0]!, 'damage');
  assert.partialDeepStrictEqual(await deployed(), { saves: 1, image });

  // As after a new ENV or CMD, which adds no layer.
  const otherConfig = Buffer.concat([configOf(layers), Buffer.from(' ')]);
  await docker.prepare(layers, 'amd64', 'containerd', otherConfig);
  const changed = await deployed();
  assert.equal(changed.saves, 1);
  assert.notEqual(changed.image, image);

  rmSync(join(directory, 'cache'), { recursive: true });
  writeFileSync(join(directory, 'cache'), '');
  const uncached = await deployed();
  assert.partialDeepStrictEqual(uncached, { saves: 1, image: changed.image });
  assert.match(uncached.stderr, /cannot use the cache of image configs: /);
});

test('[IMG46] an engine that does not reach the listener gets no tag, and is asked only by a machine that has sent before', async (t) => {
  const { directory, docker, store, deploy } = await setUp(t);
  async function commands(layers: readonly Buffer[]) {
    await docker.prepare(layers);
    await deploy(WEB);
    assert.ok(layers.every((layer) => store.received.includes(digestOf(layer))));
    return docker.takeCalls(/^(search|tag|push|save) /).map((call) => call.split(' ')[0]);
  }
  assert.deepEqual(await commands([BASE, FIRST]), ['save']);
  assert.deepEqual(await commands([BASE, SECOND]), ['search', 'save']);
  assert.deepEqual(await commands([Buffer.from('no layer is stored')]), ['save']);
  rmSync(join(directory, 'cache'), { recursive: true });
  assert.deepEqual(await commands([BASE, Buffer.from('third')]), ['save']);
});

test('[IMG49] dry runs and diffs build nothing, and without Git say that the sources were not compared', async (t) => {
  const { docker, run, write, deploy } = await setUp(t);
  const first = await deploy(WEB, '--dry-run');
  assert.match(first.stdout, /service shop_web/);
  assert.doesNotMatch(first.stdout, /not compared/, 'a new service has no changes to show');
  assert.deepEqual(docker.takeCalls(/./), []);
  await deploy(WEB);
  docker.takeCalls(/./);
  const { stdout, stderr } = await run('stack:diff', '-c', write(WEB), '--format=json', 'shop');
  assert.deepEqual([stdout, docker.takeCalls(/./)], ['', []]);
  assert.match(stderr, /not compared: the sources of web/);
  const { stdout: text } = await deploy(WEB, '--dry-run');
  assert.equal(text, 'no changes found; not compared: the sources of web\n');
});

test('[IMG48] a diff shows the services and migrations whose sources have changed', async (t) => {
  const { directory, docker, run, write, deploy } = await setUp(t);
  const repository = join(directory, 'repository');
  const edit = (path: string, text = randomBytes(4).toString('hex')): void => {
    mkdirSync(dirname(join(repository, path)), { recursive: true });
    writeFileSync(join(repository, path), text);
  };
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@a.test', ...args], {
      cwd: repository,
    });
  const commit = (): void => {
    git('add', '.');
    git('commit', '-qm', 'edit');
  };
  const services = `services:
    web: { build: app, image: app, pull_policy: build }
    migrate: { image: app, deploy: { mode: replicated-job } }
    other: { build: { context: other, dockerfile: ../Otherfile, args: [V=1] } }`;
  const text = 'include: [repository/compose.yaml]';
  edit('compose.yaml', services);
  const diff = async (...flags: string[]) =>
    (await run('stack:diff', '-c', write(text), ...flags, 'shop')).stdout;
  const updated = async () => (await diff()).match(/(?<=^update service shop_)\w+/gm)?.toSorted();
  for (const path of ['app/main.js', 'other/main.js', 'Otherfile']) edit(path);
  edit('app/.dockerignore', '*.md');
  git('init', '-q');
  commit();
  await deploy(text);
  docker.takeCalls(/./);
  for (const path of ['README', 'app/notes.md']) edit(path);
  edit('compose.yaml', `${services}\nx-note: 1`);
  commit();
  assert.match(
    await diff(),
    /^no changes found; not compared: the base images, .* of web, other, migrate\n$/,
  );
  edit('compose.yaml', services.replace('V=1', 'V=2'));
  assert.deepEqual(await updated(), ['other']);
  edit('compose.yaml', services);
  edit('app/untracked.sql');
  assert.deepEqual(await updated(), ['migrate', 'web']);
  rmSync(join(repository, 'app/untracked.sql'));
  edit('app/main.js');
  assert.deepEqual(await updated(), ['migrate', 'web']);
  commit();
  assert.match(
    await diff(),
    /shop_migrate\n +image: may change, because main.js has changed since commit \w{7}\n +run /,
  );
  assert.match(
    await diff('--format=json'),
    /^\{"action":"updated","kind":"service","name":"shop_web"/m,
  );
  edit('Otherfile');
  assert.deepEqual(await updated(), ['migrate', 'other', 'web']);
  assert.deepEqual(docker.takeCalls(/^build/), []);
  await docker.prepare([BASE, SECOND]);
  await deploy(text);
  commit();
  await deploy(text);
  assert.match(
    await diff(),
    /may change, because Otherfile .* uncommitted edits, which may be the same/,
  );
  rmSync(join(repository, '.git'), { recursive: true });
  edit('README');
  git('init', '-q');
  commit();
  assert.match(
    await diff(),
    /shop_migrate\n +image: may change, because this clone lacks its commit/,
  );
});

test("a service that runs a registry's image is built only with --build or --push", async (t) => {
  const { docker, store, deploy, service } = await setUp(t);
  const text = 'services: { web: { build: ., image: registry.test/web:2 } }';
  await deploy('services: { web: { image: registry.test/web:1 } }');
  await deploy(text);
  assert.deepEqual([(await service())?.image, docker.takeCalls(/./)], ['registry.test/web:2', []]);
  await deploy(text, '--push');
  assert.equal((await service())?.image, `registry.test/web:2@${REGISTRY_DIGEST}`);
  assert.deepEqual(
    [docker.takeCalls(/^push/), store.received],
    [['push -- registry.test/web:2'], []],
  );
  await deploy(text, '--build', '--strict');
  assert.match((await service())?.image ?? '', /^127\.0\.0\.1:7949\/shop\/web:2@/);
});

test('a new service whose image no registry has is built, also by later deploys', async (t) => {
  const { docker, deploy, service } = await setUp(t);
  const text = 'services: { web: { build: { tags: [a] }, image: app }, job: { image: app } }';
  const { stderr } = await deploy(text);
  assert.match(stderr, /Note: app:latest comes from its "build"/);
  assert.match(stderr, /"build.tags" is ignored/);
  const first = (await service())?.image ?? '';
  assert.match(first, /^127\.0\.0\.1:7949\/shop\/web:latest@/);
  assert.equal((await service('shop_job'))?.image, first);
  await docker.prepare([BASE, SECOND]);
  assert.doesNotMatch((await deploy(text)).stderr, /comes from/);
  assert.notEqual((await service())?.image, first);
});

test('[REG5] with pull_policy: always, a build runs only while the registry answers that it lacks the image', async (t) => {
  const { deploy, service } = await setUp(t);
  let answer: readonly [number, object] = [500, { message: '503 Service Unavailable' }];
  await using engine = await MockEngine.start((_, response) => {
    response.statusCode = answer[0];
    response.end(JSON.stringify(answer[1]));
  });
  const host = process.env['DOCKER_HOST'];
  process.env['DOCKER_HOST'] = `unix://${engine.socketPath}`;
  t.after(() => {
    if (host === undefined) delete process.env['DOCKER_HOST'];
    else process.env['DOCKER_HOST'] = host;
  });
  const text = 'services: { web: { build: ., image: registry.test/web:2, pull_policy: always } }';
  const outage = answer;
  await assert.rejects(deploy(text), /cannot resolve image .*503/);
  answer = [404, { message: 'manifest unknown' }];
  await deploy(text);
  assert.match((await service())?.image ?? '', /^127\.0\.0\.1:7949\/shop\/web:2@/);
  answer = outage;
  await assert.rejects(deploy(text), /cannot resolve image .*503/);
  answer = [200, { Descriptor: { digest: REGISTRY_DIGEST }, Platforms: [] }];
  await deploy(text);
  assert.equal((await service())?.image, `registry.test/web:2@${REGISTRY_DIGEST}`);
});

test("a service with Swarm's defaults is not built for want of an image", async (t) => {
  const { docker, deploy, service } = await setUp(t);
  await deploy(
    'services: { web: { build: ., image: app, deploy: { labels: [com.skein.defaults=swarm] } } }',
  );
  assert.deepEqual([(await service())?.image, docker.takeCalls(/./)], ['app:latest', []]);
});

test('a service that names the image of a build runs that build', async (t) => {
  const { docker, deploy, service } = await setUp(t);
  const others = 'job: { image: "app:latest" }, old: { image: "app:1" }';
  const text = `services: { web: { build: ., image: app }, ${others} }`;
  const images = () =>
    Promise.all(['web', 'job', 'old'].map(async (key) => (await service(`shop_${key}`))?.image));
  await deploy(text, '--no-build');
  assert.deepEqual(await images(), ['app:latest', 'app:latest', 'app:1']);
  await deploy(text, '--build');
  const [web = '', ...rest] = await images();
  assert.match(web, /^127\.0\.0\.1:7949\/shop\/web:latest@/);
  assert.deepEqual([rest, docker.takeCalls(/^build /).length], [[web, 'app:1'], 1]);
});

test('[PRV26] a preview builds under its own names, which its services and builds follow', async (t) => {
  const { docker, socket, run, write } = await setUp(t);
  const file = write(`
x-skein: { stacks: { shop: {}, shop-pr-*: {} } }
services:
  web: { build: { dockerfile_inline: FROM registry.test/base }, image: registry.test/web }
  tool: { build: { target: tool, additional_contexts: ["lib=docker-image://registry.test/base"] } }
  base: { build: { additional_contexts: ["old=docker-image://registry.test/base"] }, image: registry.test/base }
  job: { image: "registry.test/web:latest" }
  old: { image: "registry.test/web:1" }`);
  const pulled = { Id: 'a', Os: 'linux', Architecture: 'amd64', RepoDigests: ['base@sha256:a'] };
  docker.write('listed', 'registry.test/base:latest\n');
  docker.write('tag-registry.test_base_latest', JSON.stringify(pulled));
  await run('build', '-c', file, '--stack=shop-pr-1', '--push', '--pull');
  const calls = docker.takeCalls(/^(?:build|pull|push|tag) /).join('\n');
  assert.doesNotMatch(calls, /^(?:pull|push|tag) .*registry|--tag=registry/m);
  const base = 'docker-image://shop-pr-1-base:latest';
  assert.match(calls, new RegExp(`--tag=shop-pr-1-web:.*=registry.test/base:latest=${base}`));
  assert.match(calls, new RegExp(`--tag=shop-pr-1-tool:.*=lib=${base}`));

  const terminal = new FakeTerminal();
  const files = { 'compose-file': [file], profile: [], strict: false };
  for (const flags of [{}, { push: true }]) {
    const specs = await withCluster(socket.path, async (cluster) =>
      withBuiltImages(
        cluster,
        await desiredStack('shop-pr-1', { ...files, ...flags }, terminal, {
          cluster: () => assert.fail(),
          fetch: 'needed',
        }),
        { terminal, flags, isQuiet: true },
      ),
    );
    assert.deepEqual(specs.map((spec) => containerOf(spec).image.replace(/@.*/, '')).toSorted(), [
      ...['base', 'tool', 'web', 'web'].map((key) => `127.0.0.1:7949/shop-pr-1/${key}:latest`),
      'registry.test/web:1',
    ]);
    assert.deepEqual(docker.takeCalls(/--tag=registry|^push .*registry/), []);
  }
});

test('--no-build uses the last build, or keeps the deployed image', async (t) => {
  const { directory, docker, run, write, deploy, service } = await setUp(t);
  await assert.rejects(
    deploy(WEB, '--no-build'),
    /no local image shop-web:latest for linux\/amd64/,
  );
  assert.equal((await run('build', '-c', write(WEB), '--stack=shop')).stdout, 'shop-web:latest\n');
  docker.takeCalls(/./);
  await deploy(WEB, '--no-build');
  const deployed = await service();
  rmSync(join(directory, 'docker/tag-shop-web_latest'));
  assert.match((await deploy(WEB, '--no-build')).stderr, /service web keeps its image/);
  assert.deepEqual([await service(), docker.takeCalls(/^build/)], [deployed, []]);
});

test('[MNG263] --no-build refuses only an image that was built for other listed stacks alone', async (t) => {
  const { run, write, deploy } = await setUp(t);
  const plain = 'services: { web: { build: ., image: app, pull_policy: build } }';
  const listed = `x-skein: { stacks: { shop: {}, shop-staging: {} } }\n${plain}`;
  const build = (text: string, stack: string) => run('build', '-c', write(text), '--stack', stack);
  await build(plain, 'other');
  await deploy(listed, '--no-build');
  await build(listed, 'shop-staging');
  await assert.rejects(deploy(listed, '--no-build'), /was built for stack shop-staging\./);
  await deploy(plain, '--no-build');
  await build(listed, 'shop');
  await deploy(listed, '--no-build');
});

test('[CHG27] --no-build fails if Docker does not answer, but needs no Docker', async (t) => {
  const { directory, docker, deploy } = await setUp(t);
  await deploy(WEB);
  docker.write('docker', '#!/bin/sh\necho permission denied >&2; exit 1');
  await assert.rejects(deploy(WEB, '--no-build'), /cannot look for the local .*permission denied/);
  process.env['PATH'] = join(directory, 'empty');
  assert.match((await deploy(WEB, '--no-build')).stderr, /service web keeps its image/);
});

test("an image is built for the platforms of the service's nodes", async (t) => {
  const { docker, deploy, service } = await setUp(t, ['x86_64', 'aarch64']);
  await docker.prepare([SECOND], 'arm64');
  const arm = "arm: { build: ., deploy: { placement: { constraints: ['node.id==aarch64'] } } }";
  await deploy(`services: { web: { build: . }, ${arm} }`);
  assert.deepEqual((await service())?.platforms, ['amd64', 'arm64']);
  assert.deepEqual((await service('shop_arm'))?.platforms, ['arm64']);
});

test('an image that no node could run is refused before anything is sent', async (t) => {
  const { docker, store, run, write, deploy } = await setUp(t, ['aarch64']);
  await assert.rejects(
    deploy('services: { web: { build: { platforms: [linux/amd64] } } }'),
    /lists linux\/amd64, but its nodes are linux\/arm64/,
  );
  assert.deepEqual(docker.takeCalls(/./), []);
  await run('build', '-c', write(WEB), '--stack=shop');
  await assert.rejects(
    run('image:push', 'shop-web:latest'),
    /is for linux\/amd64, but the nodes are linux\/arm64/,
  );
  assert.deepEqual(store.received, []);
});

test('image push prints the name for a service', async (t) => {
  const { run, write } = await setUp(t);
  await assert.rejects(run('image:push', 'none'), /the local Docker Engine does not have it/);
  await run('build', '-c', write('services: { a: { build: ., image: registry.test/a/b:1 } }'));
  const push = async (...flags: string[]) =>
    (await run('image:push', 'registry.test/a/b:1', ...flags)).stdout;
  assert.match(await push(), /^127\.0\.0\.1:7949\/a\/b:1@sha256:\w{64}\n$/);
  assert.match(await push('--name=c'), /7949\/c:latest@/);
  await assert.rejects(push('--name=C'), /--name C: an image name has/);
});

test('a failed build or upload changes no service, and names its cause', async (t) => {
  const { directory, store, deploy, service } = await setUp(t);
  store.isFailing = true;
  await assert.rejects(
    deploy(WEB),
    /cannot send image shop\/web: the manager is stopping\nRun the command again/,
  );
  await assert.rejects(deploy('services: { web: { build: gone } }'), /gone does not exist/);
  rmSync(join(directory, 'docker/next-amd64'));
  await assert.rejects(
    deploy(WEB, '--quiet'),
    /service web: "docker build" ended with exit code 1\n {4}the build broke/,
  );
  process.env['PATH'] = join(directory, 'empty');
  await assert.rejects(deploy(WEB), /the docker command is not installed/);
  assert.equal(await service(), undefined);
});

test('a build for another platform that cannot execute its steps asks for emulation', async (t) => {
  const { directory, docker, run, write, deploy } = await setUp(t, ['aarch64']);
  const build = (platform: string) => run('build', '-c', write(WEB), `--platform=${platform}`);
  await assert.rejects(deploy(WEB), /the build broke\nNo service was changed[^\n]*$/);
  docker.write('failure', '#5 0.21 exec /bin/sh: exec format error\n');
  const advice = /\nA build for linux\/arm64 on linux\/amd64 needs emulation\. .*qemu-user-static/;
  await assert.rejects(deploy(WEB), advice);
  await assert.rejects(deploy(WEB, '--verbose'), advice);
  await assert.rejects(build('linux/arm64'), advice);
  // On the engine's own platform, the file that the step runs is at fault.
  rmSync(join(directory, 'docker/next-amd64'));
  await assert.rejects(build('linux/amd64'), /ended with exit code 1$/);
});

test('on a terminal, where Docker prints its own errors, the advice names the error', async (t) => {
  const { docker, run, write } = await setUp(t, [], true);
  docker.write('failure', '');
  await assert.rejects(
    run('build', '-c', write(WEB), '--platform=linux/arm64'),
    /\nIf Docker reported "exec format error", a build for linux\/arm64 on linux\/amd64 needs emulation/,
  );
});

test("[KEYF6] a secret's value is not among Docker's arguments", async (t) => {
  const { directory, docker, run, write } = await setUp(t);
  writeFileSync(join(directory, '.env'), 'BUILD_TEST_TOKEN=hush');
  const file = write(`
services: { web: { build: { dockerfile_inline: FROM a, args: [A=b c], secrets: [token, key] } } }
secrets: { token: { environment: BUILD_TEST_TOKEN }, key: { file: 'a,b' } }`);
  await run('build', '-c', file, '--stack=shop', '--no-cache');
  const secrets = `--secret=id=token,env=SKEIN_BUILD_SECRET_0 --secret=id=key,"src=${directory}/a,b"`;
  assert.deepEqual(docker.takeCalls(/^(build|input)/), [
    `build --tag=shop-web:latest --file=- --build-arg=A ${secrets} --no-cache ${directory}`,
    'input: FROM a hush',
  ]);
  const args = ['A=1', 'A=b=c', 'SSH_PRIVATE_KEY=k', 'PATH=/x', 'DOCKER_HOST=x', 'a.b=x'];
  await run('build', '-c', file, ...args.map((arg) => `--build-arg=${arg}`));
  const [call = '', ...variables] = docker.takeCalls(/^build |^env: (?:A=|SSH_PRIV|\w+=\/?x$)/);
  assert.deepEqual(call.match(/(?<=--build-arg=)\S+/g), ['A', 'SSH_PRIVATE_KEY', ...args.slice(3)]);
  assert.deepEqual(variables.toSorted(), ['env: A=b=c', 'env: SSH_PRIVATE_KEY=k']);
});

test('[KEYF3] no image is built if one would contain a key', async (t) => {
  const { directory, docker, run, write, deploy } = await setUp(t);
  const cluster = 'servers: { "ssh://a.test": {} }\nalerts: { a: { url: { file: url.txt } } }';
  writeFileSync(join(directory, 'cluster.yaml'), cluster);
  writeFileSync(join(directory, 'url.txt'), 'hush');
  const text = `services:
  first: { build: { dockerfile_inline: FROM a } }
  web: { build: { dockerfile_inline: "FROM a\\nCOPY . ." } }`;
  const refusal = /cannot build the image of service web: it would contain the secrets in url.txt/;
  await assert.rejects(deploy(text), refusal);
  await assert.rejects(run('build', '-c', write(text)), refusal);
  await assert.rejects(run('stack:diff', '-c', write(text), 'shop'), refusal);
  assert.deepEqual(docker.takeCalls(/^build /), []);
  writeFileSync(join(directory, '.dockerignore'), 'url.txt');
  await deploy(text);
});

test('a context that contains the state of "skein up" is reported until it is ignored', async (t) => {
  const { directory, run, write } = await setUp(t);
  mkdirSync(join(directory, '.skein'));
  const warnings = async () => (await run('build', '-q', '-c', write(WEB))).stderr;
  assert.match(await warnings(), /add the line .skein to \S+\.dockerignore\n$/);
  writeFileSync(join(directory, '.dockerignore'), '\uFEFF.skein/\r\n.git\r\n');
  assert.equal(await warnings(), '');
  for (const text of ['.skein\n!.skein/a', '.*\n!.s*', '*\n!**/*.key', '.git\r.skein\r']) {
    writeFileSync(join(directory, '.dockerignore'), text);
    assert.match(await warnings(), /contains .skein/, text);
  }
  writeFileSync(join(directory, '.dockerignore'), '*\n!src\n!*.json');
  assert.equal(await warnings(), '');
  rmSync(join(directory, '.dockerignore'));
  symlinkSync(tmpdir(), join(directory, '.skein/shop'));
  assert.equal(await warnings(), '');
});

test('nodes on the engine that builds get a tag, and nothing is sent', async (t) => {
  const { docker, store, socket, write } = await setUp(t);
  const terminal = new FakeTerminal();
  const files = { 'compose-file': [write(WEB)], profile: [], strict: true };
  const { services, builds = [] } = await desiredStack('shop', files, terminal, {
    cluster: () => assert.fail(),
    fetch: 'always',
  });
  const options = { terminal, flags: {}, isQuiet: true, sharesEngine: true };
  const image = async (): Promise<string> => {
    const specs = await withCluster(socket.path, (cluster) =>
      builtSpecs(cluster, { services, builds }, options),
    );
    return containerOf(specs.get('shop_web') ?? assert.fail()).image;
  };
  const first = await image();
  assert.match(first, /^shop-web:build-\w{12}$/);
  assert.equal(await image(), first);
  await docker.prepare([BASE, SECOND]);
  docker.write('listed', `shop-web:latest\n${first}\n`);
  assert.notEqual(await image(), first);
  assert.deepEqual(
    [docker.takeCalls(/^(rmi|save)/), store.received],
    [[`rmi --no-prune ${first}`], []],
  );
});

test("the build's own result is deployed, although its tag names an earlier one", async (t) => {
  const { docker, store, deploy } = await setUp(t);
  await deploy(WEB);
  docker.write('help', '--load');
  docker.write('keeps-tag', '');
  docker.write('progress', '1kB\r2kB\r\n');
  await docker.prepare([BASE, SECOND]);
  assert.match((await deploy(WEB, '--verbose')).stderr, /\n1kB\n2kB\n/);
  assert.equal(store.received.at(-1), digestOf(SECOND));
  assert.deepEqual(
    docker.takeCalls(/^build /).map((call) => call.includes('--load')),
    [false, true],
  );
});

test("a concurrent build's image is not deployed if the engine does not know the reported ID", async (t) => {
  const { docker, store, deploy } = await setUp(t);
  await deploy(WEB);
  docker.write('help', '--load');
  docker.write('keeps-tag', '');
  docker.write('reported-id', 'sha256:unknown');
  await docker.prepare([BASE, SECOND]);
  await deploy(WEB);
  assert.equal(store.received.at(-1), digestOf(SECOND));
  assert.equal(docker.takeCalls(/^rmi .*skein-build-/).length, 1);
});

test('images are built after those that they need', async (t) => {
  const { docker, run, write, deploy } = await setUp(t);
  const built = () => docker.takeCalls(/^build /).map((call) => /--tag=shop-(\w+)/.exec(call)?.[1]);
  const text = `services:
    a: { build: { target: a }, depends_on: [db] }
    db: { image: db, depends_on: [b] }
    b: { build: { dockerfile_inline: FROM shop-c } }
    c: { build: { additional_contexts: [lib=service:d] } }
    d: { build: . }`;
  await deploy(text);
  assert.deepEqual(built(), ['d', 'c', 'b', 'a']);
  docker.write('help', '--load');
  await run('build', '-c', write(text), '--stack=shop', '--pull', 'c');
  assert.match(
    docker.takeCalls(/^(build|with)/).join('\n'),
    /shop-d:latest --pull .*\nwith: .*\n.*=lib=docker-image:\/\/shop-d:latest \S+\nwith: desktop$/,
  );
  await assert.rejects(
    deploy(text.replace('build: . }', 'build: { dockerfile_inline: FROM shop-b } }')),
    /the images need each other: b -> c -> d -> b/,
  );
});

test("[REG13] --pull moves the engine's own tag of a base image", async (t) => {
  const { docker, run, write } = await setUp(t);
  const image = { Id: 'a', Os: 'linux', Architecture: 'arm64' };
  docker.write('listed', 'node:22\nmine:latest\nother:1\n<none>:<none>\n');
  docker.write('tag-node_22', JSON.stringify({ ...image, RepoDigests: ['node@sha256:a'] }));
  docker.write('tag-mine_latest', JSON.stringify(image));
  const dockerfile_inline = 'FROM mine\nFROM absent\nFROM node:22';
  const file = write(JSON.stringify({ services: { web: { build: { dockerfile_inline } } } }));
  await run('build', '-c', file);
  assert.deepEqual(docker.takeCalls(/^pull/), []);
  await run('build', '-c', file, '--pull');
  assert.deepEqual(docker.takeCalls(/^pull/), ['pull --platform=linux/arm64 -- node:22']);
});

test('a base image for two platforms is built on an engine that drops untagged images', async (t) => {
  const { docker, store, deploy } = await setUp(t, ['x86_64', 'aarch64']);
  await docker.prepare([SECOND], 'arm64');
  docker.write('drops-untagged', '');
  await deploy('services: { web: { build: { dockerfile_inline: FROM shop-x } }, x: { build: . } }');
  assert.deepEqual(store.received.toSorted(), [BASE, FIRST, SECOND].map(digestOf).toSorted());
});

test('skein build needs nothing that only a deploy reads', async (t) => {
  const { docker, run, write } = await setUp(t);
  await docker.prepare([SECOND], 'arm64');
  const file = write(`
services:
  web: { build: ., platform: linux/arm64, env_file: gone, secrets: [key], environment: ["A=\${UNSET:?}"] }
secrets: { key: { file: gone } }`);
  await run('build', '-c', file, '--build-arg=A=1', '--build-arg=UNSET');
  assert.match(docker.takeCalls(/^build /).join(), /--platform=linux\/arm64 --build-arg=A \S+$/);
});

test('a deploy follows pull_policy: build, and a platform that its nodes have', async (t) => {
  const { deploy, service } = await setUp(t, ['x86_64', 'aarch64']);
  const text =
    'services: { web: { build: ., image: app, pull_policy: build, platform: linux/amd64 } }';
  await deploy(text, '--strict');
  assert.match((await service())?.image ?? '', /7949\/shop\/web:latest@/);
  assert.deepEqual((await service())?.platforms, ['amd64']);
  const { stderr } = await deploy(text.replace('amd64', 's390x'), '--dry-run');
  assert.match(stderr, /platform linux\/s390x of service web is ignored/);
});
