/** What a message says about outages and recoveries, before it lists any other problem (ALR99, ALR100). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import {
  namesText,
  outageHeadline,
  partsOf,
  plainReason,
} from '../../../../shared/model/monitoring/problem-text.ts';
import { sentenceText } from '../../../../shared/model/monitoring/sentence.ts';
import { withoutOutput } from '../../../../shared/model/tasks/task-cause.ts';
import {
  durationOf,
  durationText,
  secondText,
  timestampOf,
} from '../../../../shared/model/time.ts';
import type {
  AlertItem,
  AlertMessage,
  AlertParagraph,
} from '../../../../shared/wire/gen/alerts.ts';
import type { Problem, SentencePart, SiteOutage } from '../../../../shared/wire/gen/problems.ts';
import type { Timed } from './failures.ts';
import { ADDRESSES_MAX } from './items.ts';
import { type Failover, isOutage, type Outage } from './outage.ts';
import { clip, secondsOf } from './text.ts';

const PARAGRAPHS_MAX = 20;
const LINE_BYTES = 500;

export type Situation = {
  /** Those that are listed, and those of the message that have just ceased to be. */
  readonly outages: readonly Outage[];
  readonly problems: readonly Problem[];
  readonly failovers: readonly Failover[];
  /** The services and addresses that are down. */
  readonly failures: readonly Timed[];
  /** Those for which an open outage is sent again. */
  readonly fresh: readonly Timed[];
};

type Paragraph = AlertParagraph & { readonly addresses: readonly string[] };

/** One cause of an outage. It is news unless an earlier message has called all of it down. */
type Part = { readonly item: AlertItem; readonly site: SiteOutage; readonly isNews: boolean };

const line = (text: string): string => clip(withoutOutput(plainReason(text)), LINE_BYTES);
const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);
const listOf = (names: readonly string[]): string => namesText(names, ADDRESSES_MAX);
const isAre = (names: readonly string[]): string =>
  `${listOf(names)} ${new Set(names).size === 1 ? 'is' : 'are'}`;

class Writer {
  readonly #message: AlertMessage;
  readonly #situation: Situation;

  constructor(message: AlertMessage, situation: Situation) {
    this.#message = message;
    this.#situation = situation;
  }

