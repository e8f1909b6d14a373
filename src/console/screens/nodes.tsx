/** The managers' quorum, and each node's state and resources. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { NodeRow } from '../../shared/console/views.ts';
import { connection, useView } from '../api/live.ts';
import { may } from '../api/session.ts';
import { useStore } from '../api/store.ts';
import { bytes, capitalize, count, cpus, plural, UNKNOWN } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { ActionButton, ActionDialog } from '../ui/action.tsx';
import { Filter } from '../ui/filter.tsx';
import { Loaded, Notes, offsetOf, Pager, Table } from '../ui/parts.tsx';
import { Problems } from '../ui/problems.tsx';
import { setParameters, useTitle } from '../ui/router.tsx';
import { Empty, Status } from '../ui/states.tsx';

function Quorum(): VNode | null {
  const quorum = useStore(connection).cluster?.quorum;
  if (quorum === undefined || quorum === null) return null;
  const { works, answering, needed, managers, problem } = quorum;
  const tone = problem === null ? 'ok' : 'warn';
  return (
    <section class="card quorum" aria-label="Quorum">
      <header>
        <h2>
          <Status tone={works ? tone : 'bad'}>{works ? 'Quorum' : 'No quorum'}</Status>
        </h2>
        <span class="muted">
          {answering} of {plural(managers.length, 'manager')} reachable, {needed} needed
        </span>
      </header>
      <ul>
        {managers.map(({ id, name, address, state, isLeader, isReachable, lag, error }) => (
          <li key={id}>
            <div class="line">
              <span class="name">{visible(name)}</span>
              {isLeader && <span class="tag accent">Leader</span>}
              {!isReachable && <Status tone="bad">{capitalize(state)}</Status>}
              {isReachable && !isLeader && <span class="tag">{capitalize(state)}</span>}
            </div>
            <span class="muted" title={visible(error)}>
              <span class="mono">{visible(address)}</span>
              {lag !== null && lag > 0 && ` · ${count(lag)} behind`}
            </span>
          </li>
        ))}
      </ul>
      {problem !== null && <footer class="reason">{capitalize(visible(problem))}</footer>}
    </section>
  );
}

function Meter({ node, figure }: { node: NodeRow; figure: 'cpu' | 'memory' }): VNode {
  const format = figure === 'cpu' ? cpus : bytes;
  const [used, reserved, total] = [node.used[figure], node.reserved[figure], node.total[figure]];
  const part = (name: string, value: number | null): VNode | false =>
    value !== null &&
    total !== null &&
    total > 0 && (
      <span class={name} style={{ width: `${Math.min(100, (100 * value) / total)}%` }} />
    );
  return (
    <td class={`c-meter c-${figure}`} data-label={figure === 'cpu' ? 'CPU' : 'Memory'}>
      <div class="figures">
        <span>
          {used === null ? <span class="muted">Usage unknown</span> : `${format(used)} used`}
        </span>
        <span class="muted">
          {format(reserved)} reserved · {format(total)} total
        </span>
      </div>
      <div class="meter" aria-hidden="true">
        {part('reserved', reserved)}
        {part('used', used)}
      </div>
    </td>
  );
}

function Availability({ node }: { readonly node: NodeRow }): VNode {
  const { tasks } = node;
  const availability = node.availability.toLowerCase();
  // Progress is measured from the most tasks that this page has seen since the drain began.
  const most = useRef(0);
  most.current = Math.max(availability === 'drain' ? most.current : 0, tasks ?? 0);
  if (availability === 'active') return <>Active</>;
  if (availability !== 'drain') return <Status tone="idle">Paused</Status>;
  if (tasks === null) return <Status tone="unknown">Drain requested</Status>;
  if (tasks === 0) return <Status tone="idle">Drained</Status>;
  return (
    <>
      <Status tone="busy">Draining, {count(tasks)} left</Status>
      <progress aria-label="Tasks stopped" max={most.current} value={most.current - tasks} />
    </>
  );
}

function NodeAction({ node }: { readonly node: NodeRow }): VNode {
  const [open, setOpen] = useState<'drain' | 'activate'>();
  const availability = node.availability.toLowerCase();
  const button = (verb: 'drain' | 'activate'): VNode => (
    <ActionButton label={`${capitalize(verb)} ${node.name}`} onClick={() => setOpen(verb)}>
      {capitalize(verb)}
    </ActionButton>
  );
  return (
    <>
      {availability !== 'active' && button('activate')}
      {availability !== 'drain' && button('drain')}
      {open !== undefined && (
        <ActionDialog
          action={{ verb: open, node: node.name }}
          id={node.id}
          verb={capitalize(open)}
          destructive={open === 'drain'}
          onClose={() => setOpen(undefined)}
        >
          {open === 'drain' ? (
            <p>
              This moves the node's tasks to other nodes, and stops those of global services. A task
              that no other node can run may stay down until you activate the node again.
            </p>
          ) : (
            <p>The node accepts new tasks again. Tasks that run elsewhere do not move back.</p>
          )}
        </ActionDialog>
      )}
    </>
  );
}

function Node({ node }: { readonly node: NodeRow }): VNode {
  const status = node.status.toLowerCase();
  const otherwise = status.startsWith('down') ? 'bad' : 'unknown';
  const isReady = status === 'ready';
  return (
    <tr>
      <th scope="row" class="c-name">
        <span class="name clipped" title={visible(node.engine)}>
          {visible(node.name)}
        </span>
        <span class="muted clipped">
          {[capitalize(node.role), node.manager.toLowerCase(), visible(node.address)]
            .filter((part) => part !== '')
            .join(' · ')}
        </span>
        {node.version !== '' && <span class="muted clipped">Version: {visible(node.version)}</span>}
      </th>
      <td class="c-status">
        <Status tone={isReady ? 'ok' : otherwise}>{capitalize(status)}</Status>
        {!isReady && node.message !== '' && <p class="reason">{visible(node.message)}</p>}
      </td>
      <td class="c-availability">
        <Availability node={node} />
      </td>
      <td class="c-count number" data-label="Tasks">
        {node.tasks === null ? UNKNOWN : count(node.tasks)}
      </td>
      <Meter node={node} figure="cpu" />
      <Meter node={node} figure="memory" />
      <td class="c-actions">{may('drain') && <NodeAction node={node} />}</td>
    </tr>
  );
}

const COLUMNS = [
  ['Node', 'c-name'],
  ['Status', 'c-status'],
  ['Availability', 'c-availability'],
  ['Tasks', 'c-count number'],
  ['CPU (cores)', 'c-meter'],
  ['Memory', 'c-meter'],
  ['', 'c-actions'],
] as const;

const setFilter = (q: string): void => setParameters({ q, page: '' });

export function NodesScreen({ parameters }: { readonly parameters: URLSearchParams }): VNode {
  useTitle('Nodes');
  const filter = parameters.get('q') ?? '';
  const live = useView({ view: 'nodes', filter, offset: offsetOf(parameters) });
  return (
    <>
      <header class="heading">
        <h1>Nodes</h1>
        <span class="muted" role="status">
          {live.view && plural(live.view.paging.total, filter === '' ? 'node' : 'matching node')}
        </span>
        <Filter label="Filter nodes" value={filter} onChange={setFilter} />
      </header>
      <Problems problems={live.view?.problems ?? []} />
      <Quorum />
      <Loaded live={live} what="the nodes">
        {({ nodes, paging, notes }) => (
          <>
            <div class="card">
              {paging.total === 0 ? (
                <Empty icon="search" title="No node matches the filter">
                  <button onClick={() => setFilter('')}>Clear the filter</button>
                </Empty>
              ) : (
                <Table label="Nodes" class="nodes" columns={COLUMNS}>
                  <tbody>
                    {nodes.map((node) => (
                      <Node key={node.id} node={node} />
                    ))}
                  </tbody>
                </Table>
              )}
            </div>
            <p class="legend muted" aria-hidden="true">
              <span class="swatch used" /> Used <span class="swatch reserved" /> Reserved
            </p>
            <Pager paging={paging} />
            <Notes notes={notes} />
          </>
        )}
      </Loaded>
    </>
  );
}
