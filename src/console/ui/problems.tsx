/** The list of problems at the top of a screen. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ProblemEntryRow, ProblemRow } from '../../shared/console/views.ts';
import { may } from '../api/session.ts';
import { nodeAddress, serviceAddress, stackAddress, volumeAddress } from '../lib/address.ts';
import { capitalize, count, plural } from '../lib/format.ts';
import { entryRemedies } from '../lib/remedies.ts';
import { visible } from '../lib/text.ts';
import { Command } from './command.tsx';
import { Icon } from './icon.tsx';
import { Link } from './router.tsx';
import { Lasting } from './time.tsx';

const FOLDED_ROWS = 4;
const TONES = { critical: 'bad', warning: 'warn', minor: 'info' } as const;

const addressOf = ({ kind, name }: ProblemRow): string => {
  if (kind === 'service') return serviceAddress(name);
  if (kind === 'stack') return stackAddress(name);
  if (kind === 'certificate') return '/';
  if (kind === 'volume') return volumeAddress(name);
  return kind === 'node' ? nodeAddress(name) : '/nodes';
};

/** The command is shown only if the console has no button for the problem. */
function Remedies({ problem }: { readonly problem: ProblemEntryRow }): VNode | null {
  const remedies = entryRemedies(problem, may);
  if (remedies.length === 0)
    return problem.command === '' ? null : <Command text={problem.command} />;
  return (
    <div class="line remedies">
      {remedies.map(([label, address]) => (
        <Link key={label} class="button" to={address}>
          {label}
        </Link>
      ))}
    </div>
  );
}

const Subject = ({ problem }: { readonly problem: ProblemRow }): VNode => (
  <Link class="name" to={addressOf(problem)} isName>
    {visible(problem.title ?? problem.name) || 'Cluster'}
  </Link>
);

const Under = ({ under, underCount, symptoms }: ProblemEntryRow): VNode => (
  <details class="under">
    <summary class="reason muted">{visible(symptoms)}</summary>
    <ul aria-label="Problems with the same cause">
      {under.map((problem) => (
        <li key={problem.id}>
          <Subject problem={problem} /> <span class="tag">{problem.code}</span>{' '}
          <span class="reason muted">{capitalize(visible(problem.reason))}</span>
        </li>
      ))}
      {underCount > under.length && (
        <li class="muted">
          And {count(underCount - under.length)} more. List all with <code>skein problems</code>.
        </li>
      )}
    </ul>
  </details>
);

const Problem = ({ problem }: { readonly problem: ProblemEntryRow }): VNode => (
  <li class={problem.severity}>
    <Icon name={TONES[problem.severity]} />
    <div class="what">
      <div class="line">
        <Subject problem={problem} />
        <span class="sr-only">{problem.severity}</span>
        <span class="tag">{problem.code}</span>
        <span class="muted">
          {problem.tasks > 0 && plural(problem.tasks, 'task')}
          {problem.tasks > 0 && problem.since !== null && ' · '}
          <Lasting ms={problem.since} />
        </span>
      </div>
      <p class="reason">{capitalize(visible(problem.reason))}</p>
      {problem.underCount > 0 && <Under {...problem} />}
    </div>
    <Remedies problem={problem} />
  </li>
);

type ProblemsProps = {
  readonly problems: readonly ProblemEntryRow[];
  readonly total?: number | null;
};

export function Problems({ problems, total }: ProblemsProps): VNode | null {
  const [isOpen, setOpen] = useState(false);
  if (problems.length === 0) return null;
  const all = total ?? problems.length;
  return (
    <section class={`card problems ${problems[0]?.severity}`} aria-label="Problems">
      <header>
        <h2>{plural(all, 'problem')}</h2>
        {problems.length > FOLDED_ROWS && (
          <button class="quiet" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            {isOpen ? 'Show fewer' : `Show ${count(problems.length - FOLDED_ROWS)} more`}
          </button>
        )}
      </header>
      <ul>
        {(isOpen ? problems : problems.slice(0, FOLDED_ROWS)).map((problem) => (
          <Problem key={problem.id} problem={problem} />
        ))}
      </ul>
      {isOpen && all > problems.length && (
        <footer>
          These are the first {count(problems.length)}. List all with <code>skein problems</code>.
        </footer>
      )}
    </section>
  );
}
