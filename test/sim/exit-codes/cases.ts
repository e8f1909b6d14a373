/** The commands that stop or replace tasks and wait for the result, each with what it needs. */
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import type { Name } from './shell.ts';
import { SERVICE, type Shape, type Site, VOLUME } from './site.ts';

/** The state of the service just before the command. A failing service answers 500. */
export type Past = 'healthy' | 'stopped' | 'failing';

export type Case = {
  readonly name: Name;
  readonly needs?: Partial<Shape>;
  readonly pasts: readonly Past[];
  /** Whether it is asked to stop the service, or to start a stopped one. */
  readonly effect?: 'stops' | 'starts';
  /** Whether it only replaces the tasks by equal ones. */
  readonly restarts?: true;
  /** Whether it moves tasks to other nodes. */
  readonly moves?: true;
  /** Before the first deploy. */
  readonly arrange?: (site: Site) => Promise<void>;
  /** After the first deploy, while the service is healthy. */
  readonly prepare?: (site: Site) => Promise<void>;
  readonly words: (site: Site) => readonly string[];
};

const ANY: readonly Past[] = ['healthy', 'stopped', 'failing'];
const WITH_VOLUME = { hasVolume: true };

const deployAgain = (site: Site): Promise<void> => site.must('deploy', ...site.release('2'));

const backUp = (site: Site): Promise<void> => site.must('backup:create', VOLUME);

async function setOthers({ cluster }: Site, availability: NodeSpecAvailability): Promise<void> {
  for (const { id } of cluster.engines.slice(1)) await cluster.setNode(id, { availability });
}

async function loseVolume(site: Site): Promise<void> {
  await site.must('volume:update', '--copies=1', VOLUME);
  await site.world.pass(30_000);
  site.runners.get(site.busyNode)?.kill(false);
  await site.world.pass(30_000);
}

const deploy: Omit<Case, 'name'> = {
  pasts: ANY,
  effect: 'starts',
  words: (site) => site.release('2'),
};

const rollback: Omit<Case, 'name'> = {
  pasts: ANY,
  prepare: deployAgain,
  words: () => ['--yes', 'shop', '1'],
};

const drain: Omit<Case, 'name' | 'words'> = { pasts: ['healthy'], moves: true };

const stop: Omit<Case, 'name' | 'words'> = { pasts: ANY, effect: 'stops' };

const serviceRollback: Omit<Case, 'name' | 'words'> = {
  pasts: ['healthy', 'failing'],
  prepare: deployAgain,
};

export const CASES: readonly Case[] = [
  { name: 'deploy', ...deploy },
  { name: 'stack:deploy', ...deploy, words: (site) => ['--atomic', ...site.release('2')] },
  { name: 'rollback', ...rollback },
  { name: 'stack:rollback', ...rollback, words: () => ['--yes', 'shop'] },
  { name: 'stack:rm', ...stop, words: () => ['shop'] },
  {
    name: 'service:update',
    pasts: ANY,
    words: () => ['--image=web:2', '--resolve-image=never', SERVICE],
  },
  { name: 'service:update', pasts: ANY, restarts: true, words: () => ['--force', SERVICE] },
  { name: 'service:update', ...serviceRollback, words: () => ['--yes', '--rollback', SERVICE] },
  { name: 'service:rollback', ...serviceRollback, words: () => ['--yes', SERVICE] },
  {
    name: 'service:restart',
    pasts: ['healthy', 'failing'],
    restarts: true,
    words: () => [SERVICE],
  },
  {
    name: 'service:scale',
    needs: { hasVolume: false },
    pasts: ['healthy', 'stopped'],
    effect: 'starts',
    words: ({ shape }) => [`${SERVICE}=${shape.replicas + 1}`],
  },
  { name: 'service:start', pasts: ['stopped'], effect: 'starts', words: () => [SERVICE] },
  { name: 'service:stop', ...stop, words: () => [SERVICE] },
  { name: 'node:drain', ...drain, words: ({ busyNode }) => [busyNode] },
  { name: 'node:retire', ...drain, words: ({ busyNode }) => ['--yes', '--no-uninstall', busyNode] },
  {
    name: 'rebalance',
    moves: true,
    needs: { replicas: 3, order: 'start-first', hasVolume: false },
    pasts: ['healthy'],
    arrange: (site) => setOthers(site, NodeSpecAvailability.PAUSE),
    prepare: (site) => setOthers(site, NodeSpecAvailability.ACTIVE),
    words: () => [],
  },
  { name: 'volume:move', needs: WITH_VOLUME, pasts: ['healthy', 'stopped'], words: () => [VOLUME] },
  {
    name: 'volume:failover',
    needs: WITH_VOLUME,
    pasts: ['healthy'],
    prepare: loseVolume,
    words: () => ['--yes', VOLUME],
  },
  {
    name: 'volume:revert',
    needs: WITH_VOLUME,
    pasts: ANY,
    prepare: (site) => backUp(site).then(() => site.must('backup:restore', '--yes', VOLUME)),
    words: () => ['--yes', VOLUME],
  },
  {
    name: 'backup:restore',
    needs: WITH_VOLUME,
    pasts: ANY,
    prepare: backUp,
    words: () => ['--yes', VOLUME],
  },
];
