/** One service: its problems, usage, tasks, last change and events. */
import type { VNode } from 'preact';
import type { EventRow, ServiceDetail, ServiceView } from '../../shared/console/views.ts';
import { useView } from '../api/live.ts';
import { limitText } from '../api/session.ts';
import { logsAddress, stackAddress } from '../lib/address.ts';
import { capitalize, count, dateTime } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { Icon } from '../ui/icon.tsx';
import { Differences, Loaded, Notes, offsetOf, Pager, Table } from '../ui/parts.tsx';
import { Problems } from '../ui/problems.tsx';
import { Link, useTitle, withParameters } from '../ui/router.tsx';
import { Empty, Status } from '../ui/states.tsx';
import { Ago, Coming } from '../ui/time.tsx';
import { Addresses } from './addresses.tsx';
import { Endpoints } from './endpoints.tsx';
import { LastRun, ServiceHealth } from './health.tsx';
import { ServiceActions } from './service-actions.tsx';
import { Traffic } from './service-traffic.tsx';
import { Usage } from './service-usage.tsx';
import { Tasks } from './tasks.tsx';

const UPDATES: Readonly<Record<string, string>> = {
  updating: 'In progress',
  'rollback-started': 'Rolling back',
  'rollback-paused': 'Rollback paused',
  'rollback-completed': 'Rolled back',
};

