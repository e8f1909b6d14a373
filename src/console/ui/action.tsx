/** Buttons and dialogs for the actions that change the cluster. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import {
  type Action,
  type ActionCheck,
  callPath,
  type Calls,
} from '../../shared/console/protocol.ts';
import { call, hasCode, parse, post } from '../api/client.ts';
import { Store, useStore } from '../api/store.ts';
import { actionCommand } from '../lib/commands.ts';
import { visible } from '../lib/text.ts';
import { Confirm } from './dialog.tsx';
import { Icon, type IconName } from './icon.tsx';
import { capitalize, messageOf } from '../lib/format.ts';
import { Notice } from './states.tsx';

const toast = new Store({ text: '' });
let toastTimer: ReturnType<typeof setTimeout> | undefined;

export function announce(text: string, shownMs = 6000): void {
  toast.update({ text });
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => toast.update({ text: '' }), shownMs);
}

export function Toast(): VNode {
  const { text } = useStore(toast);
  return (
    <div class="toast" role="status">
      {text !== '' && <p>{visible(text)}</p>}
    </div>
  );
}

/** Awaits a call that changes the cluster. */
export async function change<T>(answer: Promise<T>): Promise<T> {
  try {
    return await answer;
  } catch (cause) {
    if (!hasCode(cause, 'DISCONNECTED')) throw cause;
    throw new Error('The manager did not answer. The change may or may not have been stored.', {
      cause,
    });
  }
}

async function announceFailure(title: string, response: Response): Promise<void> {
  const { failure } = await response.text().then(parse<Calls['action']['response']>, () => ({
    failure: 'the result is unknown, because the connection to the manager was lost',
  }));
  if (failure !== '') announce(`${title}: ${failure}`, 60_000);
}

type ButtonProps = {
  readonly icon?: IconName;
  readonly children: string;
  readonly label?: string;
  readonly refusal?: string | undefined;
  readonly onClick: () => void;
};

/** An action that does not apply to this object keeps its button, which opens the dialog with the reason. */
export const ActionButton = ({ icon, children, label, refusal, onClick }: ButtonProps): VNode => (
  <button
    class={refusal === undefined ? undefined : 'refused'}
    title={refusal}
    aria-label={label}
    aria-haspopup="dialog"
    onClick={onClick}
  >
    {refusal === undefined ? icon && <Icon name={icon} /> : <Icon name="lock" />}
    {children}
  </button>
);

type DialogProps = {
  /** Names the object as the user knows it. */
  readonly action: Action;
  /** The request uses the ID, because nodes can share a name and a service can be replaced. */
  readonly id: string;
  readonly verb: string;
  readonly destructive: boolean;
  readonly refusal?: string | undefined;
  readonly children: ComponentChildren;
  readonly onClose: () => void;
};

/** `shown` is undefined until the answer for this very action has arrived. */
function useCheck(
  action: Action,
  isAllowed: boolean,
): { answer: Promise<ActionCheck>; shown: ActionCheck | undefined } {
  const answer = useMemo(async (): Promise<ActionCheck> => {
    if (!isAllowed) return { warnings: [], refusals: [] };
    return await call('check', action).catch((error: unknown) => ({
      warnings: [`cannot check what this does to data: ${messageOf(error)}`],
      refusals: [],
    }));
  }, [JSON.stringify(action), isAllowed]);
  const [last, setLast] = useState<{ answer: typeof answer; check: ActionCheck }>();
  useEffect(() => {
    let isCurrent = true;
    void answer.then((check) => isCurrent && setLast({ answer, check }));
    return () => void (isCurrent = false);
  }, [answer]);
  return { answer, shown: last?.answer === answer ? last.check : undefined };
}

export function ActionDialog({ action, id, children, ...props }: DialogProps): VNode {
  const name = 'node' in action ? action.node : action.service;
  const request = 'node' in action ? { ...action, node: id } : { ...action, service: id };
  const { answer, shown } = useCheck(request, props.refusal === undefined);
  const { warnings = [], refusals = [] } = shown ?? {};
  const refusal = refusals.length > 0 ? capitalize(visible(refusals.join('; '))) : props.refusal;
  const run = async (): Promise<void> => {
    if (shown === undefined && (await answer).warnings.length > 0)
      throw new Error('Nothing was changed. Read the messages above first.');
    const response = await change(post(callPath('action'), request));
    announce(`${props.verb} ${name}: the change is stored. This page shows its progress.`);
    void announceFailure(`${props.verb} ${name}`, response);
  };
  return (
    <Confirm
      {...props}
      title={`${props.verb} ${name}`}
      command={actionCommand(action)}
      refusal={refusal}
      run={run}
    >
      {children}
      {warnings.length > 0 && (
        <Notice tone="warn">
          {warnings.map((text) => (
            <p key={text} class="reason">
              {capitalize(visible(text))}
            </p>
          ))}
        </Notice>
      )}
    </Confirm>
  );
}
