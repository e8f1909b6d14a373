/** The plan of a deploy, its progress and its result. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { DeployedService, DeployPlan, PlannedChange } from '../../shared/console/protocol.ts';
import { applyPlan, type Run } from '../api/deploy.ts';
import { serviceAddress } from '../lib/address.ts';
import { capitalize, count, plural } from '../lib/format.ts';
import { plainText, visible } from '../lib/text.ts';
import { Command } from '../ui/command.tsx';
import { Confirm } from '../ui/dialog.tsx';
import { Differences } from '../ui/parts.tsx';
import { Link } from '../ui/router.tsx';
import { Notice, Status } from '../ui/states.tsx';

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

const OUTCOMES = {
  deployed: ['ok', 'Deployed'],
  'rolled-back': ['bad', 'Rolled back'],
  paused: ['bad', 'Update paused'],
  timeout: ['warn', 'Timed out'],
  failed: ['bad', 'Failed'],
  unknown: ['unknown', 'Result unknown'],
} as const;

function Service({ service, result }: { service: DeployedService; result: Run['result'] }): VNode {
  const { name, outcome, ready, wanted, reason, command, output } = service;
  const isBusy = outcome === null && result === undefined;
  // A release may be rolled back before each of its services has an outcome.
  const ending = result?.outcome === 'rolled-back' ? 'rolled-back' : 'unknown';
  const [tone, text] = isBusy ? (['busy', 'In progress'] as const) : OUTCOMES[outcome ?? ending];
  return (
    <li>
      <div class="line">
        <Link class="name" to={serviceAddress(name)}>
          {visible(name)}
        </Link>
        {(isBusy || outcome === 'deployed') && (
          <span class="muted">
            {count(ready)} of {count(wanted)} ready
          </span>
        )}
        <Status tone={tone}>{text}</Status>
      </div>
      {isBusy && <progress aria-label={`Ready tasks of ${name}`} max={wanted || 1} value={ready} />}
      {reason !== '' && <p class="reason">{capitalize(visible(reason))}</p>}
      {output !== null && (
        <div class="field">
          <span class="label">Last lines of {visible(output.task)}</span>
          {output.lines.length > 0 && (
            <pre class="output">{output.lines.map(plainText).join('\n')}</pre>
          )}
          {output.error !== null && <p class="muted">Cannot read them: {visible(output.error)}</p>}
          {output.error === null && output.lines.length === 0 && (
            <p class="muted">It wrote none.</p>
          )}
        </div>
      )}
      {command !== '' && <Command text={command} />}
    </li>
  );
}

export function Progress({ run, command }: { run: Run; command: string }): VNode {
  const { result, services, isStored, warnings } = run;
  return (
    <>
      {result === undefined ? (
        <Notice tone="busy">
          <strong>
            {isStored || services.length > 0 ? 'Waiting for the services…' : 'Storing the changes…'}
          </strong>
          <p>The deploy continues if you leave this page.</p>
        </Notice>
      ) : (
        <Notice key="result" tone={OUTCOMES[result.outcome][0]}>
          <strong class="outcome">{OUTCOMES[result.outcome][1]}</strong>
          <p class="reason">{capitalize(visible(result.message))}</p>
          {result.outcome === 'unknown' && (
            <p>
              The deploy may still be running. <Link to="/">Check the services</Link>.
            </p>
          )}
        </Notice>
      )}
      <Messages tone="warn" title={plural(warnings.length, 'warning')} lines={warnings} />
      <div class="card">
        <ul class="rows progress">
          {services.map((service) => (
            <Service key={service.name} service={service} result={result} />
          ))}
        </ul>
        <footer>
          <span class="label">This deploy</span>
          <Command text={command} />
        </footer>
      </div>
    </>
  );
}
