/** Without `restart`, exit code 0 is final (MNG10), and what still differs from Compose (MNG16). */
import { isJob } from '../../../model/checks/service-checks.ts';
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import {
  hasDefaultRestart,
  isTriedOnce,
  mayRunOnce,
  RESTART_DEFAULT_LABEL,
  TRIED_ONCE,
} from '../../../model/services/default-restart.ts';
import { supervisesPartly } from '../../../model/services/container-supervision.ts';
import { hasMountAbility } from '../../../model/data/mount-labels.ts';
import { type Need, needsOf } from '../../../model/depends-on.ts';
import { withServiceLabel } from '../../../model/services/job-runs.ts';
import { scheduleOf } from '../../../model/services/schedule.ts';
import { isServer } from '../../../model/services/servers.ts';
import { containerOf, withRestart } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { RestartPolicyRestartCondition } from '../../../wire/gen/types.ts';
import type { Draft } from '../draft.ts';

const { ANY, NONE, ON_FAILURE } = RestartPolicyRestartCondition;

/** Not `none`, as in Compose: a server must also come back when its host fails. A job already ends with code 0. */
export function withDefaultRestart(spec: ServiceSpec): ServiceSpec {
  if (spec.task.restart !== undefined || isJob(spec)) return spec;
  const restarting = withRestart(spec, { condition: ON_FAILURE });
  return withServiceLabel(restarting, RESTART_DEFAULT_LABEL, 'true');
}

/** The last of the defaults, because others declare ports. */
export const withOneAttempt = (spec: ServiceSpec): ServiceSpec =>
  mayRunOnce(spec) ? withServiceLabel(spec, RESTART_DEFAULT_LABEL, TRIED_ONCE) : spec;

/** For the change that ends the restarts which version 0.8 gave the service (MNG201). */
export const restartWarnings = (spec: ServiceSpec, stored: ServiceSpec): readonly string[] =>
  isTriedOnce(spec.annotations) && hasDefaultRestart(stored) && !isTriedOnce(stored.annotations)
    ? [
        `from now on, service ${spec.annotations.name} is not restarted after a failure unless it listens on a port; set "restart: always" if it is a worker`,
      ]
    : [];

/** Undefined for a service with Swarm's defaults, and for a scheduled job. */
const conditionOf = (spec: ServiceSpec): RestartPolicyRestartCondition | undefined =>
  hasComposeDefaults(spec.annotations) && scheduleOf(spec) === undefined
    ? (spec.task.restart?.condition ?? ANY)
    : undefined;

/** By its policy, or by a deploy (MNG9) if it looks like a server. */
function mayRestart(spec: ServiceSpec, { desired }: Draft): boolean {
  const policy = conditionOf(spec);
  if (policy !== NONE) return policy !== undefined;
  const isNeed = ({ name, condition }: Need): boolean =>
    name === spec.annotations.name && condition !== 'completed';
  return (
    isServer(spec) ||
    desired.services.some(({ annotations }) => needsOf(annotations.labels).some(isNeed))
  );
}

/** Whether each node is known to give a restarted task the files of its last container (DOC210). */
const keepsFiles = ({ current: { nodes } }: Draft): boolean =>
  nodes.length > 0 && nodes.every((node) => hasMountAbility(node, 'layers'));

export const RESTART_DIFFERENCES = {
  'restarts-on-failure': {
    text: 'a service without "restart" returns after a reboot, and a server also after a failure',
    applies: hasDefaultRestart,
    isGeneral: true,
  },
  'new-container': {
    text: 'a restarted container keeps only its volumes',
    applies: (spec: ServiceSpec, draft: Draft) =>
      mayRestart(spec, draft) && !containerOf(spec).readOnly && !keepsFiles(draft),
    isGeneral: true,
  },
  'moved-container': {
    text: 'a task that moves to another server, as when its own reboots, keeps only its volumes',
    applies: (spec: ServiceSpec, draft: Draft) =>
      mayRestart(spec, draft) &&
      !containerOf(spec).readOnly &&
      keepsFiles(draft) &&
      draft.current.nodes.length > 1,
    isGeneral: true,
  },
  'ended-container': {
    text: 'a service that has exited and is started by a deploy keeps only its volumes',
    applies: (spec: ServiceSpec, draft: Draft) =>
      mayRestart(spec, draft) &&
      conditionOf(spec) !== ANY &&
      !containerOf(spec).readOnly &&
      keepsFiles(draft),
    isGeneral: true,
  },
  'not-run-again': {
    text: 'a deploy does not rerun an unchanged service that has finished',
    applies: (spec: ServiceSpec) => (conditionOf(spec) ?? ANY) !== ANY,
    isGeneral: true,
  },
  'engine-reruns': {
    text: 'on a Docker Engine node, exit code 0 is final only in the first minute; set restart: "no" if the service runs once',
    applies: (spec: ServiceSpec, { current }: Draft) =>
      hasDefaultRestart(spec) && !isServer(spec) && current.nodes.some(supervisesPartly),
  },
} as const;
