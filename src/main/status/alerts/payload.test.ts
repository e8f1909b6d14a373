import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TEST_SEED } from '../../../../test/support/seed.ts';
import { Random } from '../../../shared/kit/random.ts';
import { AlertMessage } from '../../../shared/wire/gen/alerts.ts';
import { PAYLOADS } from './core/payload.ts';
import { clip } from './core/text.ts';

const PIECES = ['<!channel>', '@everyone', '```', '`', '&', '\r\nX-Click: a', '😀', '\uD83D', 'ab'];

test('[ALR10] any text stays text, within the limit of each service', (t) => {
  const seed = TEST_SEED;
  t.diagnostic(`SKEIN_SEED=${seed}`);
  const random = new Random(seed);
  const text = (maxBytes: number): string => {
    const pieces = Array.from({ length: random.below(120) }, () => PIECES[random.below(9)]);
    const clipped = clip(pieces.join(''), maxBytes);
    assert.ok(Buffer.byteLength(clipped) <= maxBytes && clipped.isWellFormed());
    assert.doesNotMatch(clipped, /[\r\n]/);
    return clipped;
  };
  const items = () =>
    Array.from({ length: random.below(12) }, () => ({
      name: text(128),
      reason: text(500),
      command: text(300),
    }));
  for (let run = 0; run < 100; run += 1) {
    const message = AlertMessage.create({ type: 'problems', firing: items(), resolved: items() });
    const origin = { alert: 'team', clusterId: 'c', manager: text(64) };

    const slack = JSON.parse(PAYLOADS.slack(message, origin).body);
    assert.doesNotMatch(slack.text, /[<>]|&(?!amp;|lt;|gt;)/);
    assert.ok(slack.text.length <= 4000 && slack.mrkdwn === false);

    const discord = JSON.parse(PAYLOADS.discord(message, origin).body);
    assert.match(discord.content, /^```\n[^`]+\n```$/);
    assert.ok(discord.content.length <= 2000);
    assert.deepEqual(discord.allowed_mentions, { parse: [] });

    const ntfy = PAYLOADS.ntfy(message, origin);
    assert.ok(Buffer.byteLength(ntfy.body) < 4096);
    for (const value of Object.values(ntfy.headers)) assert.match(value, /^[\w :;,=/-]+$/);

    for (const body of [slack.text, discord.content, ntfy.body]) {
      const shown = body.match(/^(?:PROBLEM|RESOLVED) /gm)?.length ?? 0;
      const more = Number(/^\.\.\. and (\d+) more/m.exec(body)?.[1] ?? 0);
      assert.equal(shown + more, message.firing.length + message.resolved.length);
    }
  }
});

test('[ALR10] [ALR99] the first facts stay text, and are kept when the rest does not fit', () => {
  const fact = clip(PIECES.join(''), 500);
  const lines = [fact, 'second', 'third', ...Array.from({ length: 20 }, () => '&'.repeat(500))];
  const message = AlertMessage.create({ type: 'problems', paragraphs: [{ lines }, { lines }] });
  const origin = { alert: 'team', clusterId: 'c', manager: 'm', isRestored: true };
  const { text } = JSON.parse(PAYLOADS.slack(message, origin).body);
  const { content } = JSON.parse(PAYLOADS.discord(message, origin).body);
  const ntfy = PAYLOADS.ntfy(message, origin);
  assert.doesNotMatch(text, /[<>]|&(?!amp;|lt;|gt;)/);
  assert.match(content, /^```\n[^`]+\n```$/);
  assert.ok(text.length <= 4000 && content.length <= 2000 && Buffer.byteLength(ntfy.body) < 4096);
  assert.doesNotMatch(Object.values(ntfy.headers).join(), /channel/);
  for (const body of [text, content.slice(4), ntfy.body])
    assert.match(body, /^\(restored cluster\) .*channel.*\nsecond\nthird\n[^]* more; run /);
});

test('[ALR4] an outage that version 0.7 has stored is listed with its reason', () => {
  const outage = { code: 'outage', kind: 'stack', name: 'shop', reason: 'service db is down' };
  const message = AlertMessage.create({ type: 'problems', firing: [outage], ongoing: [outage] });
  const { body } = PAYLOADS.ntfy(message, { alert: 'team', clusterId: 'c', manager: 'm' });
  assert.match(body, /^PROBLEM outage: stack shop, .*\n {2}service db is down\nONGOING outage: /);
});

test('[PRB150] text says that a node does not answer, and JSON keeps the reason', () => {
  const origin = { alert: 'team', clusterId: 'c', manager: 'm' };
  for (const reason of [
    'heartbeat failure; it affects service db (unplaced)',
    'service db is down. Cause: node-down (node a): heartbeat failure',
    'node a is down: heartbeat failure for node in "unknown" state',
    'waiting for volume data, which is on node a (down: heartbeat failure)',
  ]) {
    const message = AlertMessage.create({ type: 'problems', firing: [{ reason }] });
    for (const type of ['slack', 'discord', 'ntfy'] as const) {
      const { body } = PAYLOADS[type](message, origin);
      assert.match(body, /it does not answer/);
      assert.doesNotMatch(body, /heartbeat|unknown/);
    }
    assert.equal(JSON.parse(PAYLOADS.json(message, origin).body).firing[0].reason, reason);
  }
});
