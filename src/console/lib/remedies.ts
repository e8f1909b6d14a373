/** The screens and dialogs that explain or fix a problem. */
import type { Session } from '../../shared/console/protocol.ts';
import type { ProblemEntryRow, ProblemRow } from '../../shared/console/views.ts';
import { logsAddress, requestsAddress, serviceAddress, stackAddress } from './address.ts';

/** The problems that the output of an ended task usually explains. */
const HAS_LOGS = new Set(['crashing', 'out-of-memory', 'unhealthy', 'job-failed']);

type Can = (permission: keyof Session['can']) => boolean;
type Remedy = [label: string, address: string];

function remediesOf(
  { code, kind, name, stack, command, isOfFailedRelease }: ProblemRow,
  can: Can,
): Remedy[] {
  const found: Remedy[] = [];
  if (kind !== 'service') return found;
  // A service's previous version may be broken too, so a successful release is the better target.
  const needsRelease = isOfFailedRelease || command.startsWith('skein stack rollback');
  if (code === 'update-paused' && needsRelease && can('restore')) {
    found.push(['Roll back the stack', stackAddress(stack, { rollback: 'previous' })]);
  } else if (command.startsWith('skein service rollback') && can('operate')) {
    found.push(['Roll back', serviceAddress(name, { ask: 'Roll back' })]);
  }
  if (/^skein service (?:restart|update --force)/.test(command) && can('operate')) {
    found.push(['Restart', serviceAddress(name, { ask: 'Restart' })]);
  }
  if (!can('logs')) return found;
  if (HAS_LOGS.has(code))
    found.push(['Logs of the previous task', logsAddress({ service: name, previous: 'yes' })]);
  else if (/^skein (?:service )?logs/.test(command))
    found.push(['Logs', logsAddress({ service: name })]);
  if (code === 'route-unreachable' || code === 'route-errors')
    found.push(['Failed requests', requestsAddress({ service: name, status: '5xx' })]);
  return found;
}

/** Those of the entry's own object, so a crash keeps the rollback of its paused update. */
export function entryRemedies(entry: ProblemEntryRow, can: Can): Remedy[] {
  const own = entry.under.filter(({ kind, name }) => kind === entry.kind && name === entry.name);
  return [...new Map([entry, ...own].flatMap((problem) => remediesOf(problem, can)))];
}
