/** Scale, restart and roll back, and stop or start a job. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ServiceDetail } from '../../shared/console/views.ts';
import { may } from '../api/session.ts';
import { stackAddress } from '../lib/address.ts';
import { plural } from '../lib/format.ts';
import { ActionButton, ActionDialog } from '../ui/action.tsx';
import { Differences } from '../ui/parts.tsx';
import { Link, setParameters, useAddress } from '../ui/router.tsx';
import { Notice } from '../ui/states.tsx';

type Props = {
  readonly service: ServiceDetail;
  readonly refusal: string | undefined;
  readonly onClose: () => void;
};

function Scale({ service, ...props }: Props): VNode {
  const current = service.scale ?? 0;
  const [text, setText] = useState(String(current));
  const replicas = /^\d+$/.test(text) ? Number(text) : current;
  return (
    <ActionDialog
      {...props}
      action={{ verb: 'scale', service: service.name, replicas }}
      id={service.id}
      verb="Scale"
      destructive={replicas < current}
    >
      <label class="field">
        <span class="label">Replicas</span>
        <input
          inputMode="numeric"
          pattern="\d{1,9}"
          title="A whole number"
          required
          disabled={props.refusal !== undefined}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </label>
      <p class="muted" role="status">
        The service has {plural(current, 'replica')}.
        {replicas > current && ` This starts ${plural(replicas - current, 'task')}.`}
        {replicas < current && ` This stops ${plural(current - replicas, 'task')}.`}
      </p>
      {replicas === 0 && current > 0 && (
        <Notice tone="warn">With no replicas, the service is unavailable.</Notice>
      )}
    </ActionDialog>
  );
}

const isJob = ({ mode }: ServiceDetail): boolean => mode.endsWith('job');

const Restart = ({ service, ...props }: Props): VNode => (
  <ActionDialog
    {...props}
    action={{ verb: 'restart', service: service.name }}
    id={service.id}
    verb="Restart"
    destructive
  >
    <p>
      {isJob(service)
        ? 'This runs the job again.'
        : "This replaces every task, at the pace of the service's update settings."}
    </p>
  </ActionDialog>
);

const Stop = ({ service, ...props }: Props): VNode => (
  <ActionDialog
    {...props}
    action={{ verb: 'stop', service: service.name }}
    id={service.id}
    verb="Stop"
    destructive
  >
    <p>
      This ends the job's running tasks. It is not retried, and skips its scheduled runs until you
      start it or deploy.
    </p>
  </ActionDialog>
);

const Start = ({ service, ...props }: Props): VNode => (
  <ActionDialog
    {...props}
    action={{ verb: 'start', service: service.name }}
    id={service.id}
    verb="Start"
    destructive={false}
  >
    <p>A scheduled job runs again at its next time. Any other job runs now.</p>
  </ActionDialog>
);

const wasRestarted = ({ differences }: ServiceDetail): boolean =>
  differences?.length === 1 && differences.every((line) => line.startsWith('forceUpdate: '));

const RollBack = ({ service, ...props }: Props): VNode => (
  <ActionDialog
    {...props}
    action={{ verb: 'rollback', service: service.name }}
    id={service.id}
    verb="Roll back"
    destructive
  >
    {service.canRollBack && (
      <p>
        {wasRestarted(service)
          ? 'The last change was a restart. This undoes only that, so the same version runs again.'
          : "This undoes only the service's last change."}
      </p>
    )}
    {service.stack !== '' && may('restore') && (
      <Link to={stackAddress(service.stack, { rollback: 'previous' })}>
        Roll back the stack to its previous successful release
      </Link>
    )}
    {!wasRestarted(service) && service.differences !== null && service.differences.length > 0 && (
      <div class="field">
        <span class="label">It undoes these changes</span>
        <Differences lines={service.differences} />
      </div>
    )}
  </ActionDialog>
);

const ACTIONS = [
  {
    label: 'Scale',
    icon: 'scale',
    Dialog: Scale,
    obstacle: ({ scale, mode }: ServiceDetail) =>
      scale === null ? `A service with the mode ${mode} has no replica count.` : undefined,
  },
  { label: 'Restart', icon: 'busy', Dialog: Restart, obstacle: () => undefined },
  {
    label: 'Roll back',
    icon: 'undo',
    Dialog: RollBack,
    obstacle: ({ canRollBack }: ServiceDetail) =>
      canRollBack ? undefined : 'The service has no previous version to return to.',
  },
] as const;

const JOB_ACTIONS = [
  { label: 'Stop', icon: 'idle', Dialog: Stop, obstacle: () => undefined },
  { label: 'Start', icon: 'check', Dialog: Start, obstacle: () => undefined },
] as const;

/** The open dialog is in the address, so that a problem can link to it. */
const setOpen = (ask: string): void => setParameters({ ask });

export function ServiceActions({ service }: { readonly service: ServiceDetail }): VNode | null {
  const open = useAddress().searchParams.get('ask');
  if (!may('operate')) return null;
  // An open dialog stays while its action takes effect.
  const ofJob = JOB_ACTIONS.filter(
    ({ label }) => isJob(service) && [open, service.isStopped ? 'Start' : 'Stop'].includes(label),
  );
  return (
    <>
      {[...ACTIONS, ...ofJob].map(({ label, icon, Dialog, obstacle }) => {
        const refusal = obstacle(service);
        return (
          <div key={label} class="contents">
            <ActionButton icon={icon} refusal={refusal} onClick={() => setOpen(label)}>
              {label}
            </ActionButton>
            {open === label && (
              <Dialog service={service} refusal={refusal} onClose={() => setOpen('')} />
            )}
          </div>
        );
      })}
    </>
  );
}
