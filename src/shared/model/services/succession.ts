/** What a new task must do to take the place of one that listened. The leader stores this in the task's labels (SVC91). */

const PORTS_LABEL = 'com.skein.succession.ports';
const HTTP_LABEL = 'com.skein.succession.http';
const REQUIRED_LABEL = 'com.skein.succession.required';

/** Tasks of the previous version serve until this one is healthy, so it gets no early checks (DOC121). */
export const TRIAL_LABEL = 'com.skein.succession.trial';

/** A task that listens on more ports is not waited for. */
export const SUCCESSION_PORTS_MAX = 64;

export type Succession = {
  readonly ports: readonly number[];
  /** The old task is an HTTP, gRPC or FastCGI server, and keeps serving while the new one starts. */
  readonly isHttp: boolean;
  /** The old task has clients and keeps serving, so a new one that listens on nothing fails. */
  readonly isRequired: boolean;
};

export const successionLabels = ({
  ports,
  isHttp,
  isRequired,
}: Succession): Record<string, string> => ({
  [PORTS_LABEL]: ports.join(','),
  ...(isHttp && { [HTTP_LABEL]: 'true' }),
  ...(isRequired && { [REQUIRED_LABEL]: 'true' }),
});

export function successionOf(task: {
  label(key: string): string | undefined;
}): Succession | undefined {
  const ports = task.label(PORTS_LABEL)?.split(',').map(Number);
  if (ports === undefined) return undefined;
  return {
    ports,
    isHttp: task.label(HTTP_LABEL) !== undefined,
    isRequired: task.label(REQUIRED_LABEL) !== undefined,
  };
}
