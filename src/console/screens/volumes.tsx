/** Where the data of each named volume is, and how old its newest copy and backup are. */
import { Fragment, type VNode } from 'preact';
import type { Safeguard, VolumeRow, VolumesView } from '../../shared/console/views.ts';
import { useView } from '../api/live.ts';
import { nodeAddress, serviceAddress } from '../lib/address.ts';
import { bytes, capitalize, count, plural, UNKNOWN } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { Failover } from '../ui/failover.tsx';
import { Filter } from '../ui/filter.tsx';
import { Clipped, Loaded, Notes, offsetOf, Pager, Table } from '../ui/parts.tsx';
import { Problems } from '../ui/problems.tsx';
import { Link, setParameters, useTitle } from '../ui/router.tsx';
import { Empty, Status, type Tone } from '../ui/states.tsx';
import { Ago } from '../ui/time.tsx';

const COLUMNS = [
  ['Volume', 'c-name'],
  ['State', 'c-state'],
  ['Node', 'c-node'],
  ['Size', 'c-memory number'],
  ['Used by', 'c-users'],
  ['Standby copy', 'c-age'],
  ['Backup', 'c-age'],
] as const;

const TONES: Readonly<Record<string, Tone>> = {
  ready: 'ok',
  new: 'idle',
  untracked: 'idle',
  separate: 'warn',
  'node drained': 'warn',
};

function State({ volume: { state, operation } }: { readonly volume: VolumeRow }): VNode {
  if (operation !== '') return <Status tone="busy">{capitalize(visible(operation))}</Status>;
  const words = state.replaceAll('-', ' ');
  return <Status tone={TONES[words] ?? 'bad'}>{capitalize(words)}</Status>;
}

function Age({ of }: { readonly of: Safeguard | null }): VNode {
  if (of === null) return <span class="muted">Not set up</span>;
  const tone = of.at === null ? 'idle' : 'ok';
  return (
    <>
      <Status tone={of.hasProblem ? 'warn' : tone}>
        {of.at === null ? 'None yet' : <Ago ms={of.at} />}
        {of.hasProblem && <span class="sr-only">, has a problem</span>}
      </Status>
      <div class="muted detail">
        <Clipped text={of.place} />
      </div>
    </>
  );
}

const Point = ({ id, release, apartMs, isComplete }: NonNullable<VolumeRow['point']>): VNode => (
  <div class="muted drill">
    Restore point {id}
    {release > 0 && `, release ${release}`}
    {apartMs > 0 && `, parts ${Math.ceil(apartMs / 1000)}s apart`}
    {!isComplete && (
      <div>
        <Status tone="warn">Lacks a volume</Status>
      </div>
    )}
  </div>
);

const Drill = ({ at, took, hasProblem }: NonNullable<VolumeRow['drill']>): VNode => (
  <div class="muted drill">
    {hasProblem && (
      <div>
        <Status tone="warn">Drill has a problem</Status>
      </div>
    )}
    {at === null ? (
      'Restore not proven'
    ) : (
      <>
        Restore proven <Ago ms={at} />, took {took}
      </>
    )}
  </div>
);

const Users = ({ volume: { users, userCount } }: { readonly volume: VolumeRow }): VNode => (
  <>
    {users.map((name, at) => (
      <Fragment key={name}>
        {at > 0 && ', '}
        <Link to={serviceAddress(name)}>{visible(name)}</Link>
      </Fragment>
    ))}
    {userCount > users.length && ` and ${count(userCount - users.length)} more`}
    {userCount === 0 && <span class="muted">No service</span>}
  </>
);

const Row = ({ volume }: { readonly volume: VolumeRow }): VNode => (
  <tr>
    <th scope="row" class="c-name">
      <span class="name clipped" title={visible(volume.name)}>
        {visible(volume.title ?? volume.name)}
      </span>
      <div class="muted detail">{volume.mode}</div>
    </th>
    <td class="c-state">
      <State volume={volume} />
      {volume.canFailOver && (
        <Failover volume={volume.id} title={volume.title ?? volume.name}>
          Fail over
        </Failover>
      )}
    </td>
    <td class="c-node" data-label="Node">
      {volume.node === '' ? (
        UNKNOWN
      ) : (
        <Link to={nodeAddress(volume.node)}>{visible(volume.node)}</Link>
      )}
    </td>
    <td class="c-memory number">{bytes(volume.size)}</td>
    <td class="c-users" data-label="Used by">
      <Users volume={volume} />
    </td>
    <td class="c-age" data-label="Copy">
      <Age of={volume.copy} />
    </td>
    <td class="c-age" data-label="Backup">
      <Age of={volume.backup} />
      {volume.point && <Point {...volume.point} />}
      {volume.drill && <Drill {...volume.drill} />}
    </td>
  </tr>
);

function List({ view }: { readonly view: VolumesView }): VNode {
  if (view.volumeCount === 0) {
    return (
      <Empty icon="stack" title="No volumes yet">
        <p>The named volumes that services mount appear here.</p>
      </Empty>
    );
  }
  if (view.paging.total === 0) {
    return (
      <Empty icon="search" title="No volume matches the filter">
        <p>Each word must occur in a volume's name, node or services.</p>
        <button onClick={() => setParameters({ q: '', page: '' })}>Clear the filter</button>
      </Empty>
    );
  }
  return (
    <Table label="Volumes" class="volumes" columns={COLUMNS}>
      <tbody>
        {view.volumes.map((volume) => (
          <Row key={volume.id} volume={volume} />
        ))}
      </tbody>
    </Table>
  );
}

export function VolumesScreen({ parameters }: { readonly parameters: URLSearchParams }): VNode {
  useTitle('Volumes');
  const filter = parameters.get('q') ?? '';
  const live = useView({ view: 'volumes', filter, offset: offsetOf(parameters) });
  return (
    <>
      <header class="heading">
        <h1>Volumes</h1>
        {live.view && (
          <span class="muted" role="status">
            {live.view.paging.total !== live.view.volumeCount &&
              `${count(live.view.paging.total)} of `}
            {plural(live.view.volumeCount, 'volume')}
          </span>
        )}
        <Filter
          label="Filter volumes"
          value={filter}
          onChange={(q) => setParameters({ q, page: '' })}
        />
      </header>
      <Loaded live={live} what="the volumes">
        {(view) => (
          <>
            <Problems problems={view.problems} />
            <div class="card">
              <List view={view} />
            </div>
            <Pager paging={view.paging} />
            <Notes notes={view.notes} />
          </>
        )}
      </Loaded>
    </>
  );
}
