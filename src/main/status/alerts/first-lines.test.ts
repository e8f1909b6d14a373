/** What a person reads first in the message about an outage, in each type of alert. In virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import { ROUTE_LABEL_PREFIX } from '../../../shared/model/routes/http-routes.ts';
import { durationOf, timestampOf } from '../../../shared/model/time.ts';
import type { AlertMessage } from '../../../shared/wire/gen/alerts.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { changeBackupState } from '../../workloads/volumes/backup-state.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { TICK_MS } from './context.ts';
import { isOutage } from './core/outage.ts';
import { PAYLOADS } from './core/payload.ts';
import { API, MINUTE, ONE, ORIGIN, Shop, STACK } from './testing/shop.ts';

const { READY } = NodeStatusState;
const LEASE = { homeId: 'n1', armed: true, after: durationOf(5 * MINUTE) };

const clock = (ms: number): string => `${new Date(ms).toISOString().slice(11, 16)} UTC`;

/** Without the footer. Every type has the same lines, and none of them twice. */
function linesOf(message: AlertMessage | undefined): string[] {
  assert.ok(message !== undefined, 'no message');
  const sent = (type: 'json' | 'slack' | 'discord') =>
    JSON.parse(PAYLOADS[type](message, ORIGIN).body);
  const { headers, body } = PAYLOADS.ntfy(message, ORIGIN);
  assert.deepEqual(
    [sent('json').text, sent('slack').text, sent('discord').content, headers['x-title']],
    [body, body, `\`\`\`\n${body}\n\`\`\``, undefined],
  );
  const lines = body.split('\n').filter(Boolean).slice(0, -1);
  assert.equal(sent('json').title, lines[0]);
  assert.equal(new Set(lines).size, lines.length, body);
  return lines;
}

/** The database's server dies two minutes after the last copy. Returns both times. */
async function powerCut(shop: Shop): Promise<{ copied: string; died: string; diedMs: number }> {
  const copied = clock(shop.env.nowMs());
  await shop.pass(2 * MINUTE);
  const diedMs = shop.env.nowMs();
  await shop.silence('n1');
  shop.isApiBroken = true;
  await shop.pass(MINUTE);
  return { copied, died: clock(diedMs), diedMs };
}

test('[ALR99] [PRB113] the alert for a dead server with automatic failover says when it recovers, what that loses, and how to lose nothing', async () => {
  const shop = await Shop.start();
  await shop.volume({ lease: LEASE });
  const { copied, died, diedMs } = await powerCut(shop);
  assert.deepEqual(shop.messages.map(linesOf), [
    [
      `shop.example.com is DOWN since ${died}: n1 does not answer.`,
      `It recovers by itself at about ${clock(diedMs + 5 * MINUTE)}, by a failover that loses the writes since ${copied}.`,
      'To lose nothing, start or restart n1 before then; otherwise you need only wait.',
      'To recover sooner, with the same loss, run "skein volume failover shop_data".',
    ],
  ]);
});

test('[ALR99] [PRB113] a failover by hand comes after starting the server, and with its loss', async () => {
  const shop = await Shop.start();
  await shop.volume();
  const { copied } = await powerCut(shop);
  assert.deepEqual(linesOf(shop.messages[0]).slice(1), [
    'It does not recover by itself: automatic failover is off for volume shop_data.',
    'To bring it back without losing data, start or restart n1.',
    `Only if n1 cannot be brought back, fail over, which loses the writes since ${copied}: run "skein volume failover shop_data".`,
  ]);
});

for (const hasBackup of [true, false]) {
  test(`[ALR99] [PRB113] without a copy, ${hasBackup ? 'the backup is the last resort' : 'nothing offers to give the data up'}`, async () => {
    const shop = await Shop.start();
    await shop.volume({ standbys: [] });
    const lastAt = hasBackup ? shop.now : undefined;
    await shop.write((tx) =>
      changeBackupState(tx, volumeRecords.get(tx, 'v') ?? assert.fail(), () => ({ lastAt })),
    );
    const { copied } = await powerCut(shop);
    assert.deepEqual(linesOf(shop.messages[0]).slice(1), [
      'It does not recover by itself: there is no standby copy of volume shop_data.',
      'To bring it back without losing data, start or restart n1.',
      hasBackup
        ? `Only if n1 is permanently lost, restore the last backup, which loses the writes since ${copied}: run "skein backup restore shop_data".`
        : 'There is no backup of volume shop_data either, so keep the disk of n1.',
    ]);
  });
}

