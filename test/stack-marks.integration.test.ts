/**
 * Production, staging and a preview come from one project, and each has marked variables, a marked secret, marked code
 * and a marked image. A script runs the guides' commands in a random order, on a laptop and on new CI runners. It reads
 * no warning, answers every question with yes, and gives a stack a file of its own only when a refusal names the shared
 * one. `test/e2e/leaks.test.ts` looks for secrets in the other places.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { FakeTerminal, openControlSocket } from '../src/main/cli/testing/control-socket.ts';
import type { Store } from '../src/main/cluster/store/transaction.ts';
import { openProject } from '../src/main/commands/testing/stack-project.ts';
import { releasesOf } from '../src/main/workloads/releases/stored.ts';
import { whyOf } from '../src/shared/kit/why.ts';
import { containerOf } from '../src/shared/spec/edit.ts';
import { Node } from '../src/shared/wire/gen/objects.ts';
import { Dice } from './compose/dice.ts';
import { longTest } from './support/long.ts';
import { MarkingDocker } from './support/marking-docker.ts';
import { TEST_SEED } from './support/seed.ts';

const STACKS = { production: 'shop', staging: 'shop-staging', preview: 'shop-pr-1' } as const;
type Role = keyof typeof STACKS;
const ROLES = ['production', 'staging', 'preview'] as const;
const IMAGE = 'registry.invalid/shop';

type Layout = {
  readonly variables: 'stored' | 'files';
  /** Whether the service has an `image` beside its `build`. */
  readonly hasImage: boolean;
  /** Whether staging keeps production's name for it. */
  readonly sharesImage?: boolean;
};

/** `STACK` stands for the role's stack, and `NUMBER` for staging's newest release. */
const COMMANDS = {
  deploy: ['deploy', 'STACK --detach --yes'],
  push: ['deploy', 'STACK --detach --yes --build --push'],
  prebuilt: ['deploy', 'STACK --detach --yes --no-build'],
  build: ['build', '--stack STACK'],
  publish: ['build', '--stack STACK --push'],
  rollback: ['rollback', 'STACK 1 --detach --yes'],
  promote: ['deploy', 'STACK --detach --yes --images-from shop-staging:NUMBER'],
  remove: ['stack:rm', 'STACK --volumes --yes'],
  /** With the file that the guides' first import names. */
  import: ['env:import', '--stack STACK --yes .env'],
} as const;

type Step = {
  readonly machine: 'laptop' | 'ci';
  readonly role: Role;
  readonly command: keyof typeof COMMANDS;
};

const marksIn = (text: string): Set<string> => new Set(text.match(/marked-[a-z]+-[a-z]+/g));
const variablesOf = (role: Role): string => `PASSWORD=marked-${role}-variable\n`;

class Project {
  readonly #layout: Layout;
  readonly #path: string;
  /** The stacks that have env files, and secrets' files, of their own. */
  readonly #own = { env: new Set<Role>(), key: new Set<Role>() };
  readonly #ignored = new Set<string>();

  constructor(path: string, layout: Layout) {
    this.#path = path;
    this.#layout = layout;
    fs.mkdirSync(path);
    this.#git('init', '-q');
    this.#write('.gitignore', '*.env\n*.key\n');
    this.#write('Dockerfile', 'FROM scratch\nARG MARK\nCOPY . .\n');
    this.#write('.env', variablesOf('production'));
    this.#write('production.key', 'marked-production-secret');
  }

  #git(...words: readonly string[]): void {
    const user = ['-c', 'user.name=Ana', '-c', 'user.email=ana@example.com'];
    execFileSync('git', [...user, ...words], { cwd: this.#path, stdio: 'pipe' });
  }

  #write(name: string, text: string | object): void {
    fs.writeFileSync(
      join(this.#path, name),
      typeof text === 'string' ? text : JSON.stringify(text),
    );
  }

  /** Commits the Compose files, with the code of this role's branch. */
  checkOut(role: Role): void {
    const { variables, hasImage, sharesImage = false } = this.#layout;
    const entry = (each: Role) => ({
      files: `${each}.yaml`,
      ...(this.#own.env.has(each) && { env_file: `${each}.env` }),
    });
    const stacks = { shop: {}, 'shop-staging': entry('staging'), 'shop-pr-*': entry('preview') };
    const web = {
      // No file has this mark, because every image would get it.
      build: { context: '.', args: { MARK: 'marked-${UNSET:-production}-image' } },
      ...(hasImage && { image: IMAGE }),
      env_file: '.env',
      environment: { URL: 'db://${PASSWORD:-}' },
      secrets: ['payment'],
      deploy: { replicas: 0 },
    };
    const worker = { image: IMAGE, deploy: { replicas: 0 } };
    this.#write('compose.yaml', {
      name: 'shop',
      'x-skein': { stacks, ...(variables === 'stored' && { variables: 'cluster' }) },
      services: { web, ...(hasImage && { worker }) },
      secrets: { payment: { file: 'production.key' } },
    });
    for (const each of ['staging', 'preview'] as const) {
      // A preview keeps production's image name, as in the guide.
      const image = hasImage && !sharesImage && each === 'staging' ? `image: ${IMAGE}:staging` : '';
      const own = this.#own.env.has(each) ? `env_file: !override ${each}.env, ` : '';
      const build = `build: { args: { MARK: "marked-\${UNSET:-${each}}-image" } }`;
      const lines = [
        `services: { web: { ${own}${build}, ${image} }, ${image && `worker: { ${image} }`} }`,
        this.#own.key.has(each) ? `secrets: { payment: { file: ${each}.key } }` : '',
      ];
      this.#write(`${each}.yaml`, lines.join('\n'));
    }
    this.#write('.dockerignore', [...this.#ignored].map((name) => `${name}\n`).join(''));
    this.#write('server.js', `marked-${role}-code`);
    this.#git('add', '-A');
    this.#git('commit', '-q', '--allow-empty', '-m', role);
  }

