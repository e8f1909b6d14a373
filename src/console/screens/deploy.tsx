/** Deploys a stack: files, then the plan, then the progress and the result. */
import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { deploy, edit, findOwnDeploy, isRunning, makePlan, type Step } from '../api/deploy.ts';
import { useClusterStatus } from '../api/live.ts';
import { useStore } from '../api/store.ts';
import { capitalize } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { setParameters, useTitle } from '../ui/router.tsx';
import { Empty, Loading, Notice } from '../ui/states.tsx';
import { Files } from './deploy-files.tsx';
import { Plan } from './deploy-plan.tsx';
import { Progress } from './deploy-progress.tsx';

function Outcome({ step }: { readonly step: Step }): VNode {
  if (step.name === 'run') return <Progress run={step.run} />;
  if (step.name === 'plan') return <Plan {...step} />;
  if (step.name === 'planning') return <Loading what="the plan" />;
  if (step.error !== undefined)
    return <Notice tone="bad">{capitalize(visible(step.error))}</Notice>;
  return (
    <div class="placeholder">
      <Empty icon="stack" title="The plan appears here">
        <p>
          It lists what would be created, updated and removed. Nothing changes until you deploy.
        </p>
      </Empty>
    </div>
  );
}

const onSubmit = (event: Event): void => {
  event.preventDefault();
  void makePlan();
};

function Form(): VNode {
  const { draft, step } = useStore(deploy);
  return (
    <form onSubmit={onSubmit}>
      <fieldset disabled={isRunning(step)}>
        <label class="field">
          <span class="label">Stack name</span>
          <input
            required
            autocapitalize="off"
            spellcheck={false}
            value={draft.stack}
            onInput={(event) => edit({ stack: event.currentTarget.value })}
            onChange={(event) => setParameters({ stack: event.currentTarget.value })}
          />
        </label>
        <Files files={draft.files} />
        <label class="field">
          <span class="label">Variables</span>
          <textarea
            class="mono"
            rows={2}
            placeholder="NAME=value, one on each line"
            autocapitalize="off"
            spellcheck={false}
            value={draft.variables}
            onInput={(event) => edit({ variables: event.currentTarget.value })}
          />
        </label>
        <div class="line">
          <label class="check">
            <input
              type="checkbox"
              checked={draft.prune}
              onChange={() => edit({ prune: !draft.prune })}
            />
            <span>
              Remove what is no longer in the files (<code>--prune</code>)
            </span>
          </label>
          <div class="actions">
            <button class={step.name === 'plan' && step.plan.id !== null ? '' : 'primary'}>
              Show plan
            </button>
          </div>
        </div>
      </fieldset>
    </form>
  );
}

export function DeployScreen({ parameters }: { readonly parameters: URLSearchParams }): VNode {
  useTitle('Deploy');
  useClusterStatus();
  const { step } = useStore(deploy);
  const outcome = useRef<HTMLElement>(null);
  const stack = parameters.get('stack');
  useEffect(findOwnDeploy, []);
  useEffect(() => {
    const { state } = deploy;
    if (stack !== null && stack !== state.draft.stack && !isRunning(state.step)) edit({ stack });
  }, [stack]);
  useEffect(() => {
    if (step.name === 'plan' || step.name === 'run') outcome.current?.focus();
  }, [step.name]);
  return (
    <>
      <header class="heading">
        <h1>Deploy</h1>
        <span class="muted">Create or update a stack from Compose files</span>
      </header>
      <div class="deploy">
        <Form />
        <section ref={outcome} tabIndex={-1} aria-label="Plan and result">
          <Outcome step={step} />
        </section>
      </div>
    </>
  );
}
