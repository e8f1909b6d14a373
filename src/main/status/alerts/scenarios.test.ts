/** What a webhook with default settings receives: from the store through the real sources, tracker and planner, in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withNeeds } from '../../../shared/model/depends-on.ts';
import { classOf, PROBLEM_CODES, problemKey } from '../../../shared/model/monitoring/problems.ts';
import { durationOf } from '../../../shared/model/time.ts';
import { StoredBackupTarget } from '../../../shared/wire/gen/backups.ts';
import { Problem } from '../../../shared/wire/gen/problems.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
} from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { NODES } from '../../orchestration/leader/nodes/core/registry.ts';
import { putTarget } from '../../workloads/volumes/backups/stored.ts';
import { changeBackupState } from '../../workloads/volumes/backup-state.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { Causes, withCauses } from '../problems/causes.ts';
import type { Found } from '../problems/source.ts';
import { TICK_MS } from './context.ts';
import { PAYLOADS } from './core/payload.ts';
import { dropPreview } from '../../workloads/previews/stored.ts';
import { API, MINUTE, ONE, ORIGIN, ROUTE, Shop, STACK } from './testing/shop.ts';

const { READY, DOWN } = NodeStatusState;

const JOB: Init<ServiceSpec> = {
  mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
  task: { restart: { condition: RestartPolicyRestartCondition.NONE } },
};

test('[ALR1] one crash sends nothing', async () => {
  const shop = await Shop.start();
  shop.crashApi();
  await shop.pass(10 * MINUTE);
  assert.deepEqual(shop.messages, []);
});

test('[ALR1] three crashes within ten seconds of a boot send nothing', async () => {
  const shop = await Shop.start();
  const task = {
    restart: { condition: RestartPolicyRestartCondition.ANY, delay: durationOf(2000) },
  };
  await shop.deploy('api', 'v1', { ...API, task });
  await shop.pass(5 * MINUTE);
  const before = shop.created;
  for (let crash = 0; crash < 3; crash += 1) {
    shop.crashApi();
    await shop.pass(3000);
  }
  await shop.pass(10 * MINUTE);
  assert.deepEqual([shop.created - before, shop.messages], [3, []]);
});

test('[ALR2] a reboot of 90 seconds during a copy sends nothing while the site answers', async () => {
  const shop = await Shop.start();
  await shop.volume();
  await shop.settings({ copies: { count: 1, every: durationOf(5 * MINUTE) } });
  const copyFailure = { error: 'node n3 is unreachable', since: shop.now, at: shop.now, count: 1 };
  await shop.volume({ copyFailure });
  shop.setState('n3', DOWN);
  await shop.pass(90_000);
  assert.ok(shop.codes.includes('node-down'));
  shop.setState('n3', READY);
  // The copy is repeated as soon as its node is back.
  await shop.pass(15_000);
  await shop.volume();
  await shop.pass(5 * MINUTE);
  assert.deepEqual(shop.messages, []);
});

test('[ALR13] a fast crash loop sends one message, within a minute', async () => {
  const shop = await Shop.start();
  shop.isApiBroken = true;
  await shop.pass(MINUTE);
  assert.deepEqual(shop.alerts, [['outage shop', 'crashing api']]);
  await shop.pass(10 * MINUTE);
  assert.equal(shop.messages.length, 1);
});

test('[ALR1] a crash every 20 minutes is sent at the second crash', async () => {
  const shop = await Shop.start();
  shop.crashApi();
  await shop.pass(20 * MINUTE);
  assert.deepEqual(shop.alerts, []);
  shop.crashApi();
  await shop.pass(MINUTE);
  assert.deepEqual(shop.alerts, [['crashing api']]);
});

test("[ALR13] [ALR14] the death of the database's node, which led, is one message within 75 seconds, and its end another", async () => {
  const shop = await Shop.start();
  await shop.volume({ lease: { homeId: 'n1', armed: true, after: durationOf(5 * MINUTE) } });
  const diedMs = shop.env.nowMs();
  shop.loseLeader();
  // The longest election, and the longest that the next leader waits for the last one.
  await shop.pass(20_000);
  shop.elect();
  await shop.pass((NODES.heartbeatPeriodMs * NODES.graceFactorUnknown) / 2);
  shop.setState('n1', DOWN);
  shop.isApiBroken = true;
  await shop.pass(diedMs + 75_000 - shop.env.nowMs());
  assert.deepEqual(shop.alerts, [['node-down n1', 'outage shop']]);
  const [first = assert.fail()] = shop.messages;
  const { title, firing } = JSON.parse(PAYLOADS.json(first, ORIGIN).body);
  assert.match(title, /^shop.example.com is DOWN since .*: n1 does not answer\.$/);
  assert.match(firing[0].reason, /it affects service api \(crashing\), service db /);
  assert.partialDeepStrictEqual(firing[1], {
    key: 'outage/stack/shop',
    stack: 'shop',
    addresses: ['shop.example.com'],
    causedBy: 'node-down/node/n1',
  });
  assert.match(firing[1].reason, / down. Cause: node-down \(node n1\): /);
  assert.match(firing[1].next, /^it recovers by itself at about .* UTC, by a failover that loses /);

  await shop.pass(2 * MINUTE);
  shop.elect();
  await shop.pass(3 * MINUTE);
  assert.equal(shop.messages.length, 1);
  shop.setState('n1', READY);
  shop.isApiBroken = false;
  const lastedSeconds = (shop.env.nowMs() - (first.firing[1]?.sinceMs ?? 0)) / 1000;
  await shop.pass(5 * MINUTE);
  const [, last = assert.fail(), ...others] = shop.messages;
  assert.deepEqual([shop.resolved, others], [['node-down', 'outage'], []]);
  const { resolved } = JSON.parse(PAYLOADS.json(last, ORIGIN).body);
  assert.ok(Math.abs(resolved[1].durationSeconds - lastedSeconds) < 10);
  assert.match(
    PAYLOADS.ntfy(last, ORIGIN).body,
    /^shop.example.com is BACK since .* after an outage of 5m\d+s\.$/m,
  );
});

test('[ALR2] [ALR14] if a dead node returns and the API stays broken, one more message says that the site is still down', async () => {
  const shop = await Shop.start();
  shop.setState('n1', DOWN);
  shop.isApiBroken = true;
  await shop.pass(5 * MINUTE);
  shop.setState('n1', READY);
  await shop.pass(10 * MINUTE);
  assert.deepEqual(shop.alerts, [['node-down n1', 'outage shop'], ['crashing api']]);
  assert.deepEqual(shop.resolved, ['node-down']);
  const last = shop.messages.at(-1) ?? assert.fail();
  assert.match(
    PAYLOADS.ntfy(last, ORIGIN).body,
    /^shop.example.com is STILL DOWN since .*: api crashes/,
  );
});

test('[ALR13] [ALR14] an outage lasts until the replacement of a lost task serves, also across an election', async () => {
  const shop = await Shop.start();
  shop.startMs = () => 0;
  await shop.deploy('api', 'late', API);
  await shop.pass(MINUTE);
  shop.startMs = () => 6 * MINUTE;
  const nodeId = shop.store.view(
    (view) =>
      view.tasks.byService('api').find(({ state }) => state === TaskState.RUNNING)?.nodeId ??
      assert.fail(),
  );
  shop.setState(nodeId, DOWN);
  await shop.pass(MINUTE);
  assert.deepEqual(shop.alerts, [[`node-down ${nodeId}`, 'outage shop']]);
  shop.setState(nodeId, READY);
  await shop.pass(MINUTE);
  shop.elect();
  await shop.pass(4 * MINUTE);
  assert.deepEqual(shop.resolved, ['node-down']);
  await shop.pass(2 * MINUTE);
  assert.deepEqual(shop.resolved, ['node-down', 'outage']);
});

test('[ALR13] a site needs what its migration depends on, but not the migration', async () => {
  const shop = await Shop.start();
  const labels = withNeeds({ ...STACK, ...ROUTE }, [{ name: 'migrate', condition: 'completed' }]);
  await shop.deploy('api', 'v1', { ...API, annotations: { labels } });
  await shop.deploy('migrate', 'crash 100', {
    ...JOB,
    annotations: { labels: withNeeds(STACK, [{ name: 'db', condition: 'healthy' }]) },
  });
  await shop.pass(3 * MINUTE);
  assert.deepEqual(shop.alerts, [['job-failed migrate']]);
  shop.setState('n1', DOWN);
  await shop.pass(MINUTE);
  assert.deepEqual(shop.alerts.slice(1), [['node-down n1', 'outage shop']]);
});

test('[ALR14] the outage of a site that is scaled to zero is closed, but not resolved', async () => {
  const shop = await Shop.start();
  shop.setState('n1', DOWN);
  await shop.pass(MINUTE);
  await shop.deploy('api', 'v1', { ...API, mode: { case: 'replicated', value: { replicas: 0n } } });
  await shop.pass(5 * MINUTE);
  const [, last = assert.fail(), ...others] = shop.messages;
  const { body } = PAYLOADS.ntfy(last, ORIGIN);
  assert.deepEqual(others, []);
  assert.match(
    body,
    /^The outage of shop.example.com is CLOSED .*: shop.example.com was stopped or removed/,
  );
  assert.match(JSON.parse(PAYLOADS.json(last, ORIGIN).body).resolved[0].reason, /or removed/);
});

test('[ALR13] the outage of an update in progress says that it may be rolled back', async () => {
  const shop = await Shop.start();
  shop.startMs = () => 60 * MINUTE;
  await shop.deploy('api', 'late', API);
  await shop.pass(15 * MINUTE);
  const outage = shop.messages.flatMap(({ firing }) => firing).find(({ next }) => next !== '');
  assert.match(outage?.next ?? '', /update is still in progress/);
});

test('[ALR17] the messages of a restored cluster say so', async () => {
  const shop = await Shop.start();
  const [message = assert.fail()] = shop.received;
  const { title, restored } = JSON.parse(
    PAYLOADS.json(message, { ...ORIGIN, isRestored: true }).body,
  );
  assert.deepEqual([title, restored], ['Skein alert team (restored cluster): heartbeat', true]);
});

test('[ALR1] a failover is announced when it happens', async () => {
  const shop = await Shop.start();
  shop.setState('n1', DOWN);
  await shop.pass(5 * MINUTE);
  await shop.volume({ failedOver: { at: shop.now, dataAt: shop.now } });
  await shop.pass(8000);
  assert.deepEqual(shop.alerts.slice(1), [['failed-over shop_data']]);
});

test('[ALR1] a backup that keeps failing across an election is one message', async () => {
  const shop = await Shop.start();
  await shop.volume();
  const target = StoredBackupTarget.create({ target: { name: 's3' } });
  await shop.write((tx) => putTarget(tx, { ...target, secretId: 's' }));
  await shop.settings({ backup: { to: 's3', schedule: '@daily' } });
  const since = shop.now;
  for (let count = 1; count <= 6; count += 1) {
    const failure = { error: 'access denied', since, at: shop.now, count };
    await shop.write((tx) =>
      changeBackupState(tx, volumeRecords.get(tx, 'v') ?? assert.fail(), () => ({ failure })),
    );
    if (count % 2 === 0) shop.elect();
    await shop.pass(5 * MINUTE);
  }
  assert.deepEqual([shop.alerts, shop.resolved], [[['backup-failed shop_data']], []]);
});

for (const unattended of [false, true]) {
  test(`[ALR15] a release that was rolled back is ${unattended ? 'sent if its command had gone' : 'listed, but stops no heartbeats'}`, async () => {
    const shop = await Shop.start();
    const release = { number: 2, time: shop.now, changed: ['api'] };
    await shop.release({ release: { ...release, outcome: 'deploying' } });
    await shop.deploy('api', 'crash 100', API);
    await shop.pass(20_000);
    await shop.release({ release: { ...release, outcome: 'failed', undone: true }, unattended });
    await shop.pass(5 * MINUTE);
    const before = shop.received.length;
    await shop.pass(5 * MINUTE);
    assert.ok(shop.codes.includes('rolled-back'));
    const sent = unattended ? ['release-failed shop'] : [];
    assert.deepEqual(shop.alerts.flat().toSorted(), sent);
    assert.equal(shop.received.length - before, unattended ? 0 : 5);
  });
}

for (const seconds of [40, 60, 90, 200]) {
  test(`[ALR92] a release that fails after an outage of ${seconds} s is not sent after the all-clear`, async () => {
    const shop = await Shop.start();
    const release = { number: 2, time: shop.now, changed: ['api'] };
    await shop.release({ release: { ...release, outcome: 'deploying' } });
    shop.isApiBroken = true;
    await shop.pass(seconds * 1000);
    await shop.release({
      release: { ...release, outcome: 'failed', undone: true },
      unattended: true,
    });
    shop.isApiBroken = false;
    await shop.pass(20 * MINUTE);
    const failed = shop.messages.findIndex(({ firing }) =>
      firing.some(({ code }) => code === 'release-failed'),
    );
    const clear = shop.messages.findIndex(({ resolved }) =>
      resolved.some(({ code }) => code === 'outage'),
    );
    assert.ok(failed >= 0 && failed <= clear, `messages ${failed} and ${clear}`);
  });
}

test('[ALR15] a failed migration that its deploy has reported is not sent during a later outage', async () => {
  const shop = await Shop.start();
  const release = { number: 2, time: shop.now, changed: ['migrate'], jobs: ['migrate'] };
  await shop.deploy('migrate', 'crash 100', {
    ...JOB,
    annotations: { labels: STACK },
  });
  await shop.release({ release: { ...release, outcome: 'failed' } });
  await shop.pass(5 * MINUTE);
  assert.deepEqual([shop.codes, shop.messages], [['job-failed'], []]);
  shop.setState('n1', DOWN);
  await shop.pass(5 * MINUTE);
  assert.deepEqual(shop.alerts, [['node-down n1', 'outage shop']]);
});

test('[PRB26] a failed job is the cause of a task that waits, but not of a crash', async () => {
  const shop = await Shop.start();
  const labels = withNeeds({ ...STACK, ...ROUTE }, [{ name: 'migrate', condition: 'completed' }]);
  await shop.deploy('api', 'v1', { ...API, annotations: { labels } });
  await shop.deploy('migrate', 'crash 100', { ...JOB, annotations: { labels: STACK } });
  shop.crashApi();
  await shop.pass(1000);
  const job = Problem.create({ code: 'job-failed', kind: 'service', objectId: 'migrate' });
  const causes = ['waiting', 'out-of-memory'].map((code) => {
    const problem = Problem.create({ code, kind: 'service', objectId: 'api' });
    return shop.store.view((view) => new Causes(view, [job, problem]).of(problem)?.code);
  });
  assert.deepEqual(causes, ['job-failed', undefined]);
});

test('[ALR95] [ALR96] an outage of a needed service hides no crash of the site, also after a recovery', async () => {
  const shop = await Shop.start();
  const labels = withNeeds({ ...STACK, ...ROUTE }, [{ name: 'mail', condition: 'started' }]);
  await shop.deploy('mail', 'relay', { mode: ONE, annotations: { labels: STACK } });
  await shop.deploy('api', 'v1', { ...API, annotations: { labels } });
  await shop.pass(MINUTE);
  const startedMs = shop.env.nowMs();
  const stopCrashing = shop.time.turns.every(TICK_MS, () => shop.crash('mail'));
  for (const isBroken of [false, true, false, true]) {
    shop.isApiBroken = isBroken;
    await shop.pass((isBroken ? 3 : 33) * MINUTE);
    shop.elect();
  }
  assert.deepEqual(
    shop.messages.map(
      (each) =>
        /^(.*? is DOWN)(?: \(flapping\))? since /.exec(PAYLOADS.ntfy(each, ORIGIN).body)?.[1],
    ),
    [
      'shop.example.com needs mail, which is DOWN',
      'shop.example.com is DOWN',
      'shop.example.com is DOWN',
    ],
  );
  shop.isApiBroken = false;
  stopCrashing();
  await shop.pass(10 * MINUTE);
  const ended = shop.messages
    .flatMap(({ resolved }) => resolved)
    .filter(({ code }) => code === 'outage');
  assert.deepEqual(
    ended.map(({ sinceMs }) => sinceMs - startedMs < MINUTE),
    [true],
  );
});

test('[ALR93] a standing problem of a service is not named as the cause of its outage', async () => {
  const shop = await Shop.start();
  const causeOf = (...codes: readonly string[]) =>
    shop.store.view((view) => {
      const problems = codes.map((code) =>
        Problem.create({ key: code, code, kind: 'service', objectId: 'db' }),
      );
      return new Causes(view, problems).ofService(view.services.get('db')!)?.code;
    });
  const standing = PROBLEM_CODES.filter(
    (code) =>
      classOf(code).urgency === 'loss' ||
      /-partial$|^(port-exposed|sqlite-wal|foreign-writer|data-split|group-apart)$/.test(code),
  );
  for (const code of standing) {
    assert.equal(causeOf(code), undefined, code);
    assert.equal(causeOf(code, 'crashing'), 'crashing', code);
  }
});

test('[PRB26] a down node is the cause of what needs it, but never of a loss, an open port, a backup or a certificate', async () => {
  const shop = await Shop.start();
  await shop.volume();
  shop.setState('n1', DOWN);
  await shop.pass(1000);
  const never =
    /^(backup-|drill-|data-|volume-)|certificate|^(port-exposed|plain-tunnels|fenced|failover-blocked|failed-over|files-replaced|unknown-copy)$/;
  const node = Problem.create({
    key: 'node-down/node/n1',
    code: 'node-down',
    kind: 'node',
    objectId: 'n1',
  });
  const db = Problem.create({
    key: 'db',
    code: 'unplaced',
    kind: 'service',
    objectId: 'db',
    downNodeIds: ['n1'],
  });
  const objects = [
    ['node', 'n1', true],
    ['volume', 'v', true],
    ['service', 'api', true],
    ['node', 'n2', false],
  ] as const;
  for (const code of PROBLEM_CODES.filter((each) => each !== 'node-down')) {
    const { canBeSymptom } = classOf(code);
    assert.ok(!canBeSymptom || !never.test(code), code);
    for (const [kind, objectId, needsNode] of objects) {
      const problem = Problem.create({
        key: problemKey(code, kind, objectId),
        code,
        kind,
        objectId,
      });
      const found = shop.store.view((view) => withCauses(view, [node, db, problem]));
      const expected = ['', node.key, canBeSymptom && needsNode ? node.key : ''];
      assert.deepEqual(
        found.map(({ causedBy }) => causedBy),
        expected,
        problem.key,
      );
    }
  }
});

test("[PRV20] [PRV21] a preview's outage and missing backups send nothing and stop no heartbeat, until it becomes ordinary", async () => {
  const shop = await Shop.start();
  await shop.makePreview('shop');
  await shop.volume({ stack: 'shop', standbys: [] });
  await shop.settings({ copies: { count: 1, every: durationOf(MINUTE) } });
  shop.isApiBroken = true;
  await shop.pass(10 * MINUTE);
  shop.elect();
  shop.received.length = 0;
  await shop.pass(10 * MINUTE);
  assert.deepEqual(shop.messages, []);
  assert.ok(shop.received.length >= 9, `${shop.received.length} heartbeats`);
  await shop.write((tx) => dropPreview(tx, 'shop'));
  await shop.pass(5 * MINUTE);
  assert.deepEqual(shop.alerts.flat().toSorted(), [
    'copy-overdue shop_data',
    'crashing api',
    'outage shop',
  ]);
});

test('[PRV21] no problem of a preview is sent, even if its source reports it after the removal', async () => {
  const shop = await Shop.start();
  await shop.makePreview('pr-1');
  await shop.volume({ stack: 'pr-1', users: [], standbys: [] });
  const about = { name: 'x', reason: 'it is broken', command: 'skein ps' };
  shop.found = PROBLEM_CODES.flatMap((code): Found[] => [
    { ...about, code, kind: 'service', objectId: 'x', stack: 'pr-1' },
    { ...about, code, kind: 'volume', objectId: 'v' },
  ]);
  await shop.pass(10 * MINUTE);
  await shop.write((tx) => {
    volumeRecords.remove(tx, 'v');
    dropPreview(tx, 'pr-1');
  });
  await shop.pass(10 * MINUTE);
  assert.deepEqual([shop.codes, shop.messages], [[], []]);
});
