/** The plan of a deploy or a rollback. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { DeployPlan, PlannedChange } from '../../shared/console/protocol.ts';
import { applyPlan } from '../api/deploy.ts';
import { count, plural } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { Command } from '../ui/command.tsx';
import { Confirm } from '../ui/dialog.tsx';
import { Differences } from '../ui/parts.tsx';
import { Notice } from '../ui/states.tsx';

const ACTIONS = {
  created: '+ Create',
  updated: '~ Update',
  removed: '− Remove',
  kept: 'Keep',
  unchanged: 'Unchanged',
};

export const Changes = ({ changes }: { readonly changes: readonly PlannedChange[] }): VNode => (
  <ul class="rows">
    {changes.map(({ action, kind, name, details }) => (
      <li key={`${action} ${kind} ${name}`}>
        <div class="line">
          <span class={`tag action ${action}`}>{ACTIONS[action]}</span>
          <span class="muted">{kind}</span> <span class="name">{visible(name)}</span>
        </div>
        {details.length > 0 && <Differences lines={details} />}
      </li>
    ))}
  </ul>
);

export const Messages = (props: {
  tone: 'bad' | 'warn';
  title: string;
  lines: readonly string[];
}) =>
  props.lines.length > 0 && (
    <Notice tone={props.tone}>
      <strong>{props.title}</strong>
      {props.lines.map((line, at) => (
        <p key={at} class="reason mono">
          {visible(line)}
        </p>
      ))}
    </Notice>
  );

/** A plan's dangers, and then its other warnings. */
export function PlanWarnings({
  warnings,
  dangers = [],
}: Pick<DeployPlan, 'warnings' | 'dangers'>): VNode {
  const others = warnings.filter((text) => !dangers.includes(text));
  return (
    <>
      <Messages tone="bad" title={plural(dangers.length, 'dangerous change')} lines={dangers} />
      <Messages tone="warn" title={plural(others.length, 'warning')} lines={others} />
    </>
  );
}

export function Plan({ plan, command }: { plan: DeployPlan; command: string }): VNode {
  const [isAsking, setAsking] = useState(false);
  const { id, errors, warnings, dangers = [], changes } = plan;
  const having = (action: string): PlannedChange[] => changes.filter((c) => c.action === action);
  const [removed, unchanged] = [having('removed'), having('unchanged')];
  const listed = changes.filter(({ action }) => action !== 'unchanged');
  const start = (): void => void (id !== null && applyPlan(id, command));
  return (
    <>
      <Messages tone="bad" title="Cannot deploy these files" lines={errors} />
      <PlanWarnings warnings={warnings} dangers={dangers} />
      {id !== null && (
        <div class="card">
          <header>
            <h2>Plan</h2>
            <span class="muted">
              {having('created').length} to create, {having('updated').length} to update,{' '}
              {removed.length} to remove
            </span>
          </header>
          {listed.length === 0 && <p class="blank">The stack already matches these files.</p>}
          <Changes changes={listed} />
          {unchanged.length > 0 && (
            <details>
              <summary>{count(unchanged.length)} unchanged</summary>
              <Changes changes={unchanged} />
            </details>
          )}
          <footer>
            <Command text={command} />
            <button
              class="primary"
              onClick={removed.length + dangers.length > 0 ? () => setAsking(true) : start}
            >
              Deploy
            </button>
          </footer>
        </div>
      )}
      {isAsking && (
        <Confirm
          title={
            removed.length > 0
              ? `Deploy and remove ${plural(removed.length, 'object')}`
              : `Deploy ${plural(dangers.length, 'dangerous change')}`
          }
          verb={removed.length > 0 ? 'Deploy and remove' : 'Deploy anyway'}
          destructive
          command={command}
          run={start}
          onClose={() => setAsking(false)}
        >
          <PlanWarnings warnings={[]} dangers={dangers} />
          {removed.length > 0 && (
            <div class="card">
              <Changes changes={removed} />
            </div>
          )}
        </Confirm>
      )}
    </>
  );
}
