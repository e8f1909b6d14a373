/** The Compose file of stack `shop`, as a user changes it over time. */
import assert from 'node:assert/strict';
import { holdsState } from '../../../../src/main/cli/sent-files/single-files.ts';
import type { DesiredStack } from '../../../../src/shared/client/deploy/steps.ts';
import {
  DEFAULT_ORIGIN,
  DIRECTORY_ORIGIN_LABEL,
  originText,
} from '../../../../src/shared/model/data/sent-archives.ts';
import { containerOf, withContainer, withTask } from '../../../../src/shared/spec/edit.ts';
import type { MountOptions } from '../../../../src/shared/stack/compose/mount-options.ts';
import { readStack } from '../../../../src/shared/stack/in-memory.ts';
import type { ServiceSpec } from '../../../../src/shared/wire/gen/specs.ts';
import { Mount, MountType } from '../../../../src/shared/wire/gen/types.ts';
import type { Choices } from '../../leader/choices.ts';

export const STACK = 'shop';
export const STACK_LABEL = 'com.docker.stack.namespace';
export const TARGET = '/data';

export const KINDS = [
  'own',
  'external',
  'made by hand',
  'on two servers',
  'with options',
  "an image's VOLUME",
  'a sent directory',
  'a single file',
] as const;
export type Kind = (typeof KINDS)[number];

export const USERS = ['writer', 'reader', 'job', 'run'] as const;
export type User = (typeof USERS)[number];

/** The ending of a single file's name, and its first content. */
const FILE_NAMES = ['.json', '.conf', '.db', '/acme.json', ' notes'] as const;
const FILE_CONTENTS = ['{ "users": [] }', 'port = 80', '{}', '', 'SQLite format 3\0'] as const;

/** One volume of the application, with the services that use it. */
export class Part {
  readonly key: string;
  readonly kind: Kind;
  /** The services in the file. A run needs none. */
  users: readonly User[] = [];
  /** Whether the file declares the stack's own volume as external, to protect it. */
  isProtected = false;
  /** Whether its writers have nothing to write. */
  isQuiet = false;
  /** Whether its writers write only when they are stopped. */
  savesAtStop = false;
  /** Whether its writer has a route, and so would start first without its data. */
  hasRoute = false;
  /** Of a volume on two servers: the node with the right data, if the user will say so when a deploy asks. */
  rightNode: string | undefined;
  /** Of its writer. */
  replicas = 1;
  file: { readonly ending: string; readonly content: string } = { ending: '', content: '' };
  /** Of its services. */
  constraints: readonly string[] = [];

  constructor(key: string, kind: Kind) {
    this.key = key;
    this.kind = kind;
  }

  /** An image's volume has a random name instead. */
  get name(): string {
    if (this.kind === 'a sent directory') return `${STACK}_dir-${this.key}`;
    if (this.kind === 'a single file') return `./${this.key}${this.file.ending}`;
    return this.#isForeign ? this.key : `${STACK}_${this.key}`;
  }

  /** Whether a user has created and filled it before the first deploy. */
  get isMadeByHand(): boolean {
    return this.#isForeign || this.kind === 'made by hand' || this.kind === 'on two servers';
  }

  /** Whether it has no volume that another stack or tool could name. */
  get isPrivate(): boolean {
    return this.kind === "an image's VOLUME" || this.kind === 'a single file';
  }

  get #isForeign(): boolean {
    return this.kind === 'external' || this.kind === 'with options';
  }

  /** A directory without a writer is no volume, and only a writer has to choose between two servers. */
  drawUsers(random: Choices): void {
    const withWriter: User[][] = [['writer'], ['writer', 'reader'], ['writer', 'job']];
    const without: User[][] = [['reader'], ['reader', 'job'], ['job']];
    if (this.kind === "an image's VOLUME") this.users = ['writer'];
    else if (['a sent directory', 'a single file', 'on two servers'].includes(this.kind))
      this.users = random.pick(withWriter);
    else this.users = random.pick([...withWriter, ...without, ['reader']]);
  }

  serviceOf(user: User, tag: string): object {
    const routes = [{ host: `${this.key}.test`, port: 80, tls: 'off' }];
    const placement = { constraints: this.constraints };
    return {
      image: `${this.kind === "an image's VOLUME" ? 'with-volume' : user}:${tag}`,
      ...this.#mountOf(user),
      ...(user === 'job'
        ? { deploy: { placement, mode: 'replicated-job' } }
        : {
            deploy: { placement, replicas: user === 'writer' ? this.replicas : 1 },
            restart: 'always',
          }),
      ...(user === 'writer' && this.hasRoute && { 'x-skein': { routes } }),
    };
  }

  #mountOf(user: User): object {
    if (this.kind === "an image's VOLUME") return {};
    if (this.kind === 'a single file') return { secrets: [{ source: this.key, target: TARGET }] };
    const source = this.kind === 'a sent directory' ? `./${this.key}` : this.key;
    return { volumes: [`${source}:${TARGET}${user === 'reader' ? ':ro' : ''}`] };
  }

  get declaration(): object {
    return this.#isForeign || this.isProtected ? { external: true, name: this.name } : {};
  }
}

