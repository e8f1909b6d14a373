/** The HTTP headers and body of a message, for each type of webhook. */
import type { AlertType } from '../../../../shared/model/monitoring/alerts.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { timeText } from '../../../../shared/spec/message-json.ts';
import type { AlertItem, AlertMessage } from '../../../../shared/wire/gen/alerts.ts';
import { isOutage } from './outage.ts';
import { bodyOf, secondsOf, titleOf } from './text.ts';

export type Payload = { readonly headers: Readonly<Record<string, string>>; readonly body: string };

export type Origin = {
  /** The alert's name. */
  readonly alert: string;
  readonly clusterId: string;
  /** The hostname of the manager that sends. */
  readonly manager: string;
  /** The cluster was restored and not resumed, so it may be a test beside the original. */
  readonly isRestored?: boolean;
};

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
  const { manager } = origin;
  const title = `${titleOf(origin, message)}\n`;
  const maxBytes = TEXT_MAX.slack - title.length;
  return asJson({
    text: title + bodyOf(message, { manager, maxBytes, escape: escapeSlack }),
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
  const { manager } = origin;
  const [start, end] = [`\`\`\`\n${titleOf(origin, message)}\n`, '\n```'];
  const maxBytes = TEXT_MAX.discord - start.length - end.length;
  return asJson({
    content: start + bodyOf(message, { manager, maxBytes, escape: escapeDiscord }) + end,
    allowed_mentions: { parse: [] },
    flags: DISCORD_SUPPRESS_EMBEDS,
  });
}

/** ntfy takes commands from headers, so users' text is only in the body. */
function ntfy(message: AlertMessage, origin: Origin): Payload {
  const { manager } = origin;
  const isFiring = message.firing.length > 0;
  const calm = message.type === 'heartbeat' ? 'min' : 'default';
  return {
    headers: {
      'content-type': 'text/plain; charset=utf-8',
      'x-title': titleOf(origin, message),
      'x-priority': isFiring ? 'high' : calm,
      'x-tags': isFiring || message.ongoing.length > 0 ? 'warning' : 'white_check_mark',
    },
    body: bodyOf(message, { manager, maxBytes: TEXT_MAX.ntfy }),
  };
}

export const PAYLOADS: Readonly<
  Record<AlertType, (message: AlertMessage, origin: Origin) => Payload>
> = { json, slack, discord, ntfy, monitor: json };
