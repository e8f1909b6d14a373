/** The scrolling list of log lines. It follows new lines until the reader scrolls up. */
import { Component, type VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { LogRow } from '../../shared/console/views.ts';
import type { LogFeed } from '../api/log-feed.ts';
import { count, day, plural, preciseClock, shortId } from '../lib/format.ts';
import type { Entry } from '../lib/log-window.ts';
import { plainText, type Span, spansOf, visible, withMatches } from '../lib/text.ts';
import { Icon } from '../ui/icon.tsx';
import { navigate, withParameters } from '../ui/router.tsx';

const BLOCK_LINES = 50;
const FOLDED_CHARACTERS = 2000;
/** Red and yellow would look like a status. */
const SOURCE_COLORS = [4, 5, 6, 2];

function renderSpan({ text, color, bold, match }: Span): VNode | string {
  if (match === true) return <mark>{text}</mark>;
  if (color === undefined && bold !== true) return text;
  return <span class={`ansi-${color ?? 0}${bold === true ? ' bold' : ''}`}>{text}</span>;
}

function colorOf(slot: string): number {
  let sum = 0;
  for (let at = 0; at < slot.length; at++) sum += slot.charCodeAt(at);
  return SOURCE_COLORS[sum % SOURCE_COLORS.length] ?? 0;
}

type LineProps = { readonly row: LogRow; readonly needle: string; readonly isTarget: boolean };

function Line({ row, needle, isTarget }: LineProps): VNode {
  const [isOpen, setOpen] = useState(false);
  const hidesMatch =
    needle !== '' && !plainText(row.text.slice(0, FOLDED_CHARACTERS)).includes(needle);
  const hidden = isOpen || hidesMatch ? 0 : Math.max(0, row.text.length - FOLDED_CHARACTERS);
  const spans = withMatches(spansOf(row.text.slice(0, row.text.length - hidden)), needle);
  const showContext = (): void =>
    navigate(withParameters({ q: '', at: new Date(Math.floor(row.time)).toISOString() }));
  return (
    <div class={`log-line${isTarget ? ' target' : ''}`} data-id={row.id}>
      <time
        role="link"
        tabIndex={-1}
        title={`${day(row.time)}. Show the lines around it.`}
        onClick={showContext}
        onKeyDown={({ key }) => key === 'Enter' && showContext()}
      >
        {preciseClock(row.time)}
      </time>{' '}
      <span
        class={`source ansi-${colorOf(row.slot)}`}
        title={visible(`${row.slot}, task ${shortId(row.taskId)} on ${row.node}`)}
      >
        {visible(row.slot)}
      </span>{' '}
      <span class={row.isStderr ? 'text stderr' : 'text'}>
        {row.isStderr && <span class="sr-only">standard error: </span>}
        {spans.map(renderSpan)}
        {hidden > 0 && (
          <button class="quiet" onClick={() => setOpen(true)}>
            Show {count(hidden)} more characters
          </button>
        )}
      </span>
    </div>
  );
}

type BlockProps = {
  readonly entries: readonly Entry[];
  /** The line before the block. */
  readonly before: LogRow | undefined;
  readonly needle: string;
  readonly targetId: string | undefined;
};

/** New lines change only the first and the last block, so the others are not rendered again. */
class Block extends Component<BlockProps> {
  override shouldComponentUpdate({ entries, before, targetId }: BlockProps): boolean {
    const old = this.props;
    return (
      entries[0] !== old.entries[0] ||
      entries.at(-1) !== old.entries.at(-1) ||
      before !== old.before ||
      targetId !== old.targetId
    );
  }

  render({ entries, before, needle, targetId }: BlockProps): VNode {
    const lines = entries.flatMap(({ row }, at) => {
      const previous = entries[at - 1]?.row ?? before;
      const date = day(row.time);
      const line = <Line key={row.id} row={row} needle={needle} isTarget={row.id === targetId} />;
      if (previous !== undefined && day(previous.time) === date) return [line];
      return [
        <div key={`day ${row.id}`} class="log-day">
          {date}
        </div>,
        line,
      ];
    });
    return <div class="log-block">{lines}</div>;
  }
}

type Anchor = { readonly element: Element; readonly top: number };

/** The first visible line, which keeps its place when lines are added or dropped above it. */
function anchorOf(pane: HTMLElement): Anchor | undefined {
  const edge = pane.getBoundingClientRect().top;
  const isVisible = (element: Element): boolean => element.getBoundingClientRect().bottom > edge;
  const block = [...pane.querySelectorAll('.log-block')].find(isVisible);
  const element = [...(block?.querySelectorAll('.log-line') ?? [])].find(isVisible);
  return element && { element, top: element.getBoundingClientRect().top };
}

/** The time of a line to which a key moves the focus: Tab enters at the first visible one, and the arrows move on. */
function timeAfter({ key, shiftKey, target }: KeyboardEvent, pane: HTMLElement) {
  if (target === pane)
    return key === 'Tab' && !shiftKey ? anchorOf(pane)?.element.querySelector('time') : undefined;
  if (!(target instanceof HTMLTimeElement) || (key !== 'ArrowDown' && key !== 'ArrowUp'))
    return undefined;
  const times = [...pane.querySelectorAll('time')];
  return times[times.indexOf(target) + (key === 'ArrowDown' ? 1 : -1)];
}

function useScrolling(feed: LogFeed, hasTime: boolean) {
  const pane = useRef<HTMLDivElement>(null);
  const lastTop = useRef(0);
  const { window } = feed;
  const anchor = pane.current === null || window.following ? undefined : anchorOf(pane.current);
  useLayoutEffect(() => {
    const element = pane.current;
    if (element === null) return;
    if (window.following) element.scrollTop = element.scrollHeight;
    else if (anchor?.element.isConnected === true) {
      const shift = anchor.element.getBoundingClientRect().top - anchor.top;
      if (shift !== 0) element.scrollTop += shift;
    }
    lastTop.current = element.scrollTop;
  });
  useLayoutEffect(() => {
    const element = pane.current;
    if (element === null || !hasTime) return;
    const target = element.querySelector<HTMLElement>('.target');
    element.scrollTop = target ? target.offsetTop - element.clientHeight / 3 : element.scrollHeight;
  }, []);
  const onScroll = ({ currentTarget }: { currentTarget: HTMLElement }): void => {
    const { scrollTop, scrollHeight, clientHeight } = currentTarget;
    const isAtEnd = scrollHeight - scrollTop - clientHeight < 8;
    if (!isAtEnd && scrollTop < lastTop.current) feed.setFollowing(false);
    else if (isAtEnd && feed.isLive && !window.hasLater) feed.setFollowing(true);
    lastTop.current = scrollTop;
  };
  // Under a flood of lines, the next paint would undo a scroll before its event arrives.
  const onWheel = ({ deltaY }: WheelEvent): void => {
    if (deltaY < 0 && lastTop.current > 0) feed.setFollowing(false);
  };
  // The times share one stop of the Tab key, or it would take a thousand presses to pass them.
  const onKeyDown = (event: KeyboardEvent): void => {
    const time = pane.current && timeAfter(event, pane.current);
    if (!time) return;
    event.preventDefault();
    feed.setFollowing(false);
    time.focus();
  };
  return { ref: pane, onScroll, onWheel, onKeyDown };
}

type Props = {
  readonly feed: LogFeed;
  readonly needle: string;
  readonly at: number | undefined;
  readonly wraps: boolean;
};

export function LogLines({ feed, needle, at, wraps }: Props): VNode {
  const { shown, following, hasEarlier, hasLater, unseen } = feed.window;
  const scrolling = useScrolling(feed, at !== undefined);
  const targetId = at === undefined ? undefined : shown.find(({ row }) => row.time >= at)?.row.id;
  const blocks = [...Map.groupBy(shown, ({ number }) => Math.floor(number / BLOCK_LINES))];
  // The column only grows, so that the text does not jump sideways.
  const width = useRef(0);
  width.current = Math.min(28, Math.max(width.current, ...shown.map(({ row }) => row.slot.length)));
  const more = (direction: 'earlier' | 'later'): VNode => (
    <button class="more" aria-busy={feed.state.paging} onClick={() => void feed.page(direction)}>
      Load {direction} lines
    </button>
  );
  return (
    <>
      <div
        {...scrolling}
        class={wraps ? 'log-pane wraps' : 'log-pane'}
        style={{ '--source-width': `${width.current}ch` }}
        role="log"
        aria-label="Log lines"
        aria-live="off"
        tabIndex={0}
      >
        {hasEarlier && more('earlier')}
        <div>
          {blocks.map(([key, entries], index) => (
            <Block
              key={key}
              entries={entries}
              before={blocks[index - 1]?.[1].at(-1)?.row}
              needle={needle}
              targetId={targetId}
            />
          ))}
        </div>
        {hasLater && more('later')}
      </div>
      {feed.isLive && !following && (
        <button class="primary latest" onClick={() => feed.setFollowing(true)}>
          <Icon name="down" />
          Follow{unseen > 0 && ` (${plural(unseen, 'new line')})`}
        </button>
      )}
    </>
  );
}
