/** The first screen: problems, then every service by stack. */
import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type {
  PreviewRow,
  ReleaseRow,
  ServiceRow,
  ServicesView,
} from '../../shared/console/views.ts';
import { useView } from '../api/live.ts';
import { logsAddress, serviceAddress, stackAddress } from '../lib/address.ts';
import { bytes, count, cpus, plural } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { Command } from '../ui/command.tsx';
import { Filter } from '../ui/filter.tsx';
import { Icon } from '../ui/icon.tsx';
import { Clipped, Loaded, Notes, offsetOf, Pager, Table } from '../ui/parts.tsx';
import { Outages } from '../ui/outages.tsx';
import { Problems } from '../ui/problems.tsx';
import { Link, setParameters, useTitle } from '../ui/router.tsx';
import { Empty, Status } from '../ui/states.tsx';
import { Ago } from '../ui/time.tsx';
import { ShortAddress } from './addresses.tsx';
import { JobRuns, ServiceHealth } from './health.tsx';
import { ReleaseSummary } from './releases.tsx';

const ADDRESSES_SHOWN = 2;

const COLUMNS = [
  ['Service', 'c-name'],
  ['Status', 'c-status'],
  ['Tasks', 'c-tasks'],
  ['Image', 'c-image'],
  ['Addresses and ports', 'c-ports'],
  ['CPU', 'c-cpu number'],
  ['Memory', 'c-memory number'],
  ['Changed', 'c-time number'],
] as const;

function Counts({ service: { replicas, mode } }: { readonly service: ServiceRow }): VNode {
  const space = replicas.includes(' ') ? replicas.indexOf(' ') : replicas.length;
  return (
    <>
      {replicas.slice(0, space)}
      <span class="muted">
        {replicas.slice(space)}
        {mode === 'global' && ' global'}
      </span>
    </>
  );
}

function renderRow(service: ServiceRow): VNode {
  const { name, used, addresses, ports } = service;
  return (
    <tr>
      <th scope="row" class="c-name">
        <Link class="name clipped" title={name} to={serviceAddress(name)}>
          {visible(name)}
        </Link>
      </th>
      <td class="c-status">
        <ServiceHealth service={service} />
      </td>
      <td class="c-tasks">
        {service.job === null ? <Counts service={service} /> : <JobRuns job={service.job} />}
      </td>
      <td class="c-image mono">
        <Clipped text={service.image} />
      </td>
      <td class="c-ports">
        {addresses.slice(0, ADDRESSES_SHOWN).map((each) => (
          <ShortAddress key={each.url} address={each} />
        ))}
        {addresses.length > ADDRESSES_SHOWN && (
          <p class="muted">and {addresses.length - ADDRESSES_SHOWN} more</p>
        )}
        {ports.length > 0 && (
          <div class="mono muted">
            <Clipped text={ports.join(', ')} />
          </div>
        )}
      </td>
      <td class="c-cpu number">{cpus(used.cpu)}</td>
      <td class="c-memory number">{bytes(used.memory)}</td>
      <td class="c-time number muted">
        <Ago ms={service.updatedAt} />
      </td>
    </tr>
  );
}

/** A patch keeps the identity of unchanged rows, so they are not rendered again. */
const Row = ({ service }: { readonly service: ServiceRow }): VNode =>
  useMemo(() => renderRow(service), [service]);

export const ServiceTable = ({ rows }: { readonly rows: readonly ServiceRow[] }): VNode => (
  <Table label="Services" class="services" columns={COLUMNS}>
    <tbody>
      {rows.map((service) => (
        <Row key={service.id} service={service} />
      ))}
    </tbody>
  </Table>
);

export const PreviewAge = ({ preview }: { readonly preview: PreviewRow }): VNode => (
  <span class="tag">
    Preview, created <Ago ms={preview.createdAt} />
  </span>
);

type StackProps = {
  stack: string;
  rows: readonly ServiceRow[];
  release: ReleaseRow | undefined;
  preview: PreviewRow | undefined;
};

