/** A service's tasks, and the links to their logs and terminals. */
import type { VNode } from 'preact';
import { TERMINAL_PAGE } from '../../shared/console/protocol.ts';
import type { TaskRow } from '../../shared/console/views.ts';
import { may } from '../api/session.ts';
import { addressOf, logsAddress, nodeAddress } from '../lib/address.ts';
import { bytes, capitalize, cpus, shortId } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { Icon } from '../ui/icon.tsx';
import { Clipped, Table } from '../ui/parts.tsx';
import { Link } from '../ui/router.tsx';
import { Status, type Tone } from '../ui/states.tsx';
import { Ago, Lasting } from '../ui/time.tsx';

const TONES: Readonly<Record<string, Tone>> = {
  running: 'ok',
  complete: 'idle',
  shutdown: 'idle',
  remove: 'idle',
  failed: 'bad',
  rejected: 'bad',
  orphaned: 'unknown',
};

function TaskState({ task }: { readonly task: TaskRow }): VNode {
  const { state, desiredState, doubt, reason } = task;
  if (doubt !== null) return <Status tone="unknown">Unknown</Status>;
  if (state === 'running' && (desiredState === 'shutdown' || desiredState === 'remove')) {
    return <Status tone="busy">Stopping</Status>;
  }
  const tone = TONES[state] ?? 'busy';
  const isTroubled = reason !== '' && (tone === 'busy' || tone === 'ok');
  return <Status tone={isTroubled ? 'warn' : tone}>{capitalize(state)}</Status>;
}

function reasonOf({ doubt, state, reason, exitCode }: TaskRow): string {
  if (doubt !== null) return `${doubt}; last reported as ${state}`;
  return reason === '' && exitCode !== null ? `exit code ${exitCode}` : reason;
}

/** With an opener, the new tab gets a copy of this tab's session. */
const TerminalLink = ({ task }: { readonly task: TaskRow }): VNode => (
  <a
    class="button"
    href={addressOf(TERMINAL_PAGE, { task: task.id })}
    target="_blank"
    rel="opener"
    aria-label={`Terminal in ${task.name}`}
  >
    <Icon name="terminal" />
    Terminal
  </a>
);

type Props = { readonly service: string; readonly isHistory: boolean };

function Task({ task, service, isHistory }: Props & { readonly task: TaskRow }): VNode {
  const reason = reasonOf(task);
  const hasEnded = task.state !== 'running' && task.state in TONES;
  const hasTerminal = task.state === 'running' && task.doubt === null && !task.isProcess;
  return (
    <tr>
      <th scope="row" class="c-name">
        <span class="name clipped" title={task.name}>
          {visible(task.name)}
        </span>
        <span class="mono muted">{shortId(task.id)}</span>
      </th>
      <td class="c-state">
        <TaskState task={task} />{' '}
        <span class="muted">
          {task.doubt === null &&
            (hasEnded ? <Ago ms={task.since} /> : <Lasting ms={task.since} />)}
        </span>
        {reason !== '' && <p class="reason">{capitalize(visible(reason))}</p>}
      </td>
      <td class="c-node">
        {task.node === '' && <span class="muted">Not placed</span>}
        {task.node !== '' && (
          <Link class="clipped" to={nodeAddress(task.node)} isName>
            {visible(task.node)}
          </Link>
        )}
      </td>
      <td class="c-image mono">
        <Clipped text={task.image} />
      </td>
      {!isHistory && <td class="c-cpu number">{cpus(task.used.cpu)}</td>}
      {!isHistory && <td class="c-memory number">{bytes(task.used.memory)}</td>}
      <td class="c-actions">
        {task.node !== '' && (
          <Link
            class="button"
            label={`Logs of ${task.name}`}
            to={logsAddress({ service, task: task.id })}
          >
            <Icon name="logs" />
            Logs
          </Link>
        )}
        {hasTerminal && !isHistory && may('exec') && <TerminalLink task={task} />}
      </td>
    </tr>
  );
}

export const Tasks = ({ tasks, ...props }: Props & { tasks: readonly TaskRow[] }): VNode => (
  <Table
    label={props.isHistory ? 'Previous tasks' : 'Tasks'}
    class="tasks"
    columns={[
      ['Task', 'c-name'],
      ['State', 'c-state'],
      ['Node', 'c-node'],
      ['Image', 'c-image'],
      ...(props.isHistory
        ? []
        : ([
            ['CPU', 'c-cpu number'],
            ['Memory', 'c-memory number'],
          ] as const)),
      ['', 'c-actions'],
    ]}
  >
    <tbody>
      {tasks.map((task) => (
        <Task key={task.id} task={task} {...props} />
      ))}
    </tbody>
  </Table>
);
