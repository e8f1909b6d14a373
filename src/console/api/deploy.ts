/** The deploy form and its progress. They survive a visit to another screen, and are never stored. */
import type {
  DeployedService,
  DeployFrame,
  DeployPlan,
  DeployResult,
} from '../../shared/console/protocol.ts';
import { deployCommand } from '../lib/commands.ts';
import { type Draft, inputOf } from '../lib/deploy-input.ts';
import { messageOf } from '../lib/format.ts';
import { ApiError, call, hasCode, login, stream } from './client.ts';
import { Store } from './store.ts';

export type Run = {
  /** Undefined until the manager has started it. */
  readonly started?: Extract<DeployFrame, { type: 'started' }>;
  /** Undefined for one that this page has not started. */
  readonly command?: string;
  readonly isStored: boolean;
  readonly services: readonly DeployedService[];
  readonly warnings: readonly string[];
  /** The objects that are being rolled back, once the release has failed. */
  readonly undoing?: readonly string[];
  readonly result?: DeployResult | { readonly outcome: 'unknown'; readonly message: string };
};

export type Step =
  | { readonly name: 'edit'; readonly error?: string }
  | { readonly name: 'planning' }
  | { readonly name: 'plan'; readonly plan: DeployPlan; readonly command: string }
  | { readonly name: 'run'; readonly run: Run };

const BLANK: { draft: Draft; step: Step } = {
  draft: {
    stack: '',
    files: [{ name: 'compose.yaml', text: '', isCompose: true }],
    variables: '',
    prune: false,
  },
  step: { name: 'edit' },
};

export const deploy = new Store(BLANK);

// The files may hold secrets, which the next user of this tab must not see.
login.subscribe(() => {
  if (login.state.session === undefined) deploy.update(BLANK);
});

export const isRunning = (step: Step): boolean =>
  step.name === 'run' && step.run.result === undefined;

/** A change discards the plan, so that only what was reviewed can be deployed. A result stays with its stack. */
export function edit(changes: Partial<Draft>): void {
  const { draft, step } = deploy.state;
  const isShown = step.name === 'run' || (step.name === 'plan' && step.plan.id === null);
  const keeps = isShown && changes.stack === undefined;
  deploy.update({ draft: { ...draft, ...changes }, step: keeps ? step : { name: 'edit' } });
}

export async function makePlan(): Promise<void> {
  const planning: Step = { name: 'planning' };
  deploy.update({ step: planning });
  let step: Step;
  try {
    const input = inputOf(deploy.state.draft);
    step = { name: 'plan', plan: await call('plan', input), command: deployCommand(input) };
  } catch (error) {
    step = { name: 'edit', error: messageOf(error) };
  }
  if (deploy.state.step === planning) deploy.update({ step });
}

function after(run: Run, frame: DeployFrame): Run {
  if (frame.type === 'started') return { ...run, started: frame };
  if (frame.type === 'undoing') return { ...run, undoing: frame.names };
  if (frame.type === 'applied') return { ...run, isStored: true };
  if (frame.type === 'result') return { ...run, result: frame };
  if (frame.type === 'warnings') return { ...run, warnings: [...run.warnings, ...frame.texts] };
  if (frame.type !== 'service') return run;
  const byName = new Map([...run.services, frame.service].map((each) => [each.name, each]));
  return { ...run, services: [...byName.values()] };
}

const NEW_RUN: Run = { isStored: false, services: [], warnings: [] };

type Show = (run: Run) => void;

const RECONNECT_MS = 1000;

type Watched = { readonly id?: string; readonly signal?: AbortSignal | undefined };

/** Shows a run after each frame, and follows it again if the connection is cut. Any other failure becomes its result. */
async function watch(
  opened: AsyncIterable<DeployFrame>,
  first: Run,
  show: Show,
  { id: planId, signal }: Watched,
): Promise<void> {
  let [frames, run] = [opened, first];
  async function showUntilResult(): Promise<void> {
    for await (const frame of frames) {
      // Each stream repeats the run from its start.
      run = after(frame.type === 'started' ? first : run, frame);
      show(run);
      if (run.result !== undefined) return;
    }
    throw new Error('The manager has no result. It may have been restarted.');
  }
  for (;;) {
    try {
      return await showUntilResult();
    } catch (error) {
      if (signal?.aborted === true) return;
      const id = run.started?.id ?? planId;
      if (id === undefined || !hasCode(error, 'DISCONNECTED')) {
        const isFirstAnswer = frames === opened && run.started === undefined;
        const isRefused =
          isFirstAnswer && error instanceof ApiError && error.code !== 'UNAVAILABLE';
        const outcome = isRefused ? 'failed' : 'unknown';
        return show({ ...run, result: { outcome, message: messageOf(error) } });
      }
      await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
      frames = stream('follow', { id }, signal);
    }
  }
}

/** Applies the plan of a deploy or a rollback. */
export function runPlan(id: string, command: string, show: Show): Promise<void> {
  const run = { ...NEW_RUN, command };
  show(run);
  return watch(stream('apply', { plan: id }), run, show, { id });
}

/** Shows the deploy or rollback that the manager is running for a stack, or else this token's last deploy. */
export const findRun = (
  stack: string | undefined,
  show: Show,
  signal?: AbortSignal,
): Promise<void> =>
  watch(
    stream('follow', stack === undefined ? {} : { stack }, signal),
    NEW_RUN,
    (run) => run.started !== undefined && show(run),
    { signal },
  );

const showOnForm: Show = (run) => {
  if (login.state.session !== undefined) deploy.update({ step: { name: 'run', run } });
};

export const applyPlan = (id: string, command: string): Promise<void> =>
  runPlan(id, command, showOnForm);

/** After a reload. It never replaces a plan that the user has asked for meanwhile. */
export function findOwnDeploy(): void {
  if (deploy.state.step !== BLANK.step) return;
  void findRun(undefined, (run) => {
    const { step } = deploy.state;
    const isSame = step.name === 'run' && step.run.started?.id === run.started?.id;
    if (step.name === 'edit' || isSame) showOnForm(run);
  });
}
