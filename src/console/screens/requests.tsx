/** The newest HTTP requests that match a search. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { RequestsQuery } from '../../shared/console/protocol.ts';
import { PAGE_ROWS, type RequestRow } from '../../shared/console/views.ts';
import { serverNow } from '../api/client.ts';
import { useView } from '../api/live.ts';
import { may } from '../api/session.ts';
import { serviceAddress } from '../lib/address.ts';
import { requestsCommand } from '../lib/commands.ts';
import { bytes, dateTime, duration, UNKNOWN } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { Command } from '../ui/command.tsx';
import { Filter } from '../ui/filter.tsx';
import { Icon } from '../ui/icon.tsx';
import { Clipped, Notes, Pending, Table } from '../ui/parts.tsx';
import { Link, setParameters, useTitle } from '../ui/router.tsx';
import { Empty, Status } from '../ui/states.tsx';
import { Chip, go, Jump, NodeChoice, ServiceChoice } from './log-sources.tsx';

const COLUMNS = [
  ['Time', 'c-time'],
  ['Status', 'c-status'],
  ['Request', 'c-request'],
  ['Duration', 'c-duration number'],
  ['Size', 'c-size number'],
  ['Client', 'c-client'],
  ['Service', 'c-service'],
  ['Entry node', 'c-node'],
] as const;

const FILTERS = [
  ['host', 'Host'],
  ['path', 'Start of the path'],
  ['status', 'Status, e.g. 5xx'],
] as const;

const showUntil = (ms: number): void => go({ at: new Date(ms).toISOString() });

function Row({ request }: { readonly request: RequestRow }): VNode {
  const { status, method, host, path, durationMs, service, error } = request;
  const mildTone = status >= 400 || error !== '' ? 'warn' : 'ok';
  return (
    <tr>
      <td class="c-time muted">{dateTime(request.time)}</td>
      <td class="c-status">
        <Status tone={status >= 500 ? 'bad' : mildTone}>{status}</Status>
      </td>
      <td class="c-request">
        <span class="mono clipped" title={visible(host + path)}>
          {visible(method)} <span class="muted">{visible(host)}</span>
          {visible(path)}
        </span>
        {error !== '' && (
          <p class="reason">
            {request.byProxy ? 'Proxy' : 'Incomplete'}: {visible(error)}
          </p>
        )}
      </td>
      <td class="c-duration number">
        {durationMs < 10_000 ? `${Math.round(durationMs) || '<1'} ms` : duration(durationMs)}
      </td>
      <td class="c-size number">{bytes(request.bytes)}</td>
      <td class="c-client mono">
        <span class="clipped" title={visible(`${request.client} ${request.userAgent}`)}>
          {visible(request.client)}
        </span>
      </td>
      <td class="c-service">
        {service === '' ? (
          UNKNOWN
        ) : (
          <Link class="clipped" to={serviceAddress(service)}>
            {visible(service)}
          </Link>
        )}
      </td>
      <td class="c-node">
        <Clipped text={request.node} />
      </td>
    </tr>
  );
}

const List = ({ requests }: { readonly requests: readonly RequestRow[] }): VNode =>
  requests.length === 0 ? (
    <Empty icon="search" title="No request matches">
      <p>Requests to a route appear here when their response has ended.</p>
    </Empty>
  ) : (
    <Table label="Requests" class="requests" columns={COLUMNS}>
      <tbody>
        {requests.map((request) => (
          <Row key={request.id} request={request} />
        ))}
      </tbody>
    </Table>
  );

function Results({ query }: { readonly query: RequestsQuery }): VNode {
  const { view, error } = useView({ view: 'requests', ...query });
  const requests = error === undefined ? view?.requests : undefined;
  const oldest = requests?.[PAGE_ROWS - 1];
  return (
    <>
      <Notes notes={view?.notes ?? []} />
      <section class="card">
        {requests ? (
          <List requests={requests} />
        ) : (
          <Pending what="the requests" error={error ?? view?.error ?? undefined} />
        )}
        <footer>
          {oldest && <button onClick={() => showUntil(oldest.time)}>Older requests</button>}
          <Command text={requestsCommand(query, PAGE_ROWS)} />
        </footer>
      </section>
    </>
  );
}

export function RequestsScreen({ parameters }: { readonly parameters: URLSearchParams }): VNode {
  useTitle('Requests');
  const [isJumping, setJumping] = useState(false);
  const get = (name: string): string => parameters.get(name) ?? '';
  const [service, stack, node] = [get('service'), get('stack'), get('node')];
  const at = Date.parse(get('at')) || undefined;
  const filters = { stack, node, host: get('host'), path: get('path'), status: get('status') };
  const query = { ...filters, references: service ? [service] : [], ...(at && { until: at }) };
  return (
    <>
      <header class="heading toolbar">
        <h1>Requests</h1>
        <ServiceChoice service={service} stack={stack} />
        {may('nodes') && <NodeChoice node={node} />}
        {at && <Chip text={`Until ${dateTime(at)}`} onRemove={() => go({ at: '' })} />}
        <div class="actions">
          <button onClick={() => (at ? go({ at: '' }) : showUntil(serverNow()))}>
            {at ? 'Follow' : 'Pause'}
          </button>
          <button aria-haspopup="dialog" onClick={() => setJumping(true)}>
            <Icon name="clock" />
            Jump to time
          </button>
        </div>
        {isJumping && <Jump at={at} onClose={() => setJumping(false)} />}
      </header>
      <div class="request-filters">
        {FILTERS.map(([name, label]) => (
          <Filter
            key={name}
            label={label}
            value={query[name]}
            delayMs={600}
            hasShortcut={name === 'path'}
            onChange={(value) => setParameters({ [name]: value })}
          />
        ))}
      </div>
      <Results key={JSON.stringify(query)} query={query} />
    </>
  );
}