  /** News comes first, and of that the bad news. */
  paragraphs(): readonly Paragraph[] {
    const { firing, resolved } = this.#message;
    const ended = resolved.filter(isOutage).map((item) => this.#recovery(item));
    const told = new Set(ended.flatMap(({ keys }) => keys));
    const failovers = this.#situation.failovers.filter(
      ({ key }) => firing.some((item) => item.key === key) && !told.has(key),
    );
    const parts = this.#parts();
    const byFailover = Map.groupBy(failovers, ({ stack, from, to }) => `${stack}/${from}/${to}`);
    const recoveries = Array.from(byFailover.values(), (group) => ({
      group,
      parts: parts.filter((part) => isRecoveredBy(group, part)),
    }));
    const down = parts.filter((part) => !recoveries.some((each) => each.parts.includes(part)));
    const moves = recoveries.map((each) => this.#failover(each.group, each.parts, down));
    const begun = down.flatMap((part) => (part.isNews ? this.#outage(part) : []));
    const continued = down.flatMap((part) => (part.isNews ? [] : this.#outage(part)));
    const all = [
      ...begun,
      ...moves.filter(({ addresses }) => addresses.length > 0),
      ...ended,
      ...continued,
      ...moves.filter(({ addresses }) => addresses.length === 0),
      ...this.#otherSymptoms(parts),
    ];
    return withPointer(all, [...begun, ...continued]);
  }

  /** To the minute, with the date unless it is the message's. */
  readonly #time = (ms: number): string => {
    const [date = '', time = ''] = secondText(ms).split('T');
    const isToday = secondText(this.#message.createdMs).startsWith(date);
    return `${isToday ? '' : `${date} `}${time.slice(0, 5)} UTC`;
  };

  #text(parts: readonly SentencePart[]): string {
    return sentenceText(parts, this.#time);
  }

  #parts(): Part[] {
    const { firing, ongoing } = this.#message;
    const { outages, failures, fresh } = this.#situation;
    const parts = [...firing.filter(isOutage), ...ongoing].flatMap((item) => {
      const outage = outages.find(({ key }) => key === item.key);
      const own = failures.filter(({ key }) => key === item.key);
      const news = new Set(fresh.flatMap(({ key, name }) => (key === item.key ? name : [])));
      const isWhole = news.size === 0 && firing.includes(item);
      return (outage === undefined ? [] : partsOf(outage.site)).map((site) => ({
        item,
        site: asObserved(site, own, news),
        isNews: isWhole || [...site.services, ...site.addresses].some(({ name }) => news.has(name)),
      }));
    });
    return parts.toSorted(
      ({ site: a }, { site: b }) =>
        Number(a.expendable) - Number(b.expendable) || Number(a.recovers) - Number(b.recovers),
    );
  }

  #outage({ item, site, isNews }: Part): Paragraph {
    const down = isNews ? `DOWN${item.flaps > 0 ? ' (flapping)' : ''}` : 'STILL DOWN';
    const headline = outageHeadline(site, { down, namesMax: ADDRESSES_MAX });
    return {
      lines: [
        `${this.#text(headline)}: ${this.#text(site.cause)}`,
        ...site.next.map(({ parts }) => capitalized(this.#text(parts))),
      ].map((text) => `${line(text)}.`),
      keys: [item.key, site.causedBy],
      addresses: site.addresses.map(({ name }) => name),
    };
  }

  /** What a failover has lost, and what is left to do. */
  #loss(group: readonly Failover[]): string[] {
    const since = this.#time(Math.min(...group.map(({ dataMs }) => dataMs)));
    const from = listOf(group.map((each) => each.from));
    const confirm = skeinCommand('volume', 'confirm', ...group.map(({ volume }) => volume));
    const notes = new Set(group.map(({ note }) => note).filter(Boolean));
    return [
      `The writes from ${since} until the outage are lost. If ${from} returns with its data, they are set aside there`,
      `${notes.size === 0 ? 'Nothing is urgent. To' : 'Read the note below. Then, to'} acknowledge the loss, run "${confirm}"`,
      ...notes,
    ];
  }

  #moveText(group: readonly Failover[]): string {
    const [from, to] = [group.map((each) => each.from), group.map((each) => each.to)];
    const at = this.#time(Math.max(...group.map(({ atMs }) => atMs)));
    return `from ${listOf(from)} to the standby copy on ${listOf(to)} at ${at}`;
  }

  /** @param down the causes that it does not end */
  #failover(group: readonly Failover[], parts: readonly Part[], down: readonly Part[]): Paragraph {
    const stillDown = new Set(down.flatMap(({ site }) => site.addresses.map(({ name }) => name)));
    const addresses = group
      .flatMap((each) => each.addresses)
      .filter((name) => !stillDown.has(name));
    const move = this.#moveText(group);
    const state = parts.length > 0 ? 'RECOVERING by itself' : 'RECOVERED';
    const headline =
      addresses.length === 0
        ? `The data of ${listOf(group.map(({ title }) => title))} has switched ${move}`
        : `${isAre(addresses)} ${state}: a failover has switched ${move}`;
    return {
      lines: [headline, ...this.#loss(group)].map((text) => `${line(text)}.`),
      keys: [
        ...group.map(({ key }) => key),
        ...parts.flatMap(({ item, site }) => [item.key, site.causedBy]),
      ],
      addresses,
    };
  }

  #recovery(item: AlertItem): Paragraph {
    const { key, addresses, sinceMs, endedMs, reason, causedBy } = item;
    const { failovers, problems } = this.#situation;
    const [at, after] = [this.#time(endedMs), durationText(durationOf(secondsOf(item) * 1000))];
    if (reason !== '') {
      const closed = `The outage of ${listOf(addresses)} is CLOSED at ${at}, after ${after}: ${reason}`;
      return { lines: [`${line(closed)}.`], keys: [key], addresses };
    }
    const group = failovers.filter(
      ({ outageKeys, atMs }) => outageKeys.includes(key) && atMs >= sinceMs,
    );
    const node = problems.find((each) => each.key === causedBy && each.kind === 'node');
    // The item has only the times of the whole outage, and each address may have been down for a part of it.
    const back =
      addresses.length > 1
        ? `${isAre(addresses)} BACK, the last since ${at}, ${after} after the first went down`
        : `${isAre(addresses)} BACK since ${at}, after an outage of ${after}`;
    const lines = [
      ...(group.length === 0
        ? [back]
        : [`${back}: a failover has switched ${this.#moveText(group)}`, ...this.#loss(group)]),
      ...(node === undefined ? [] : [`Node ${node.name} is still down; start or replace it`]),
    ];
    return {
      lines: lines.map((text) => `${line(text)}.`),
      keys: [key, ...group.map((each) => each.key)],
      addresses,
    };
  }

  /** A cause that a paragraph explains has no entry that would name the rest of what it affects. */
  #otherSymptoms(parts: readonly Part[]): Paragraph[] {
    const sent = new Set(this.#message.firing.map(({ key }) => key));
    const causes = sent.intersection(new Set(parts.map(({ site }) => site.causedBy)));
    const named = new Set(parts.flatMap(({ site }) => site.services.map(({ name }) => name)));
    const others = this.#situation.problems
      .filter(
        ({ kind, name, causedBy }) =>
          kind === 'service' && causes.has(causedBy) && !named.has(name),
      )
      .map(({ name }) => name);
    if (others.length === 0) return [];
    return [
      { lines: [`${line(`Also affected: ${namesText(others)}`)}.`], keys: [], addresses: [] },
    ];
  }
}

/**
 * Whether the services waited only for the failover. The problems that they had without their data are listed for a
 * moment more, so the part's own outlook does not count.
 */
const isRecoveredBy = (group: readonly Failover[], { site }: Part): boolean =>
  site.services.every(({ name, causedBy }) =>
    group.some(
      ({ freed, fromKey }) =>
        freed.includes(name) && (causedBy === fromKey || !causedBy.startsWith('node-down/node/')),
    ),
  );

/** A crash loop is down since its first crash, and not its last. The new addresses come first, so that they are named. */
function asObserved(
  site: SiteOutage,
  failures: readonly Timed[],
  news: ReadonlySet<string>,
): SiteOutage {
  const isNew = ({ name, needs }: SiteOutage['addresses'][number]): number =>
    Number([name, ...needs].some((each) => news.has(each)));
  return {
    ...site,
    addresses: site.addresses.toSorted((a, b) => isNew(b) - isNew(a)),
    services: site.services.map((service) => {
      const fromMs = failures.find(({ name }) => name === service.name)?.fromMs;
      return fromMs === undefined
        ? service
        : { ...service, since: timestampOf(Math.floor(fromMs)) };
    }),
  };
}

/** A reader who sees only the first line must learn that there is more. */
function withPointer(
  all: readonly Paragraph[],
  outages: readonly Paragraph[],
): readonly Paragraph[] {
  const [first] = all;
  const later = outages.filter((each) => each !== first).flatMap(({ addresses }) => addresses);
  if (first === undefined || later.length === 0) return all;
  const others = later.filter((name) => !first.addresses.includes(name));
  const pointer =
    others.length === 0
      ? 'Another cause follows below'
      : `See below for the outage of ${listOf(others)}`;
  const lines = first.lines.with(0, `${first.lines[0]} ${clip(pointer, 200)}.`);
  return all.with(0, { ...first, lines });
}

export const paragraphsOf = (message: AlertMessage, situation: Situation): AlertParagraph[] =>
  new Writer(message, situation)
    .paragraphs()
    .slice(0, PARAGRAPHS_MAX)
    .map(({ lines, keys }) => ({ lines, keys: [...new Set(keys)].filter(Boolean) }));
