/** For how long the new tasks of an update are watched, where the spec does not say. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';
import { hasHealthCheck } from '../readiness.ts';
import { declaresPort } from './declared-ports.ts';

export const MONITOR_MS = 5000;
/** Long enough for a worker to load its code. */
const UNCHECKED_MONITOR_MS = 15_000;

/** A check of a route can miss a task on another node, so one good result does not end a run of errors. */
export const GOOD_CHECKS = 2;

/** Whether nothing but its survival shows that a new task works (SVC96). */
export const isUnchecked = (spec: ServiceSpec): boolean =>
  hasComposeDefaults(spec.annotations) && !hasHealthCheck(spec) && !declaresPort(spec);

export const defaultMonitorMsOf = (spec: ServiceSpec): number =>
  isUnchecked(spec) ? UNCHECKED_MONITOR_MS : MONITOR_MS;

/** Whether a new task is also monitored after that period, until its update or deploy ends (SVC96, RLS34). */
export const isMonitoredToEnd = (spec: ServiceSpec): boolean =>
  hasComposeDefaults(spec.annotations) && spec.update?.monitor === undefined;
