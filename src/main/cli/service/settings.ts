/** Flags of a service that hold one value: which one, and what the help says of it. */
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { HOST_VALUES } from '../../../shared/spec/host-access.ts';
import { type Value, VALUES } from '../../../shared/spec/values.ts';

export type Setting = {
  readonly about: string;
  /** Takes no value. */
  readonly isSwitch?: true;
  /** Works, and is not in the help. */
  readonly isHidden?: true;
  readonly char?: 'l' | 'w' | 'u' | 't';
  readonly edit: (spec: ServiceSpec, value: string) => ServiceSpec;
};

const setting = <T>(
  { read, set }: Value<T>,
  about: string,
  manner: Pick<Setting, 'isSwitch' | 'char'> = {},
): Setting => ({ about, ...manner, edit: (spec, text) => set(spec, read(text)) });

function rolloutSettings(part: 'update' | 'rollback'): Readonly<Record<string, Setting>> {
  const { parallelism, delay, monitor, failureAction, maxFailureRatio, order } = VALUES[part];
  const [one, actions] =
    part === 'update'
      ? ['an update', 'pause, continue, rollback']
      : ['a rollback', 'pause, continue'];
  return {
    [`${part}-parallelism`]: setting(parallelism, `tasks that ${one} replaces at once; 0 for all`),
    [`${part}-delay`]: setting(delay, 'pause between two of them, e.g. 10s'),
    [`${part}-monitor`]: setting(monitor, 'how long a new task is watched for failure'),
    [`${part}-failure-action`]: setting(failureAction, `what happens then: ${actions}`),
    [`${part}-max-failure-ratio`]: setting(maxFailureRatio, 'share of tasks that may fail'),
    [`${part}-order`]: setting(order, 'stop-first or start-first'),
  };
}

/** Every such flag that both create and update have. */
export const SETTINGS: Readonly<Record<string, Setting>> = {
  replicas: setting(VALUES.replicas, 'number of tasks'),
  'max-concurrent': setting(VALUES.maxConcurrent, 'most tasks of a job at once'),
  schedule: setting(
    VALUES.schedule,
    'when a job runs, as "0 3 * * *" or "CRON_TZ=Europe/Berlin 0 3 * * *"',
  ),
  'endpoint-mode': setting(VALUES.endpointMode, 'vip or dnsrr'),
  entrypoint: setting(VALUES.entrypoint, "command instead of the image's own"),
  hostname: setting(VALUES.hostname, 'host name inside'),
  workdir: setting(VALUES.workdir, 'working directory inside', { char: 'w' }),
  user: setting(VALUES.user, 'user or uid, with :group or :gid', { char: 'u' }),
  'stop-signal': setting(VALUES.stopSignal, 'signal that asks a task to end'),
  'stop-grace-period': setting(VALUES.stopGracePeriod, 'time to end before it is killed'),
  tty: setting(VALUES.tty, 'give it a terminal', { char: 't', isSwitch: true }),
  'read-only': setting(VALUES.readOnly, 'a root file system that cannot be written', {
    isSwitch: true,
  }),
  init: setting(VALUES.init, 'run an init that reaps and forwards signals', { isSwitch: true }),
  privileged: setting(
    HOST_VALUES.privileged,
    'Give tasks all capabilities and all devices of the host',
    { isSwitch: true },
  ),
  gpus: setting(HOST_VALUES.gpus, 'GPUs for each task: all, a count, or device=0; "" for none'),
  pid: setting(HOST_VALUES.pid, 'PID namespace: host, or "" for a private one'),
  ipc: setting(
    HOST_VALUES.ipc,
    'IPC namespace: host, private, shareable or none; "" for the default',
  ),
  userns: setting(HOST_VALUES.userns, 'User namespace: host, or "" for the default'),
  'cpuset-cpus': setting(HOST_VALUES.cpuset, 'CPUs that tasks may run on, e.g. 0-3,8; "" for all'),
  isolation: setting(VALUES.isolation, 'default, process or hyperv (Windows)'),
  'oom-score-adj': setting(VALUES.oomScoreAdj, 'from -1000 to 1000'),
  'limit-pids': setting(VALUES.limits.pids, 'most processes; 0 for no limit'),
  'health-cmd': setting(VALUES.health.test, 'command that tells whether a task is healthy'),
  'no-healthcheck': setting(VALUES.health.isOff, "leave out the image's own health check", {
    isSwitch: true,
  }),
  'no-no-healthcheck': {
    about: "the image's own health check again",
    isSwitch: true,
    isHidden: true,
    edit: (spec) => VALUES.health.isOff.set(spec, false),
  },
  'health-interval': setting(VALUES.health.interval, 'time between two checks'),
  'health-timeout': setting(VALUES.health.timeout, 'longest a check may take'),
  'health-retries': setting(VALUES.health.retries, 'failures in a row that make it unhealthy'),
  'health-start-period': setting(VALUES.health.startPeriod, 'time to start before failures count'),
  'health-start-interval': setting(
    VALUES.health.startInterval,
    'time between two checks while it starts',
  ),
  'limit-cpu': setting(VALUES.limits.cpus, 'most processors, e.g. 0.5'),
  'limit-memory': setting(VALUES.limits.memory, 'most memory, e.g. 256m'),
  'reserve-cpu': setting(VALUES.reservations.cpus, 'processors kept for each task'),
  'reserve-memory': setting(VALUES.reservations.memory, 'memory kept for each task'),
  'restart-condition': setting(VALUES.restart.condition, 'none, on-failure or any'),
  'restart-delay': setting(VALUES.restart.delay, 'pause before a restart'),
  'restart-max-attempts': setting(VALUES.restart.maxAttempts, 'most restarts; 0 for no limit'),
  'restart-window': setting(VALUES.restart.window, 'time in which those are counted'),
  'replicas-max-per-node': setting(
    VALUES.maxReplicasPerNode,
    'most tasks on one node; 0 for no limit',
  ),
  'log-driver': setting(VALUES.logDriver, 'where output goes'),
  ...rolloutSettings('update'),
  ...rolloutSettings('rollback'),
};
