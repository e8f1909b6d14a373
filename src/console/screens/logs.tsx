/** The merged logs of the chosen services. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { LOG_TAIL_MAX, type LogsQuery } from '../../shared/console/protocol.ts';
import { call } from '../api/client.ts';
import { connection } from '../api/live.ts';
import { LogFeed, PAGE_LINES } from '../api/log-feed.ts';
import { limitText, may } from '../api/session.ts';
import { useStore } from '../api/store.ts';
import { serviceAddress } from '../lib/address.ts';
import { logsCommand } from '../lib/commands.ts';
import { count, dateTime, messageOf, plural, shortId } from '../lib/format.ts';
import { plainText, visible } from '../lib/text.ts';
import { announce } from '../ui/action.tsx';
import { Command } from '../ui/command.tsx';
import { Filter } from '../ui/filter.tsx';
import { Icon } from '../ui/icon.tsx';
import { Notes, Pending } from '../ui/parts.tsx';
import { Link, setParameters, useTitle } from '../ui/router.tsx';
import { Empty, Status } from '../ui/states.tsx';
import { LogLines } from './log-lines.tsx';
import { Chip, go, Jump, NodeChoice, ServiceChoice } from './log-sources.tsx';

function choiceOf(parameters: URLSearchParams) {
  const get = (name: string): string => parameters.get(name) ?? '';
  const [service, task, stack, node] = [get('service'), get('task'), get('stack'), get('node')];
  const time = Date.parse(get('at'));
  const previous = get('previous') !== '';
  const query: LogsQuery = {
    references: [task || service].filter((reference) => reference !== ''),
    ...(stack !== '' && { stack }),
    ...(node !== '' && { node }),
    ...(get('q') !== '' && { text: get('q') }),
    previous,
  };
  const at = Number.isNaN(time) ? undefined : time;
  return { service, task, stack, node, previous, query, at, wraps: get('wrap') !== 'no' };
}

type Choice = ReturnType<typeof choiceOf>;

async function download({ query, at, service, stack }: Choice): Promise<void> {
  const range = at === undefined ? { tail: LOG_TAIL_MAX } : { since: at, head: LOG_TAIL_MAX };
  const { lines, notes } = await call('logs', { ...query, ...range });
  const text = lines.map((row) => {
    const source = visible(`${row.slot}.${shortId(row.taskId)}@${row.node}`);
    return `${new Date(row.time).toISOString()} ${source} | ${plainText(row.text)}\n`;
  });
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(text, { type: 'text/plain' }));
  link.download = `${service || stack || 'skein'}.log`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
  const limit = lines.length < LOG_TAIL_MAX ? '' : ', which is the limit. Use skein logs for more';
  announce([`Downloaded ${plural(lines.length, 'line')}${limit}.`, ...notes].join(' '));
}

function Toolbar({ choice }: { readonly choice: Choice }): VNode {
  const { service, stack, task, node, previous, query, at } = choice;
  const [isJumping, setJumping] = useState(false);
  const [isDownloading, setDownloading] = useState(false);
  const save = (): void => {
    if (isDownloading) return;
    setDownloading(true);
    download(choice)
      .catch((error: unknown) => announce(`Cannot download the lines: ${messageOf(error)}`))
      .finally(() => setDownloading(false));
  };
  return (
    <header class="heading toolbar">
      <h1>Logs</h1>
      <ServiceChoice service={service} stack={stack} />
      {may('nodes') && <NodeChoice node={node} />}
      {task !== '' && <Chip text={`Task ${shortId(task)}`} onRemove={() => go({ task: '' })} />}
      {at !== undefined && <Chip text={dateTime(at)} onRemove={() => go({ at: '' })} />}
      <Filter
        label="Search logs"
        value={query.text ?? ''}
        delayMs={400}
        onChange={(q) => setParameters({ q })}
      />
      <div class="actions">
        <button
          aria-pressed={previous}
          title="Show the task of each replica that ended last"
          onClick={() => go({ previous: previous ? '' : 'yes', task: '', at: '' })}
        >
          <Icon name={previous ? 'check' : 'undo'} />
          Previous task
        </button>
        <button aria-haspopup="dialog" onClick={() => setJumping(true)}>
          <Icon name="clock" />
          Jump to time
        </button>
        <button
          title={`Save up to ${count(LOG_TAIL_MAX)} matching lines`}
          aria-busy={isDownloading}
          onClick={save}
        >
          <Icon name="download" />
          Download
        </button>
      </div>
      {isJumping && <Jump at={at} onClose={() => setJumping(false)} />}
    </header>
  );
}

type Props = { readonly feed: LogFeed; readonly choice: Choice };

function Content({ feed, choice: { query, at, wraps, previous } }: Props): VNode {
  const { loaded, error } = feed.state;
  if (!loaded || error !== undefined) return <Pending what="the logs" error={error} />;
  if (feed.window.shown.length > 0) {
    return <LogLines feed={feed} needle={query.text ?? ''} at={at} wraps={wraps} />;
  }
  return (
    <Empty icon="logs" title={query.text === undefined ? 'No log lines' : 'No line matches'}>
      {query.text !== undefined && <p>The search is for plain text and is case-sensitive.</p>}
      {previous && <p>No task has ended, or the ended tasks have no such lines.</p>}
      {limitText() !== '' && <p>{limitText()}</p>}
      {feed.isLive && <p>New lines appear here as they are written.</p>}
    </Empty>
  );
}

function FeedStatus({ feed, choice }: Props): VNode {
  const { cut, stale, paused } = useStore(connection);
  if (choice.at !== undefined) return <Status tone="idle">Past lines</Status>;
  if (choice.previous) return <Status tone="idle">Ended tasks</Status>;
  if (!feed.state.loaded || paused || (cut ?? stale ?? feed.state.error) !== undefined) {
    return <Status tone="unknown">Not following</Status>;
  }
  if (!feed.window.following) return <Status tone="idle">Paused</Status>;
  return <Status tone="ok">Following</Status>;
}

function Panel({ choice }: { readonly choice: Choice }): VNode {
  const { query, at, service, wraps } = choice;
  const feed = useMemo(() => new LogFeed(query, at), []);
  useEffect(() => feed.start(), [feed]);
  const { notes, loaded } = useStore(feed);
  const range = at === undefined ? { tail: PAGE_LINES, follow: feed.isLive } : { since: at };
  return (
    <>
      <Notes notes={notes} />
      <section class="card logs">
        <Content feed={feed} choice={choice} />
        <footer>
          <FeedStatus feed={feed} choice={choice} />
          {loaded && <span>{plural(feed.window.shown.length, 'line')}</span>}
          <label class="check">
            <input
              type="checkbox"
              checked={wraps}
              onChange={() => setParameters({ wrap: wraps ? 'no' : '' })}
            />
            Wrap
          </label>
          {service !== '' && <Link to={serviceAddress(service)}>Show the service</Link>}
          <Command text={logsCommand({ ...query, ...range })} />
        </footer>
      </section>
    </>
  );
}

export function LogsScreen({ parameters }: { readonly parameters: URLSearchParams }): VNode {
  const choice = choiceOf(parameters);
  const source = choice.service || choice.stack;
  useTitle(source === '' ? 'Logs' : `Logs of ${source}`);
  return (
    <>
      <Toolbar choice={choice} />
      <Panel key={JSON.stringify([choice.query, choice.at])} choice={choice} />
    </>
  );
}
