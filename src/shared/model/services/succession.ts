/** What a new task must do to take the place of one that listened. The leader stores this in the task's labels (SVC92). */
import { LABELS } from '../labels/table.ts';

const PORTS_LABEL = LABELS.successionPorts.key;
/** Lists the ports that must reply. Version 0.4 stored `true` for a server. */
const HTTP_LABEL = LABELS.successionHttp.key;
const ANYWHERE_LABEL = LABELS.successionAnywhere.key;
/** Holds `true`, or a move's `workingPorts`. Version 0.8 does not read the value. */
const REQUIRED_LABEL = LABELS.successionRequired.key;

/** Tasks of the previous version serve until this one is healthy. Its value is a `Trial`. */
export const TRIAL_LABEL = LABELS.successionTrial.key;

/** `passed` if another task of the update has already passed its trial. */
export type Trial = 'true' | 'passed';

/** Whether a task with this value of the label gets no early checks (DOC176). */
export const isOnTrial = (value: string | undefined): boolean =>
  value !== undefined && value !== 'passed';

/** A trial lasts one interval of the health check. There is none if that is more than a start may take. */
export const fitsTrial = (intervalMs: number, startTimeoutMs: number): boolean =>
  intervalMs <= startTimeoutMs;

/** A task that listens on more ports is not waited for. */
export const SUCCESSION_PORTS_MAX = 64;

export type Succession = {
  /** The TCP ports on which the task must listen. Never empty. */
  readonly ports: readonly number[];
  /** The ports among them on which it must also reply to an HTTP request. */
  readonly httpPorts: readonly number[];
  /** None of the ports is declared, so any one port can replace them. It must reply unless `httpPorts` is empty. */
  readonly isAnywhere: boolean;
  /** The task fails at its start timeout, as in an update. Otherwise it then counts as running. */
  readonly isRequired: boolean;
  /** In a move, the routed ports that must answer without a 5xx status. `successionOf` omits them, so that no update inherits them. */
  readonly workingPorts?: readonly number[];
};

export const successionLabels = ({
  ports,
  httpPorts,
  isAnywhere,
  isRequired,
  workingPorts = [],
}: Succession): Record<string, string> => ({
  [PORTS_LABEL]: ports.join(','),
  ...(httpPorts.length > 0 && { [HTTP_LABEL]: httpPorts.join(',') }),
  ...(isAnywhere && { [ANYWHERE_LABEL]: 'true' }),
  ...(isRequired && { [REQUIRED_LABEL]: workingPorts.join(',') || 'true' }),
});

/** Ends the error of a moved task that answers with a 5xx status. Waiting commands print such an error. */
export const UNLIKE_OLD_TASK = 'unlike the task that it replaces';

export function workingPortsOf(labels: Readonly<Record<string, string>>): number[] {
  const value = labels[REQUIRED_LABEL] ?? 'true';
  return value === 'true' ? [] : value.split(',').map(Number);
}

export function successionOf(task: {
  label(key: string): string | undefined;
}): Succession | undefined {
  const ports = task.label(PORTS_LABEL)?.split(',').map(Number);
  if (ports === undefined) return undefined;
  const http = task.label(HTTP_LABEL);
  const isRequired = task.label(REQUIRED_LABEL) !== undefined;
  // What version 0.4 stored includes undeclared ports, and servers that reply in HTTP/2 or FastCGI.
  if (http === 'true') return { ports, httpPorts: [], isAnywhere: true, isRequired };
  return {
    ports,
    httpPorts: http?.split(',').map(Number) ?? [],
    isAnywhere: task.label(ANYWHERE_LABEL) !== undefined,
    isRequired,
  };
}