test("[ALR99] [PRB113] the advice during a patch's reboot is to wait, and after its timeout to start the server", async () => {
  const shop = await Shop.start();
  await shop.volume();
  const giveUp = await shop.patch('n1');
  await shop.silence('n1', NODE_MESSAGE.hostShutdown);
  await shop.pass(5 * MINUTE);
  const [first = '', ...rest] = linesOf(shop.messages[0]);
  assert.match(first, /DOWN since .*: "skein cluster patch" is updating and rebooting n1\.$/);
  assert.deepEqual(rest.slice(0, 2), [
    'It recovers by itself when n1 is back, and loses no data.',
    'You need only wait; if the patch times out (after 10m by default), start n1.',
  ]);
  giveUp();
  await shop.pass(5 * MINUTE);
  const later = linesOf(shop.messages.at(-1));
  assert.match(later[0] ?? '', /STILL DOWN since .*: n1 was shut down\.$/);
  assert.equal(
    later[2],
    'To bring it back without losing data, start n1, and then run "skein cluster patch".',
  );
  assert.match(later[3] ?? '', /^Only if n1 .* "skein volume failover shop_data"/);
});

test('[ALR99] a crash loop is down since its first crash, and the advice is to read its log', async () => {
  const shop = await Shop.start();
  const since = clock(shop.env.nowMs());
  shop.isApiBroken = true;
  await shop.pass(MINUTE);
  const [first = '', ...rest] = linesOf(shop.messages[0]);
  assert.ok(first.startsWith(`shop.example.com is DOWN since ${since}: api crashes: `), first);
  assert.deepEqual(rest, [
    'It is not expected to recover by itself.',
    'Find and fix the cause: begin with "skein logs --previous api".',
  ]);
});

/** A second site of the stack, which does not need the database or its node. */
async function addAdmin(shop: Shop): Promise<void> {
  shop.fullNodes.add('n1');
  const labels = { ...STACK, [`${ROUTE_LABEL_PREFIX}0`]: 'admin.example.com:80' };
  await shop.deploy('admin', 'v1', { mode: ONE, annotations: { labels } });
  await shop.pass(MINUTE);
}

test('[ALR95] [ALR99] [PRB113] each address has its own cause and time, and the new one is first', async () => {
  const shop = await Shop.start();
  await addAdmin(shop);
  await shop.volume();
  const crashed = clock(shop.env.nowMs());
  shop.time.turns.every(TICK_MS, () => shop.crash('admin'));
  const { died } = await powerCut(shop);
  const headlines = linesOf(shop.messages[1]).filter((line) => line.includes('DOWN'));
  assert.equal(
    headlines[0],
    `shop.example.com is DOWN since ${died}: n1 does not answer. See below for the outage of admin.example.com.`,
  );
  assert.match(
    headlines.slice(1).join('\n'),
    new RegExp(`^admin.example.com is STILL DOWN since ${crashed}: admin crashes.*$`),
  );
  const { firing } = JSON.parse(PAYLOADS.json(shop.messages[1] ?? assert.fail(), ORIGIN).body);
  assert.equal(firing[0].causedBy, 'node-down/node/n1');
  assert.match(firing[0].reason, /^now also down: .* Cause: node-down /);
});

test('[ALR99] of two new causes, the one that needs a person is first, and its first line points to the other', async () => {
  const shop = await Shop.start();
  await addAdmin(shop);
  await shop.volume({ lease: LEASE });
  await shop.silence('n1');
  shop.time.turns.every(TICK_MS, () => shop.crash('admin'));
  await shop.pass(MINUTE);
  assert.match(
    linesOf(shop.messages[0])[0] ?? '',
    /^admin.example.com is DOWN .* crashes: .* See below for the outage of shop.example.com\.$/,
  );
});

test('[ALR99] a crash loop that is up when the message is due is not left out of it', async () => {
  for (let offsetMs = 0; offsetMs < 6000; offsetMs += 1000) {
    const shop = await Shop.start();
    await addAdmin(shop);
    shop.time.turns.every(2000, () => shop.crash('admin'));
    await shop.pass(2000 + offsetMs);
    await shop.silence('n1');
    await shop.pass(MINUTE);
    assert.match(linesOf(shop.messages[0]).join('\n'), /^admin.example.com is DOWN /m);
  }
});

test('[ALR100] a failover reads as a recovery, and the last message has its loss', async () => {
  const shop = await Shop.start();
  await shop.volume({ lease: LEASE });
  const dataAt = shop.now;
  const { copied } = await powerCut(shop);
  await shop.pass(4 * MINUTE);
  const move = `a failover has switched from n1 to the standby copy on n3 at ${clock(shop.env.nowMs())}.`;
  await shop.failOver(dataAt, 20_000);
  await shop.pass(5 * MINUTE);
  const [, during = [], after = [], ...others] = shop.messages.map(linesOf);
  const loss = [
    `The writes from ${copied} until the outage are lost. If n1 returns with its data, they are set aside there.`,
    'Nothing is urgent. To acknowledge the loss, run "skein volume confirm shop_data".',
  ];
  assert.deepEqual(during, [`shop.example.com is RECOVERING by itself: ${move}`, ...loss]);
  assert.match(
    after[0] ?? '',
    /^shop.example.com is BACK since .*, after an outage of 5m\d+s: a failover /,
  );
  assert.deepEqual(
    [after.slice(1), others],
    [[...loss, 'Node n1 is still down; start or replace it.'], []],
  );
});