  /** A runner writes only the files of the stack that it deploys. */
  cloneTo(path: string, role: Role): void {
    this.#git('clone', '-q', '.', path);
    const hasDotEnv = role === 'production' && this.#layout.variables === 'files';
    for (const name of [hasDotEnv ? '.env' : `${role}.env`, `${role}.key`])
      if (fs.existsSync(join(this.#path, name)))
        fs.copyFileSync(join(this.#path, name), join(path, name));
  }

  /** Does the least that the error asks for. False if it asks for nothing new. */
  obey(error: string, role: Role): boolean {
    const lines = error.match(/(?<=^ {4})\S+\.(?:env|key)$|(?<=^ {4})\.env$/gm) ?? [];
    const ignored = new Set(lines).difference(this.#ignored);
    for (const name of ignored) this.#ignored.add(name);
    if (ignored.size > 0) return true;
    if (role === 'production') return false;
    if (error.includes('production.key') && !this.#own.key.has(role)) {
      this.#own.key.add(role);
      this.#write(`${role}.key`, `marked-${role}-secret`);
      return true;
    }
    if (this.#layout.variables === 'stored' || this.#own.env.has(role)) return false;
    if (!/[ "]\.env\b/.test(error)) return false;
    this.#own.env.add(role);
    this.#write(`${role}.env`, variablesOf(role));
    return true;
  }
}

/** The marks in the settings and secrets of a stack's services, and those in their images. */
function marksOf(store: Store, docker: MarkingDocker, role: Role) {
  return store.view((view) => {
    const containers = [...view.services.all()]
      .filter(({ spec }) => spec.annotations.name.startsWith(`${STACKS[role]}_`))
      .map(({ spec }) => containerOf(spec));
    const secrets = containers
      .flatMap((container) => container.secrets)
      .map(({ secretId }) => new TextDecoder().decode(view.secrets.get(secretId)?.spec.data));
    return {
      settings: marksIn([...containers.flatMap(({ env }) => env), ...secrets].join('\n')),
      images: containers.map(({ image }) => marksIn(docker.contentOf(image))),
    };
  });
}

/** The commands that may fail for a reason of their own, and their errors. */
const REFUSALS: Partial<Record<Step['command'], RegExp>> = {
  prebuilt: /there is no local image|was built for stack/,
  rollback: /it has no releases/,
  promote: /release not found/,
  import: /cannot use \.env/,
};

async function play(layout: Layout, steps: readonly Step[]): Promise<void> {
  await using undo = new AsyncDisposableStack();
  const { path: root } = undo.use(await openProject());
  const docker = new MarkingDocker(root);
  const description = {
    platform: { os: 'linux', architecture: 'x86_64' },
    engine: { engineVersion: '28.0.0' },
  };
  const nodes = [Node.create({ id: 'one', description })];
  const { path, store } = undo.use(await openControlSocket({ nodes, services: docker.services }));
  docker.store = store;
  const { run } = undo.use(await openProject(path));
  undo.adopt(process.cwd(), (before) => process.chdir(before));
  undo.adopt({ ...process.env }, (before) => void Object.assign(process.env, before));
  process.env['PATH'] = `${docker.path}:${process.env['PATH']}`;
  process.env['DOCKER_HOST'] = `unix://${root}/absent.sock`;
  process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '0';
  const project = new Project(join(root, 'laptop'), layout);
  const log: string[] = [];
  /** What production may have in its image, because it has asked for staging's. */
  const promoted = new Set<string>();

  function enter(machine: string): void {
    process.env['ENGINE'] = join(root, `${machine}-engine`);
    process.env['XDG_CACHE_HOME'] = join(root, `${machine}-cache`);
    fs.mkdirSync(process.env['ENGINE'], { recursive: true });
    process.chdir(join(root, machine));
  }

  /** Whether the command has succeeded. */
  async function attempt(step: Step): Promise<boolean> {
    const { role, command } = step;
    const machine = step.machine === 'ci' ? `ci-${log.length}` : 'laptop';
    project.checkOut(command === 'promote' ? 'staging' : role);
    if (step.machine === 'ci') project.cloneTo(join(root, machine), role);
    enter(machine);
    const releases = store.view((view) => releasesOf(view, STACKS.staging));
    const newest = Math.max(1, ...releases.map(({ release }) => release.number));
    const [name, flags] = COMMANDS[command];
    const line = flags.replace('STACK', STACKS[role]).replace('NUMBER', `${newest}`);
    log.push(`${machine}: skein ${name.replace(':', ' ')} ${line}`);
    try {
      await run(name, line.split(' '));
      return true;
    } catch (error) {
      const message = whyOf(error);
      log.push(`  ${message}`);
      if (command !== 'import' && project.obey(message, role)) return attempt(step);
      assert.match(message, REFUSALS[command] ?? /^$/, log.join('\n'));
      return false;
    }
  }

  project.checkOut('production');
  enter('laptop');
  for (const role of layout.variables === 'stored' ? ROLES : []) {
    const owner = role === 'preview' ? 'shop-pr-*' : STACKS[role];
    const terminal = new FakeTerminal({ input: variablesOf(role) });
    await run('env:import', ['--stack', owner, '-'], terminal);
  }
  for (const step of steps) {
    const isDone = await attempt(step);
    const taken =
      isDone && step.command === 'promote' ? marksOf(store, docker, 'production').images : [];
    for (const mark of taken.flatMap((marks) => [...marks]))
      if (mark.includes('-staging-')) promoted.add(mark);
    for (const role of ROLES) {
      const { settings, images } = marksOf(store, docker, role);
      const asked = role === 'production' ? promoted : new Set();
      const all = [settings, ...images.map((each) => each.difference(asked))];
      const foreign = all.flatMap((marks) => [...marks]).filter((it) => !it.includes(`-${role}-`));
      assert.ok(
        foreign.length === 0,
        [`${role} has ${foreign.join(', ')} after:`, ...log].join('\n'),
      );
      if (!isDone || role !== step.role || !['deploy', 'push'].includes(step.command)) continue;
      const [fromSettings, fromImages] = [
        ['variable', 'secret'],
        ['code', 'image'],
      ].map((kinds) => new Set(kinds.map((kind) => `marked-${role}-${kind}`)));
      assert.deepEqual(settings, fromSettings, log.join('\n'));
      assert.ok(
        images.every((marks) => fromImages?.isSubsetOf(marks)),
        log.join('\n'),
      );
    }
  }
}

const stepsOf = (machine: Step['machine'], role: Role, ...commands: Step['command'][]): Step[] =>
  commands.map((command) => ({ machine, role, command }));

test("[MNG262] no stack gets another's variables, secret, code or image", () =>
  play({ variables: 'files', hasImage: true }, [
    ...stepsOf('laptop', 'production', 'push'),
    ...stepsOf('laptop', 'staging', 'deploy'),
    ...stepsOf('laptop', 'preview', 'deploy', 'publish'),
    ...stepsOf('laptop', 'production', 'prebuilt'),
    ...stepsOf('ci', 'preview', 'deploy'),
    ...stepsOf('ci', 'production', 'deploy'),
  ]));

test("[MNG263] a deploy with --no-build never takes another listed stack's build", () =>
  play({ variables: 'files', hasImage: true, sharesImage: true }, [
    ...stepsOf('laptop', 'production', 'build'),
    ...stepsOf('laptop', 'staging', 'deploy'),
    ...stepsOf('laptop', 'production', 'prebuilt', 'deploy'),
    ...stepsOf('laptop', 'staging', 'prebuilt'),
  ]));

/** Each command once, on each machine and for each stack. */
function shuffled({ variables }: Layout, dice: Dice): readonly Step[] {
  const steps = (['laptop', 'ci'] as const).flatMap((machine) => [
    ...ROLES.flatMap((role) => [
      ...stepsOf(machine, role, 'deploy', 'push', 'prebuilt', 'build', 'publish', 'rollback'),
      ...(variables === 'stored' && machine === 'laptop' ? stepsOf(machine, role, 'import') : []),
    ]),
    ...stepsOf(machine, 'production', 'promote'),
    ...stepsOf(machine, 'preview', 'remove'),
  ]);
  return Array.from({ length: steps.length }).flatMap(() =>
    steps.splice(dice.between(0, steps.length - 1), 1),
  );
}

for (const variables of ['files', 'stored'] as const) {
  for (const hasImage of [false, true]) {
    const layout = { variables, hasImage };
    const title = `variables in ${variables === 'files' ? 'files' : 'the cluster'}, ${hasImage ? 'with' : 'without'} a registry`;
    longTest(
      `[MNG262] no stack gets another's marks in any order of commands: ${title} (seed ${TEST_SEED})`,
      () => play(layout, shuffled(layout, new Dice(Number(TEST_SEED)))),
    );
  }
}