/** Replaces a relative bind mount with its volume, as the CLI does when it has read the directory. */
function withSentDirectories(spec: ServiceSpec): ServiceSpec {
  const labels = { [STACK_LABEL]: STACK, [DIRECTORY_ORIGIN_LABEL]: originText(DEFAULT_ORIGIN) };
  const mounts = containerOf(spec).mounts.map((mount) => {
    const { type, source, target, readonly } = mount;
    if (type !== MountType.BIND) return mount;
    return Mount.create({
      type: MountType.VOLUME,
      source: `${STACK}_dir-${source.slice(1)}`,
      target,
      readonly,
      volumeOptions: { nocopy: readonly, labels },
    });
  });
  return withContainer(spec, { mounts });
}

/** Makes each secret a writable file with content that Git tracks, as the CLI does when it has read the file. */
const singleFilesOf = (spec: ServiceSpec, part: Part | undefined): readonly MountOptions[] =>
  part?.kind === 'a single file'
    ? [
        {
          service: spec.annotations.name,
          target: TARGET,
          file: {
            kept: {
              name: part.name,
              writes: !spec.annotations.name.includes('reader'),
              isState: holdsState(part.name, Buffer.from(part.file.content)),
            },
          },
        },
      ]
    : [];

export class Project {
  readonly parts: readonly [Part, Part, Part];
  /** The stack's own volume that a release adds while a removal waits for its answer. */
  readonly late = new Part('late', 'own');
  #version = 0;

  constructor(random: Choices) {
    const draw = (key: string): Part =>
      new Part(key, random.pick(['own', "an image's VOLUME", 'a single file', ...KINDS]));
    this.parts = [draw('a'), draw('b'), this.late];
    for (const part of this.parts.slice(0, 2)) {
      part.drawUsers(random);
      part.isQuiet = part.kind === 'a sent directory' && random.chance(60);
      part.file = { ending: random.pick(FILE_NAMES), content: random.pick(FILE_CONTENTS) };
      if (part.kind !== "an image's VOLUME" && random.chance(30)) part.replicas = 2;
      part.savesAtStop = random.chance(part.isPrivate ? 50 : 20);
      // A file counts as configuration until it is written, so its first update would start first.
      part.hasRoute = random.chance(50) && !(part.kind === 'a single file' && part.savesAtStop);
    }
  }

  /** Of a service or of a run of it. */
  partOf(service: string): Part | undefined {
    const [, key] = /^shop_(?:writer|reader|job|run)-([a-z]+)/.exec(service) ?? [];
    return this.parts.find((part) => part.key === key);
  }

  /** New images for all services. @param crashes whether the service without data exits after its start */
  nextRelease(crashes = false): DesiredStack {
    const tag = String((this.#version += 1));
    const services = this.parts.flatMap((part) =>
      part.users.map((user) => [`${user}-${part.key}`, part.serviceOf(user, tag)]),
    );
    const web = { image: `web:${crashes ? `crash-${tag}` : tag}`, restart: 'always' };
    return this.#read({ ...Object.fromEntries(services), web });
  }

  /** A stack with only a tool that mounts the volume, as from a profile. */
  toolFor(part: Part): DesiredStack {
    assert.ok(!part.isPrivate);
    return this.#read({ [`run-${part.key}`]: part.serviceOf('run', '1') });
  }

  #read(services: object): DesiredStack {
    const volumes = Object.fromEntries(this.parts.map((part) => [part.key, part.declaration]));
    const secrets = Object.fromEntries(this.parts.map(({ key }) => [key, { file: 'sent.json' }]));
    const files = {
      'compose.yaml': JSON.stringify({ services, volumes, secrets }),
      'sent.json': '{ "users": [] }',
    };
    const stack = readStack({ name: STACK, files });
    // The simulated engines have no network drivers.
    const specs = stack.services.map((spec) =>
      withTask(withSentDirectories(spec), { networks: [] }),
    );
    const mountOptions = specs.flatMap((spec) =>
      singleFilesOf(spec, this.partOf(spec.annotations.name)),
    );
    return { ...stack, networks: [], services: specs, mountOptions };
  }
}
