/** How a service counts its tasks, which is the first thing to be known of it. */
import { ServiceSpec } from '../wire/gen/specs.ts';
import { RestartPolicyRestartCondition } from '../wire/gen/types.ts';
import { withRestart } from './edit.ts';
import { wordOf } from './syntax/problem.ts';

const MODES = {
  replicated: (): ServiceSpec['mode'] => ({ case: 'replicated', value: { replicas: 1n } }),
  global: (): ServiceSpec['mode'] => ({ case: 'global', value: {} }),
  'replicated-job': (): ServiceSpec['mode'] => ({
    case: 'replicatedJob',
    value: { maxConcurrent: 1n, totalCompletions: 1n },
  }),
  'global-job': (): ServiceSpec['mode'] => ({ case: 'globalJob', value: {} }),
} as const;

export const SERVICE_MODES = Object.keys(MODES);

/** What has a schedule is a job. */
export const modeFor = (schedule: unknown): string =>
  schedule === undefined ? 'replicated' : 'replicated-job';

/** A service of that mode with nothing in it; its restart condition is explicit. */
export function emptySpec(name: string, mode: string): ServiceSpec {
  const spec = ServiceSpec.create({
    annotations: { name },
    mode: wordOf(MODES, mode, 'a service mode')(),
    task: { runtime: { case: 'container', value: {} } },
  });
  const { ANY, ON_FAILURE } = RestartPolicyRestartCondition;
  return withRestart(spec, { condition: mode.endsWith('-job') ? ON_FAILURE : ANY });
}
