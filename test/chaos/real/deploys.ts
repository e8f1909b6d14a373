/** The daily deploys: a good one, one with a migration, a failing migration, a crash, and 500 on every page. */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { RELEASES } from '../../../src/shared/model/services/releases.ts';
import type { Release } from '../../../src/shared/wire/gen/releases.ts';
import { until } from '../../support/until.ts';
import type { Cluster } from './cluster.ts';
import type { Host } from './lab/host.ts';
import { CONVERGE_MS } from './remaining.ts';
import { type Operation, ROLLED_BACK } from './step.ts';

const FAILED = 1;

export async function assertRelease({ clients }: Cluster, expected: string): Promise<void> {
  assert.deepEqual([...new Set((await clients.pages()).map(({ release }) => release))], [expected]);
}

async function newestRelease(manager: Host): Promise<Release> {
  const { releases } = await manager.ask((client, options) =>
    client.releases.ListReleases({ stack: 'shop' }, options),
  );
  return releases[0] ?? assert.fail(`${manager.name} has no release`);
}

/** @param restores 0 for a deploy */
export async function assertRecorded({ managers }: Cluster, restores: number): Promise<void> {
  for (const manager of managers)
    assert.partialDeepStrictEqual(await newestRelease(manager), {
      outcome: 'succeeded',
      current: true,
      restores,
    });
}

/** Like `cluster.release`, with a migration that the web service awaits. Its service stays in the stack. */
function releaseWithMigration(cluster: Cluster, name: string, restart?: string): string[] {
  const migrate = {
    build: './web',
    command: ['node', '/app/migrate.mjs'],
    restart,
    environment: { PGPASSWORD_FILE: '/probe/password' },
    volumes: ['${RUNTIME}/usr:/usr:ro', '${PROBE}:/probe:ro'],
    networks: ['back'],
    depends_on: { db: { condition: 'service_healthy' } },
  };
  const web = { depends_on: { migrate: { condition: 'service_completed_successfully' } } };
  const file = cluster.write('migration.yaml', JSON.stringify({ services: { migrate, web } }));
  return cluster.release(name).toSpliced(-1, 0, '-c', file);
}

async function assertRuns(cluster: Cluster, release: string, expected: number): Promise<void> {
  const { runs } = await until('the database responds', CONVERGE_MS, () =>
    cluster.clients.request<{ runs: number }>(cluster.host('h1'), 'port', `GET /runs/${release}`),
  );
  assert.equal(runs, expected, `the runs of the migration of ${release}`);
}

export const DEPLOYS = {
  deploy: {
    changes: ['web'],
    weight: 2,
    leaves: ['rolled-back'],
    async run({ step, cluster, host }) {
      const release = cluster.uniqueName('release');
      await step.deploy(host, cluster.release(release));
      await step.claim('every node serves the new release', () => assertRelease(cluster, release));
      await step.claim('every manager has recorded it', () => assertRecorded(cluster, 0));
    },
  },
  'deploy-migration': {
    changes: ['web'],
    leaves: ['rolled-back', 'job-failed'],
    async run({ step, cluster, host }) {
      const release = cluster.uniqueName('release');
      const losses = cluster.seen.statedLosses.length;
      // A migration that is lost with its host has failed.
      await step.deploy(host, releaseWithMigration(cluster, release), [ROLLED_BACK, FAILED]);
      await step.claim('every node serves the new release', () => assertRelease(cluster, release));
      await step.claim('every manager has recorded it', () => assertRecorded(cluster, 0));
      step.afterwards(async () => {
        if (cluster.seen.statedLosses.length === losses) await assertRuns(cluster, release, 1);
      });
    },
  },
  /** The file asks for retries, and each of them would succeed once the lock is gone. */
  'deploy-failing-migration': {
    changes: ['web'],
    // A job that exists already goes back to its previous spec.
    leaves: ['job-failed', 'rolled-back'],
    async run({ step, cluster, host }) {
      const release = cluster.uniqueName('locked');
      const lock = cluster.write(`probe/${release}.lock`, '');
      const { code } = await step.attempt(
        host,
        releaseWithMigration(cluster, release, 'on-failure'),
      );
      assert.ok(step.isDisturbed ? code !== 0 : code === FAILED, `the deploy exited with ${code}`);
      if (step.isDisturbed) {
        // A client that was killed or cut off still holds the stack's lock, which a new leader starts again.
        step.afterwards(() => sleep(RELEASES.lockMs).then(() => rmSync(lock)));
      } else rmSync(lock);
      await step.claim('every node serves the previous release', () =>
        assertRelease(cluster, step.before.release),
      );
      cluster.lastChecks.push(() => assertRuns(cluster, release, 0));
    },
  },
  'deploy-broken': {
    changes: ['web'],
    async run({ step, cluster, host }) {
      cluster.seen.reportedCodes.push('rolled-back');
      const { code } = await step.attempt(host, cluster.release(cluster.uniqueName('broken')));
      // The leader reports a release that fails after its command has died.
      if (code !== ROLLED_BACK) {
        cluster.seen.reportedCodes.push('release-failed');
        for (const sent of ['rolled-back', 'release-failed']) step.provoke(sent);
      }
      assert.ok(
        step.isDisturbed ? code !== 0 : code === ROLLED_BACK,
        `the deploy exited with ${code}`,
      );
      await step.claim('every node serves the previous release', () =>
        assertRelease(cluster, step.before.release),
      );
    },
  },
  /** The release passes its health check. */
  'deploy-errors': {
    changes: ['web'],
    async run({ step, cluster, host, peer }) {
      cluster.seen.reportedCodes.push('rolled-back');
      step.disturb(cluster.hosts, { isPlanned: true, keeps: ['single', 'name', 'outbound'] });
      const { code } = await step.attempt(host, cluster.release(cluster.uniqueName('errors')));
      const isRight = step.isDisturbed ? code !== 0 : code === ROLLED_BACK;
      // Only the client checks the route, so the operator has to finish a deploy that a fault has ended.
      if (code !== ROLLED_BACK) await step.insist(peer, cluster.release(step.before.release));
      assert.ok(isRight, `the deploy exited with ${code}`);
      await step.claim('every node serves the previous release', () =>
        assertRelease(cluster, step.before.release),
      );
    },
  },
} as const satisfies Record<string, Operation>;
