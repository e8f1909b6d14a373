/** Modal dialogs. The native element traps the focus, closes on Escape and returns the focus. */
import type { ComponentChildren, VNode } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { messageOf } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { Command } from './command.tsx';
import { Notice } from './states.tsx';

type ConfirmProps = {
  readonly title: string;
  readonly children?: ComponentChildren;
  /** The label of the button that confirms. */
  readonly verb: string;
  /** The label of the other button, where "Cancel" would be ambiguous. */
  readonly dismissal?: string;
  readonly command?: string;
  readonly destructive?: boolean;
  /** Why the user may not do this. The dialog then only explains the action. */
  readonly refusal?: string | undefined;
  /** The dialog closes when this succeeds, and shows the error when it fails. */
  readonly run?: () => Promise<unknown> | void;
  readonly onClose: () => void;
};

export function Confirm(props: ConfirmProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  const [running, setRunning] = useState(false);
  const [error, setError] = useState<string>();
  useLayoutEffect(() => {
    dialog.current?.showModal();
    // Enter must not confirm by accident, so the focus starts on a field or on Cancel.
    const first = dialog.current?.querySelector<HTMLElement>('input:enabled, .cancel');
    first?.focus();
    if (first instanceof HTMLInputElement) first.select();
  }, []);
  const submit = async (): Promise<void> => {
    if (running || props.refusal !== undefined) return;
    setRunning(true);
    setError(undefined);
    try {
      await props.run?.();
      dialog.current?.close();
    } catch (cause) {
      setError(messageOf(cause));
    }
    setRunning(false);
  };
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    void submit();
  };
  return (
    <dialog ref={dialog} aria-labelledby={titleId} onClose={props.onClose}>
      <form onSubmit={onSubmit}>
        <h2 id={titleId}>{visible(props.title)}</h2>
        {props.refusal !== undefined && <Notice tone="info">{props.refusal}</Notice>}
        {props.children}
        {props.command !== undefined && (
          <div class="field">
            <span class="label">On the command line</span>
            <Command text={props.command} />
          </div>
        )}
        {error !== undefined && <Notice tone="bad">{visible(error)}</Notice>}
        <footer>
          <button type="button" class="cancel" onClick={() => dialog.current?.close()}>
            {running || props.refusal !== undefined ? 'Close' : (props.dismissal ?? 'Cancel')}
          </button>
          {props.refusal === undefined && (
            <button class={props.destructive === true ? 'danger' : 'primary'} aria-busy={running}>
              {running ? 'Working…' : props.verb}
            </button>
          )}
        </footer>
      </form>
    </dialog>
  );
}
