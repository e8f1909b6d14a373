/** A service's health in words. */
import type { VNode } from 'preact';
import type { Health, JobRow, ServiceRow } from '../../shared/console/views.ts';
import { Status, type Tone } from '../ui/states.tsx';
import { Ago, Coming, Lasting } from '../ui/time.tsx';

const HEALTH: Readonly<Record<Health, readonly [Tone, string]>> = {
  healthy: ['ok', 'Healthy'],
  changing: ['busy', 'Changing'],
  degraded: ['warn', 'Degraded'],
  down: ['bad', 'Down'],
  idle: ['idle', 'Idle'],
  completed: ['idle', 'Completed'],
  unknown: ['unknown', 'Unknown'],
};

const CHANGES: Readonly<Record<string, string>> = {
  updating: 'Updating',
  'rollback-started': 'Rolling back',
};

export function ServiceHealth({ service }: { readonly service: ServiceRow }): VNode {
  if (service.health === 'healthy' && !service.hasHealthCheck)
    return <Status tone="ok">Running</Status>;
  if (service.health === 'unknown' && service.endpoints[0]?.state === 'unchecked')
    return <Status tone="unknown">Unchecked</Status>;
  const [tone, text] = HEALTH[service.health];
  const change = service.health === 'changing' ? CHANGES[service.update?.state ?? ''] : undefined;
  return <Status tone={tone}>{change ?? text}</Status>;
}

const RESULTS: Readonly<Record<JobRow['result'], string>> = {
  'never-run': 'Never run',
  waiting: 'Waiting',
  running: 'Running',
  succeeded: 'Succeeded',
  retrying: 'Retrying; failed',
  failed: 'Failed',
  stopped: 'Stopped',
};

export function LastRun({ job: { result, at } }: { readonly job: JobRow }): VNode {
  const Time = result === 'running' || result === 'waiting' ? Lasting : Ago;
  return (
    <>
      {RESULTS[result]} {at !== null && <Time ms={at} />}
    </>
  );
}

/** For a row of a list, in place of the counts. */
export const JobRuns = ({ job }: { readonly job: JobRow }): VNode => (
  <>
    <LastRun job={job} />
    {job.nextAt !== null && (
      <p class="muted">
        Next run <Coming ms={job.nextAt} />
      </p>
    )}
  </>
);
