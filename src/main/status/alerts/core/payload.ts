/** The HTTP headers and body of a message, for each type of webhook. */
import type { AlertType } from '../../../../shared/model/monitoring/alerts.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { timeText } from '../../../../shared/spec/message-json.ts';
import type { AlertItem, AlertMessage } from '../../../../shared/wire/gen/alerts.ts';
import { isOutage } from './outage.ts';
import { bodyOf, secondsOf, type Sender, summaryOf, textOf, titleOf } from './text.ts';

export type Payload = { readonly headers: Readonly<Record<string, string>>; readonly body: string };

export type Origin = Sender & { readonly clusterId: string };

/** Slack splits a longer text, Discord refuses it, and ntfy turns it into an attachment. */
const TEXT_MAX = { slack: 4000, discord: 2000, ntfy: 4095 } as const;

const DISCORD_SUPPRESS_EMBEDS = 4;

const asJson = (value: unknown): Payload => ({
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(value),
});

const iso = (ms: number): string => timeText(timestampOf(ms));

function itemJson(item: AlertItem): object {
  const { key, code, kind, name, stack, sinceMs, addresses, dependentAddresses, causedBy } = item;
  const common = { key, code, kind, name, stack: stack || null, since: iso(sinceMs) };
  return isOutage(item)
    ? { ...common, addresses, dependentAddresses, causedBy: causedBy || null }
    : common;
}

function json(message: AlertMessage, origin: Origin): Payload {
  const { alert, clusterId, manager, isRestored = false } = origin;
  return asJson({
    id: message.id,
    type: message.type,
    time: iso(message.createdMs),
    alert,
    clusterId,
    manager,
    restored: isRestored,
    title: titleOf(origin, message),
    text: textOf(origin, message, { maxBytes: TEXT_MAX.slack }),
    firing: message.firing.map((item) => ({
      ...itemJson(item),
      tasks: item.tasks,
      reason: item.reason || null,
      command: item.command || null,
      flapping: item.flaps > 0,
      ...(isOutage(item) && { next: item.next || null }),
    })),
    resolved: message.resolved.map((item) => ({
      ...itemJson(item),
      endedAt: iso(item.endedMs),
      durationSeconds: secondsOf(item),
      ...(isOutage(item) && { reason: item.reason || null }),
    })),
    ongoing: message.ongoing.map(itemJson),
    omitted: message.omitted,
  });
}

/** Slack's mentions and links are written in angle brackets. */
const escapeSlack = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

function slack(message: AlertMessage, origin: Origin): Payload {
  return asJson({
    text: textOf(origin, message, { maxBytes: TEXT_MAX.slack, escape: escapeSlack }),
    mrkdwn: false,
    parse: 'none',
    link_names: false,
    unfurl_links: false,
    unfurl_media: false,
  });
}

/** Discord renders no markup in a code block, and only backticks can end one. */
const escapeDiscord = (text: string): string => text.replaceAll('`', "'");

function discord(message: AlertMessage, origin: Origin): Payload {
  const [start, end] = ['```\n', '\n```'];
  const maxBytes = TEXT_MAX.discord - start.length - end.length;
  return asJson({
    content: start + textOf(origin, message, { maxBytes, escape: escapeDiscord }) + end,
    allowed_mentions: { parse: [] },
    flags: DISCORD_SUPPRESS_EMBEDS,
  });
}

/** ntfy takes commands from headers, so users' text is only in the body. A message about an outage therefore has no title. */
function ntfy(message: AlertMessage, origin: Origin): Payload {
  const hasTitle = message.paragraphs.length === 0;
  const isFiring = message.firing.length > 0;
  const calm = message.type === 'heartbeat' ? 'min' : 'default';
  return {
    headers: {
      'content-type': 'text/plain; charset=utf-8',
      ...(hasTitle && { 'x-title': summaryOf(origin, message) }),
      'x-priority': isFiring ? 'high' : calm,
      'x-tags': isFiring || message.ongoing.length > 0 ? 'warning' : 'white_check_mark',
    },
    body: (hasTitle ? bodyOf : textOf)(origin, message, { maxBytes: TEXT_MAX.ntfy }),
  };
}

export const PAYLOADS: Readonly<
  Record<AlertType, (message: AlertMessage, origin: Origin) => Payload>
> = { json, slack, discord, ntfy, monitor: json };