const Stack = ({ stack, rows, release, preview }: StackProps): VNode => (
  <tbody>
    <tr class="group">
      <th scope="rowgroup" colSpan={COLUMNS.length}>
        <div class="line">
          <Icon name="stack" />
          {stack === '' ? (
            'Not in a stack'
          ) : (
            <Link class="clipped" to={stackAddress(stack)}>
              {visible(stack)}
            </Link>
          )}
          {preview && <PreviewAge preview={preview} />}
          {release && <ReleaseSummary release={release} />}
          {stack !== '' && (
            <Link class="aside" to={logsAddress({ stack })} label={`Logs of stack ${stack}`}>
              Logs
            </Link>
          )}
        </div>
      </th>
    </tr>
    {rows.map((service) => (
      <Row key={service.id} service={service} />
    ))}
  </tbody>
);

function NoServices({ view }: { readonly view: ServicesView }): VNode {
  if (view.serviceCount === 0) {
    return (
      <Empty icon="stack" title="No services yet">
        <p>Deploy a Compose file, and its services appear here.</p>
        <Link class="button primary" to="/deploy">
          Deploy a stack
        </Link>
        <Command text="skein stack deploy -c compose.yaml NAME" />
      </Empty>
    );
  }
  return (
    <Empty icon="search" title="No service matches the filter">
      <p>Each word must occur in a service's name, stack or image.</p>
      <button onClick={() => setParameters({ q: '', page: '' })}>Clear the filter</button>
    </Empty>
  );
}

function Lists({ view }: { readonly view: ServicesView }): VNode {
  const rows = Map.groupBy(view.services, ({ stack }) => stack);
  const previews = new Map(view.previews.map((each) => [each.stack, each]));
  const table = (label: string, first: string, stacks: readonly string[]) =>
    stacks.length > 0 && (
      <div class="card">
        <Table label={label} class="services" columns={[[first, 'c-name'], ...COLUMNS.slice(1)]}>
          {stacks.map((stack) => (
            <Stack
              key={stack}
              stack={stack}
              rows={rows.get(stack) ?? []}
              release={view.releases?.find((each) => each.stack === stack)}
              preview={previews.get(stack)}
            />
          ))}
        </Table>
      </div>
    );
  return (
    <>
      {view.paging.total === 0 && (
        <div class="card">
          <NoServices view={view} />
        </div>
      )}
      {table(
        'Services',
        'Service',
        [...rows.keys()].filter((stack) => !previews.has(stack)),
      )}
      {table(
        'Previews',
        'Previews',
        [...rows.keys()].filter((stack) => previews.has(stack)),
      )}
    </>
  );
}

const Summary = ({ view }: { readonly view: ServicesView }): VNode => (
  <>
    <span class="muted" role="status">
      {view.paging.total !== view.serviceCount && `${count(view.paging.total)} of `}
      {plural(view.serviceCount, 'service')}
    </span>
    {view.problemCount === 0 && <Status tone="ok">No problems</Status>}
    {view.problemCount === null && <Status tone="unknown">Problems unknown</Status>}
  </>
);

export function ServicesScreen({ parameters }: { readonly parameters: URLSearchParams }): VNode {
  useTitle('Services');
  const filter = parameters.get('q') ?? '';
  const live = useView({ view: 'services', filter, offset: offsetOf(parameters) });
  return (
    <>
      <header class="heading">
        <h1>Services</h1>
        {live.view && <Summary view={live.view} />}
        <Filter
          label="Filter services"
          value={filter}
          onChange={(q) => setParameters({ q, page: '' })}
        />
      </header>
      <Loaded live={live} what="the services">
        {(view) => (
          <>
            <Outages outages={view.outages} />
            <Problems problems={view.problems} total={view.problemCount} />
            <Lists view={view} />
            <Pager paging={view.paging} />
            <Notes notes={view.notes} />
          </>
        )}
      </Loaded>
    </>
  );
}
