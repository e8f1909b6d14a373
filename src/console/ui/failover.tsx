/** The button and the dialog that replace a lost volume with its standby copy. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { FailoverPlan } from '../../shared/console/protocol.ts';
import { call } from '../api/client.ts';
import { may } from '../api/session.ts';
import { failoverCommand } from '../lib/commands.ts';
import { capitalize, messageOf } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { ActionButton, announce, change } from './action.tsx';
import { Confirm } from './dialog.tsx';
import { Notice } from './states.tsx';

type Props = {
  /** An ID or a name. */
  readonly volume: string;
  readonly title: string;
};

function Dialog({ volume, title, onClose }: Props & { readonly onClose: () => void }): VNode {
  const [plan, setPlan] = useState<FailoverPlan>();
  const [refusal, setRefusal] = useState<string>();
  useEffect(() => {
    call('failover-plan', { volume }).then(setPlan, (error: unknown) =>
      setRefusal(capitalize(visible(messageOf(error)))),
    );
  }, [volume]);
  const run = async (): Promise<void> => {
    if (plan === undefined) throw new Error('Nothing was changed. Read what will be lost first.');
    await change(call('failover', plan.request));
    announce(`Fail over ${title}: the change is stored. The Volumes page shows its progress.`);
  };
  return (
    <Confirm
      title={`Fail over ${title}`}
      verb="Fail over"
      command={failoverCommand(plan?.reference ?? title)}
      destructive
      refusal={refusal}
      run={run}
      onClose={onClose}
    >
      {refusal === undefined && (
        <Notice tone="warn">
          <p class="reason">{visible(plan?.question ?? 'Checking what would be lost…')}</p>
        </Notice>
      )}
    </Confirm>
  );
}

export function Failover({
  children,
  ...props
}: Props & { readonly children: string }): VNode | null {
  const [isOpen, setOpen] = useState(false);
  if (!may('failover')) return null;
  return (
    <>
      <ActionButton label={`Fail over ${visible(props.title)}`} onClick={() => setOpen(true)}>
        {children}
      </ActionButton>
      {isOpen && <Dialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}
