/** The progress and the result of a deploy or a rollback. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { DeployedService } from '../../shared/console/protocol.ts';
import { call } from '../api/client.ts';
import type { Run } from '../api/deploy.ts';
import { serviceAddress, stackAddress } from '../lib/address.ts';
import { capitalize, count, plural } from '../lib/format.ts';
import { plainText, visible } from '../lib/text.ts';
import { change } from '../ui/action.tsx';
import { Command } from '../ui/command.tsx';
import { Confirm } from '../ui/dialog.tsx';
import { Link } from '../ui/router.tsx';
import { Notice, Status, type Tone } from '../ui/states.tsx';
import { Messages } from './deploy-plan.tsx';

type Outcome = NonNullable<DeployedService['outcome']> | 'unknown';
type Words = readonly [tone: Tone, text: string];

const OUTCOMES: Readonly<Record<Outcome, Words>> = {
  deployed: ['ok', 'Deployed'],
  'rolled-back': ['bad', 'Rolled back'],
  paused: ['bad', 'Update paused'],
  timeout: ['warn', 'Timed out'],
  failed: ['bad', 'Failed'],
  cancelled: ['warn', 'Cancelled'],
  unchanged: ['idle', 'Unchanged'],
  'not-applied': ['idle', 'Not applied'],
  unverified: ['warn', 'Stored, not verified'],
  removed: ['idle', 'Removed'],
  superseded: ['warn', 'Changed by another command'],
  unknown: ['unknown', 'Result unknown'],
};

const restoresOf = ({ started }: Run): number => started?.restores ?? 0;

function statusOf({ name, outcome, reason }: DeployedService, run: Run): Words {
  const { result, undoing } = run;
  if (result === undefined && undoing?.includes(name) === true) return ['busy', 'Rolling back'];
  if (result === undefined && outcome === null) return ['busy', 'In progress'];
  // The release may still be undone.
  if (outcome === null || (outcome === 'deployed' && result?.outcome === 'unknown'))
    return OUTCOMES.unknown;
  if (restoresOf(run) > 0 && outcome === 'deployed') return ['ok', 'Restored'];
  if (restoresOf(run) > 0 && outcome === 'rolled-back') return ['bad', 'Not restored'];
  // Without a failure of its own, it only went back with the others.
  return outcome === 'rolled-back' && reason === '' ? ['idle', 'Rolled back'] : OUTCOMES[outcome];
}

function Service({ service, run }: { service: DeployedService; run: Run }): VNode {
  const { name, outcome, ready, wanted, reason, command, output } = service;
  const [tone, text] = statusOf(service, run);
  const isStarting = outcome === null && run.result === undefined && run.undoing === undefined;
  return (
    <li aria-label={name}>
      <div class="line">
        <Link class="name" to={serviceAddress(name)}>
          {visible(name)}
        </Link>
        {(isStarting || tone === 'ok') && (
          <span class="muted">
            {count(ready)} of {count(wanted)} ready
          </span>
        )}
        <Status tone={tone}>{text}</Status>
      </div>
      {isStarting && (
        <progress aria-label={`Ready tasks of ${name}`} max={wanted || 1} value={ready} />
      )}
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
      {command !== '' && tone !== 'busy' && <Command text={command} />}
    </li>
  );
}

function Running({ run }: { readonly run: Run }): VNode {
  const [isAsking, setAsking] = useState(false);
  const { started, isStored, services, undoing } = run;
  const noun = restoresOf(run) > 0 ? 'rollback' : 'deploy';
  const doing =
    isStored || services.length > 0 ? 'Waiting for the services…' : 'Storing the changes…';
  return (
    <>
      <Notice tone="busy">
        <strong>
          {undoing === undefined ? doing : 'The release has failed. Rolling it back…'}
        </strong>
        <p>
          The {noun}
          {started && ` of ${visible(started.stack)}`} continues if you leave this page.
        </p>
        {started && (
          <div class="line next">
            <button aria-haspopup="dialog" onClick={() => setAsking(true)}>
              Cancel the {noun}
            </button>
          </div>
        )}
      </Notice>
      {started && isAsking && (
        <Confirm
          title={`Cancel the ${noun} of ${started.stack}`}
          verb={`Cancel the ${noun}`}
          dismissal="Keep waiting"
          destructive
          run={async () => void (await change(call('cancel', { id: started.id })))}
          onClose={() => setAsking(false)}
        >
          <p>This stops the {noun} and unlocks the stack, as Ctrl-C does on the command line.</p>
          <p>
            It undoes nothing. If services are already being replaced, the cluster finishes or
            undoes the release by itself, unless you deploy or roll back first.
          </p>
        </Confirm>
      )}
    </>
  );
}

function headingOf(outcome: Outcome, restores: number): Words {
  if (restores === 0 || outcome === 'cancelled' || outcome === 'unknown') return OUTCOMES[outcome];
  return outcome === 'deployed'
    ? ['ok', `Rolled back to release ${restores}`]
    : ['bad', `The rollback to release ${restores} has failed`];
}

function Result({ run, result }: { run: Run; result: NonNullable<Run['result']> }): VNode {
  const [tone, heading] = headingOf(result.outcome, restoresOf(run));
  const left = 'left' in result ? result.left : undefined;
  const stack = run.started?.stack ?? '';
  return (
    <Notice tone={tone}>
      <strong class="outcome">{heading}</strong>
      {left && (
        <p>
          {left.release === null
            ? `The services of ${visible(stack)} match none of its releases.`
            : `The stack ${visible(stack)} is on release ${left.release}.`}
        </p>
      )}
      <p class="reason">{capitalize(visible(result.message))}</p>
      {result.outcome === 'unknown' && <p>The stack's releases show how it ends.</p>}
      {stack !== '' && (left !== undefined || result.outcome === 'unknown') && (
        <div class="line next">
          {left?.rollback ? (
            <Link class="button" to={stackAddress(stack, { rollback: String(left.rollback) })}>
              Roll back to release {left.rollback}
            </Link>
          ) : (
            <Link to={stackAddress(stack)}>Show the stack</Link>
          )}
        </div>
      )}
    </Notice>
  );
}

export function Progress({ run }: { readonly run: Run }): VNode {
  const { result, services, warnings, command } = run;
  return (
    <>
      {result === undefined ? <Running run={run} /> : <Result run={run} result={result} />}
      <Messages tone="warn" title={plural(warnings.length, 'warning')} lines={warnings} />
      {(services.length > 0 || command !== undefined) && (
        <div class="card">
          <ul class="rows progress">
            {services.map((service) => (
              <Service key={service.name} service={service} run={run} />
            ))}
          </ul>
          {command !== undefined && (
            <footer>
              <span class="label">On the command line</span>
              <Command text={command} />
            </footer>
          )}
        </div>
      )}
    </>
  );
}