test('[ALR100] a failover is no recovery of a site that waits for another volume', async () => {
  const shop = await Shop.start();
  await shop.volume({ lease: LEASE });
  await shop.write((tx) => {
    const { value } = volumeRecords.get(tx, 'v') ?? assert.fail();
    volumeRecords.create(tx, 'w', { ...value, name: 'shop_files', lease: undefined, standbys: [] });
  });
  await powerCut(shop);
  const [from, to] = [
    { nodeId: 'n1', hostname: 'n1' },
    { nodeId: 'n3', hostname: 'n3' },
  ];
  const failedOver = { from, to, at: shop.now, dataAt: timestampOf(1000) };
  await shop.volume({ home: to, failedOver });
  await shop.pass(10_000);
  const text = linesOf(shop.messages[1]).join('\n');
  assert.doesNotMatch(text, /RECOVER/);
  assert.match(text, /^shop.example.com is STILL DOWN .*\n.* no standby copy of volume shop_files/);
});

test('[ALR97] a failure beside a planned stop is sent within a minute', async () => {
  const shop = await Shop.start();
  await addAdmin(shop);
  shop.startMs = ({ serviceId }) => (serviceId === 'admin' ? 10 * MINUTE : 0);
  const labels = { ...STACK, [`${ROUTE_LABEL_PREFIX}0`]: 'admin.example.com:80' };
  await shop.deploy('admin', 'late', { mode: ONE, annotations: { labels } });
  await shop.pass(25_000);
  assert.deepEqual(shop.codes, ['not-ready']);
  await shop.silence('n1');
  await shop.pass(45_000);
  assert.deepEqual(shop.alerts, [['node-down n1', 'outage shop']]);
});

test('[ALR14] [PRB113] a site whose task may outlive its daemon is only probably down, and is back when its node is', async () => {
  const shop = await Shop.start();
  const task = { placement: { constraints: ['node.id==n2'] } };
  shop.fullNodes.add('n1').add('n3');
  await shop.deploy('api', 'v2', { ...API, task });
  await shop.pass(MINUTE);
  await shop.silence('n2');
  await shop.pass(MINUTE);
  const [first = '', ...rest] = linesOf(shop.messages[0]);
  assert.match(first, /^shop.example.com is probably DOWN since .*: n2 does not answer\.$/);
  assert.deepEqual(rest, [
    'It does not recover by itself: no other active node meets the constraints of api.',
    'To bring it back without losing data, start or restart n2.',
  ]);
  const created = shop.created;
  shop.setNode('n2', READY, NodeSpecAvailability.ACTIVE);
  await shop.pass(3 * MINUTE);
  assert.equal(shop.created, created, 'the old task serves again');
  assert.match(linesOf(shop.messages[1])[0] ?? '', /^shop.example.com is BACK since /);
});

test('[ALR100] addresses that were down at different times do not share a time or a length', async () => {
  const shop = await Shop.start();
  await addAdmin(shop);
  const stop = shop.time.turns.every(TICK_MS, () => shop.crash('admin'));
  await shop.pass(2 * MINUTE);
  shop.isApiBroken = true;
  await shop.pass(2 * MINUTE);
  stop();
  await shop.pass(3 * MINUTE);
  shop.isApiBroken = false;
  await shop.pass(5 * MINUTE);
  const [back = ''] = linesOf(shop.messages.find(({ resolved }) => resolved.some(isOutage)));
  assert.match(
    back,
    /^shop.example.com, admin.example.com are BACK, the last since \d\d:\d\d UTC, 7m(?:\d+s)? after the first went down\.$/,
  );
});

test('[ALR99] [PRB111] the first message about a route whose requests all fail has its address, and the time of the first error', async () => {
  const shop = await Shop.start();
  await shop.pass(MINUTE - (shop.env.nowMs() % MINUTE) + 50_000);
  const sinceMs = shop.env.nowMs();
  const object = { kind: 'service', objectId: 'api', name: 'api', stack: 'shop' } as const;
  const errors = { ...object, code: 'route-errors', reason: '500', command: '', sinceMs } as const;
  // As the source reports it: single requests first, and the whole route once most samples have failed.
  await shop.pass(15_000);
  shop.found = [{ ...errors, routes: [] }];
  await shop.pass(15_000);
  shop.found = [{ ...errors, downSinceMs: sinceMs }];
  await shop.pass(2 * MINUTE);
  assert.deepEqual(
    shop.messages.map((message) => linesOf(message)[0]),
    [`shop.example.com is DOWN since ${clock(sinceMs)}: api: 500.`],
  );
});
