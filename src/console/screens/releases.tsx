/** The history of a stack, and the dialog that rolls it back. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Calls } from '../../shared/console/protocol.ts';
import type { ReleaseRow } from '../../shared/console/views.ts';
import { call } from '../api/client.ts';
import { may, refusalOf } from '../api/session.ts';
import { rollbackCommand } from '../lib/commands.ts';
import { capitalize, messageOf, UNKNOWN } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { ActionButton } from '../ui/action.tsx';
import { Confirm } from '../ui/dialog.tsx';
import { Clipped, Table } from '../ui/parts.tsx';
import { setParameters } from '../ui/router.tsx';
import { Status, type Tone } from '../ui/states.tsx';
import { Ago } from '../ui/time.tsx';
import { Changes, PlanWarnings } from './deploy-plan.tsx';

const TONES: Readonly<Record<string, Tone>> = {
  succeeded: 'ok',
  failed: 'bad',
  interrupted: 'warn',
  deploying: 'busy',
};

const COLUMNS = [
  ['Release', 'c-number'],
  ['Outcome', 'c-outcome'],
  ['Change', 'c-change'],
  ['Commit', 'c-commit'],
  ['By', 'c-by'],
  ['When', 'c-time'],
  ['', 'c-actions'],
] as const;

/** The words of `skein stack history`. */
function outcomeText({ outcome, isUndone, upgrades }: ReleaseRow): string {
  const except = upgrades === undefined ? '' : `, except ${upgrades.join(', ')}`;
  return visible(isUndone ? `${outcome} (rolled back${except})` : outcome);
}

export const ReleaseSummary = ({ release }: { readonly release: ReleaseRow }): VNode => (
  <span class="release muted clipped">
    Release {release.number}
    {release.outcome !== 'succeeded' && ` · ${outcomeText(release)}`}
    {release.commit !== '' && ` · ${visible(release.commit)}`} · <Ago ms={release.time} />
  </span>
);

type RollbackButtonProps = { readonly number: number; readonly children: string };

const RollbackButton = ({ number, children }: RollbackButtonProps): VNode => (
  <ActionButton
    icon="undo"
    label={`Roll back to release ${number}`}
    onClick={() => setParameters({ rollback: String(number) })}
  >
    {children}
  </ActionButton>
);

const canRollBackTo = ({ isRestorable, isCurrent }: ReleaseRow): boolean =>
  isRestorable && !isCurrent && may('restore');

const Change = ({ restores, message, changed }: ReleaseRow): VNode => (
  <>
    {restores > 0 && <p>Rollback to release {restores}</p>}
    {message !== '' && <p>{visible(message)}</p>}
    <div class="muted">
      <Clipped text={changed.join(', ')} />
    </div>
  </>
);

/** One line that opens. A rollback to a broken release is offered only inside. */
const Failure = (release: ReleaseRow): VNode => (
  <details>
    <summary class="reason">
      {capitalize(visible(release.error)) || `Release ${release.number} did not finish`}
    </summary>
    <Change {...release} />
    {canRollBackTo(release) && release.isBroken && (
      <RollbackButton number={release.number}>Roll back to it anyway</RollbackButton>
    )}
  </details>
);

function Row({ release, isCurrent }: { release: ReleaseRow; isCurrent: boolean }): VNode {
  const { number, outcome } = release;
  const hasFailed = release.isBroken || release.error !== '';
  return (
    <tr>
      <th scope="row" class="c-number" data-label="Release">
        <span class="name">{number}</span> {isCurrent && <span class="tag">current</span>}
      </th>
      <td class="c-outcome">
        <Status tone={TONES[outcome] ?? 'unknown'}>{capitalize(outcomeText(release))}</Status>
      </td>
      <td class="c-change">{hasFailed ? <Failure {...release} /> : <Change {...release} />}</td>
      <td class="c-commit mono">{visible(release.commit) || UNKNOWN}</td>
      <td class="c-by">
        <Clipped text={release.author} />
      </td>
      <td class="c-time muted">
        <Ago ms={release.time} />
      </td>
      <td class="c-actions">
        {canRollBackTo(release) && !release.isBroken && (
          <RollbackButton number={number}>Roll back</RollbackButton>
        )}
      </td>
    </tr>
  );
}

export function Releases({ releases }: { readonly releases: readonly ReleaseRow[] }): VNode {
  if (releases.length === 0)
    return (
      <p class="card blank">No releases yet. The next deploy that changes the stack stores one.</p>
    );
  const current = releases.find(({ isCurrent }) => isCurrent);
  return (
    <div class="card">
      <Table label="Releases" class="releases" columns={COLUMNS}>
        <tbody>
          {releases.map((each) => (
            <Row key={each.number} release={each} isCurrent={each === current} />
          ))}
        </tbody>
      </Table>
      {current === undefined && <footer>The services match none of these releases.</footer>}
    </div>
  );
}

type RollbackProps = {
  readonly stack: string;
  /** By default the previous successful one. */
  readonly release: number | undefined;
  readonly onConfirm: (plan: string, command: string) => void;
};

export function Rollback({ stack, release, onConfirm }: RollbackProps): VNode {
  const [plan, setPlan] = useState<Calls['rollback']['response']>();
  const denial = refusalOf('restore');
  useEffect(() => {
    if (denial !== undefined) return;
    call('rollback', { stack, ...(release && { release }) }).then(setPlan, (error: unknown) =>
      setPlan({ id: null, errors: [messageOf(error)], warnings: [], changes: [] }),
    );
  }, []);
  const { id = null, errors = ['Making the plan…'], warnings = [], changes = [] } = plan ?? {};
  const number = plan?.release ?? release;
  const command = rollbackCommand(stack, number);
  return (
    <Confirm
      title={`Roll back ${stack}${number === undefined ? '' : ` to release ${number}`}`}
      verb="Roll back"
      destructive
      command={command}
      refusal={denial ?? (id === null ? capitalize(visible(errors.join('; '))) : undefined)}
      run={() => void (id !== null && onConfirm(id, command))}
      onClose={() => setParameters({ rollback: '' })}
    >
      <p>
        This restores the release's images, variables and secrets. Data in volumes stays as it is.
      </p>
      <PlanWarnings warnings={warnings} dangers={plan?.dangers ?? []} />
      {id !== null && (
        <div class="card">
          <Changes changes={changes.filter(({ action }) => action !== 'unchanged')} />
        </div>
      )}
    </Confirm>
  );
}