function Facts({ service }: { readonly service: ServiceDetail }): VNode {
  const { update, ports, job } = service;
  const noPorts = service.addresses.length === 0 ? 'None' : null;
  const facts = [
    ['Tasks', service.replicas],
    ['Last run', job && <LastRun job={job} />],
    ['Next run', job?.nextAt ? <Coming ms={job.nextAt} /> : null],
    ['Mode', capitalize(service.mode.replace('-', ' '))],
    ['Image', <span class="mono">{visible(service.image)}</span>],
    ['Ports', ports.length === 0 ? noPorts : <span class="mono">{ports.join(', ')}</span>],
    [
      'Last update',
      update && (
        <span title={visible(update.message)}>
          {UPDATES[update.state] ?? capitalize(update.state)}
        </span>
      ),
    ],
    ['Changed', <Ago ms={service.updatedAt} />],
    ['Created', <Ago ms={service.createdAt} />],
  ] as const;
  return (
    <dl class="card facts">
      {facts.map(
        ([term, value]) =>
          value !== null && (
            <div key={term}>
              <dt>{term}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

const EVENT_COLUMNS = [
  ['Time', 'c-time'],
  ['Event', 'c-what'],
  ['Details', 'c-details'],
  ['By', 'c-by'],
] as const;

const Events = ({ events }: { readonly events: readonly EventRow[] }): VNode => (
  <Table label="Events" class="events" columns={EVENT_COLUMNS}>
    <tbody>
      {events.map(({ id, time, what, name, details, by }) => (
        <tr key={id}>
          <td class="c-time muted">{dateTime(time)}</td>
          <td class="c-what">
            {/failed|rejected/.test(what) ? (
              <Status tone="bad">{capitalize(what)}</Status>
            ) : (
              capitalize(what)
            )}
          </td>
          <td class="c-details mono">
            <span class="muted">{visible(name)}</span> {visible(details)}
          </td>
          <td class="c-by">{visible(by)}</td>
        </tr>
      ))}
    </tbody>
  </Table>
);

type Props = { readonly view: ServiceView; readonly service: ServiceDetail };

const Blank = ({ children }: { readonly children: string }): VNode => (
  <p class="blank">{children}</p>
);

function Changes({ service: { differences } }: Props): VNode {
  if (differences === null) return <Blank>The service has no previous version.</Blank>;
  if (differences.length === 0) return <Blank>The previous version has the same settings.</Blank>;
  return (
    <div class="body">
      <p class="muted">From the previous version to the current one:</p>
      <Differences lines={differences} />
    </div>
  );
}

function TabContent({ tab, ...props }: Props & { readonly tab: string }): VNode {
  const { view, service } = props;
  if (tab === 'changes') return <Changes {...props} />;
  if (tab === 'events') {
    return view.events.length === 0 ? <Blank>No recent events.</Blank> : <Events {...view} />;
  }
  if (tab === 'labels') {
    if (service.labels.length === 0) return <Blank>The service has no labels.</Blank>;
    return (
      <dl class="body pairs mono">
        {service.labels.flatMap(([key, value]) => [
          <dt key={`key ${key}`}>{visible(key)}</dt>,
          <dd key={`value ${key}`}>{visible(value)}</dd>,
        ])}
      </dl>
    );
  }
  if (tab === 'history') {
    if (view.history.length === 0) return <Blank>No task has ended.</Blank>;
    return (
      <>
        <Tasks tasks={view.history} service={service.name} isHistory />
        {view.historyCount > view.history.length && (
          <footer>These are the newest {count(view.history.length)}.</footer>
        )}
      </>
    );
  }
  if (view.paging.total === 0) return <Blank>No task is meant to run now.</Blank>;
  return <Tasks tasks={view.tasks} service={service.name} isHistory={false} />;
}

function Tabs({ tab: wanted, ...props }: Props & { readonly tab: string }): VNode {
  const { view, service } = props;
  const tabs = [
    ['', 'Tasks', view.paging.total],
    ['history', 'Previous tasks', view.historyCount],
    ['changes', 'Changes', service.differences?.length],
    ['events', 'Events', undefined],
    ['labels', 'Labels', service.labels.length],
  ] as const;
  const tab = tabs.some(([id]) => id === wanted) ? wanted : '';
  return (
    <>
      <section class="card">
        <nav class="tabs" aria-label="Details">
          {tabs.map(([id, title, total = 0]) => (
            <Link key={id} to={withParameters({ tab: id, page: '' })} current={id === tab}>
              {title} {total > 0 && <span class="count">{count(total)}</span>}
            </Link>
          ))}
        </nav>
        <TabContent tab={tab} {...props} />
      </section>
      {tab === '' && <Pager paging={view.paging} />}
    </>
  );
}

const Heading = ({ service }: { readonly service: ServiceDetail }): VNode => (
  <header class="heading">
    <nav class="crumbs" aria-label="Breadcrumb">
      <Link to="/">Services</Link>
      {service.stack !== '' && (
        <Link to={stackAddress(service.stack)}>{visible(service.stack)}</Link>
      )}
    </nav>
    <h1>{visible(service.name)}</h1>
    <ServiceHealth service={service} />
    <div class="actions">
      <Link class="button" to={logsAddress({ service: service.name })} label="Logs of the service">
        <Icon name="logs" />
        Logs
      </Link>
      <ServiceActions service={service} />
    </div>
  </header>
);

type ScreenProps = { readonly name: string; readonly parameters: URLSearchParams };

export function ServiceScreen({ name, parameters }: ScreenProps): VNode {
  useTitle(name);
  const range = parameters.get('range') === 'day' ? 'day' : 'hour';
  const live = useView({ view: 'service', name, range, offset: offsetOf(parameters) });
  return (
    <Loaded live={live} what="the service">
      {(view) =>
        view.service === null ? (
          <Empty icon="unknown" title={`Service ${visible(name)} not found`}>
            <p>
              It was removed, or never created.{' '}
              {limitText() || 'The logs of a removed service are kept.'}
            </p>
            <div class="line">
              <Link class="button" to="/">
                Show the services
              </Link>
              <Link class="button" to={logsAddress({ service: name })}>
                Search its logs
              </Link>
            </div>
          </Empty>
        ) : (
          <>
            <Heading service={view.service} />
            <Problems problems={view.problems} />
            <Facts service={view.service} />
            <Endpoints rows={view.service.endpoints} />
            <Addresses services={[view.service]} />
            {view.traffic && <Traffic traffic={view.traffic} range={range} />}
            <Usage
              service={view.service}
              usage={view.usage}
              range={range}
              hasPeriod={view.traffic === null}
            />
            <Tabs view={view} service={view.service} tab={parameters.get('tab') ?? ''} />
            <Notes notes={view.notes} />
          </>
        )
      }
    </Loaded>
  );
}
