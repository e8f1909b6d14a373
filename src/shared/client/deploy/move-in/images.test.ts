import assert from 'node:assert/strict';
import { test } from 'node:test';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { ComposeProject } from '../../../wire/gen/consequences.ts';
import { ListNodesResponse, ListServicesResponse } from '../../../wire/gen/control.ts';
import { Service } from '../../../wire/gen/objects.ts';
import { ListReleasesResponse } from '../../../wire/gen/releases.ts';
import type { Resolving } from '../../image-digests.ts';
import { withStackDigests } from './images.ts';
import { readOldProject } from './project.ts';

const [OLD, NEW] = [`sha256:${'1'.repeat(64)}`, `sha256:${'2'.repeat(64)}`];

type Case = {
  readonly db?: object;
  readonly which?: Resolving;
  /** Of Compose's container. */
  readonly service?: string;
  readonly digest?: string;
  readonly hasData?: boolean;
  readonly isOneOff?: boolean;
  /** The outcome of an earlier deploy, which has created the service with the container's image. */
  readonly earlier?: string;
};

const lookUp = async () => ({ digest: NEW, platforms: [] });
const findEngine = async () => ({ isThere: true, description: '', lookUp });

/** Compose runs `postgres`, whose tag has moved since. */
async function imageFor(given: Case): Promise<string> {
  const { db, which, service = 'db', digest = OLD, hasData = true, isOneOff, earlier } = given;
  const file = JSON.stringify({ services: { db: { image: 'postgres', ...db } } });
  const { services } = readStack({ name: 'shop', files: { 'compose.yaml': file } });
  const compose = { image: 'docker.io/library/postgres:latest', digest, isOneOff };
  const container = { name: 'shop-db-1', service, mounts: hasData ? [{}] : [], compose };
  const stored = (earlier === undefined ? [] : services).map((spec) =>
    Service.create({ spec: withContainer(spec, { image: `postgres:latest@${OLD}` }) }),
  );
  const cluster = {
    consequences: {
      GetComposeProject: async () => ComposeProject.create({ containers: [{ container }] }),
    },
    releases: {
      ListReleases: async () => ListReleasesResponse.create({ releases: [{ outcome: earlier }] }),
    },
    control: {
      ListServices: async () => ListServicesResponse.create({ services: stored }),
      ListNodes: async () => ListNodesResponse.create(),
    },
  };
  const options = { which, warn: assert.fail, findEngine, environment: {} };
  const project = await readOldProject(cluster, 'shop');
  const [spec = assert.fail()] = await withStackDigests(cluster, project, services, options);
  return containerOf(spec).image;
}

test("[MOVE1] a new service keeps the image of Compose's container, unless it asks for another", async () => {
  const keeping: readonly Case[] = [
    {},
    { which: 'changed' },
    { which: 'never' },
    { service: 'renamed' },
    { earlier: 'interrupted' },
    { db: { pull_policy: 'missing' } },
  ];
  for (const each of keeping) assert.equal(await imageFor(each), `postgres:latest@${OLD}`);
  const asking: readonly Case[] = [
    { which: 'always' },
    { db: { pull_policy: 'always' } },
    { isOneOff: true },
    { earlier: 'succeeded' },
  ];
  for (const each of asking) assert.equal(await imageFor(each), `postgres:latest@${NEW}`);
  assert.equal(await imageFor({ db: { image: 'postgres:18' } }), `postgres:18@${NEW}`);
});

test("[MOVE2] a registry's image does not get the data of an image without a digest", async () => {
  await assert.rejects(imageFor({ digest: '' }), /shop-db-1 has data.*pull_policy: missing/);
  assert.equal(await imageFor({ digest: '', db: { pull_policy: 'missing' } }), 'postgres:latest');
  assert.equal(await imageFor({ digest: '', hasData: false }), `postgres:latest@${NEW}`);
});
