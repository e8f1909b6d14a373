/** Starts the first manager of a new or a restored cluster (CFL4, CFL10). */
import assert from 'node:assert/strict';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { PROGRESS } from '../../cluster/ssh/script.ts';
import { CommandError } from '../command-error.ts';
import { withRemote } from '../connection.ts';
import { readContexts } from '../remote/contexts.ts';
import { firstAddress } from '../setup/address-choice.ts';
import { STATE_DIR } from '../setup/facts.ts';
import { nodeById, type Prelude, readyAt } from '../setup/host-setup.ts';
import { listed } from '../setup/node-addresses.ts';
import { targetAccess } from './backup-targets.ts';
import { reachedBy } from './context.ts';
import type { ClusterFile } from './file.ts';
import { type Installer, markUnfinished } from './installer.ts';
import { type Survey, surveyServers, unreachableLines } from './survey.ts';

export type FoundingFlags = { readonly create: boolean; readonly restore: string | undefined };

/** Starts the line of the script's output that has the JSON of `cluster restore`. */
const RESTORED = 'restored=';

function requireBlank(survey: Survey): void {
  if (survey.members.length > 0) {
    throw listed(
      'cannot start a cluster: these servers already belong to one:',
      survey.members.map(({ address }) => address.text),
      'To continue an earlier run, apply without --create and --restore. Otherwise list only empty servers',
    );
  }
  if (survey.unreachable.length > 0)
    throw listed(
      'no reachable server belongs to a cluster, and these could not be checked:',
      unreachableLines(survey),
    );
}

async function refuseRunningOriginal(name: string): Promise<void> {
  const old = (await reachedBy(name))?.address;
  if (old === undefined) return;
  throw new CommandError(
    `cannot restore: ${old.text} of context "${name}" still answers, and its state is newer than any backup. ` +
      'Recover from it (docs/data/cluster-backup.md), or shut it down. For a test, change "name" in the file',
  );
}

/** @throws CommandError unless the flags ask for a cluster, and no other one is in the way */
export async function checkFounding(
  { name }: ClusterFile,
  survey: Survey,
  { create, restore }: FoundingFlags,
): Promise<void> {
  requireBlank(survey);
  if (!create && restore === undefined) {
    throw new CommandError(
      'none of the servers belongs to a cluster. To start an empty one, add --create; to rebuild a lost one, add --restore TARGET',
    );
  }
  if (!(await readContexts()).all.has(name)) return;
  if (restore !== undefined) return refuseRunningOriginal(name);
  throw new CommandError(
    `context "${name}" belongs to another cluster. To rebuild that, use --restore TARGET; for an empty cluster, change "name" in the file, or run "skein context rm ${name}"`,
  );
}

function restoreSummary(output: string): string {
  const line = output.split('\n').find((each) => each.startsWith(RESTORED));
  assert(line !== undefined);
  const result: unknown = JSON.parse(line.slice(RESTORED.length));
  assert(result instanceof Object && 'clusterId' in result && 'time' in result);
  return `restored cluster ${String(result.clusterId)} as of ${String(result.time)}`;
}

/** The secrets arrive on standard input, and are kept in memory under /run. */
export async function restorePrelude(file: ClusterFile, name: string): Promise<Prelude> {
  const target = file.backup_targets?.get(name);
  if (target === undefined)
    throw new CommandError(`--restore ${name}: the file has no such entry under "backup_targets"`);
  const { location, passphrase, credentialsText } = await targetAccess(target);
  const script = `secrets=$(mktemp -d /run/skein-restore.XXXXXX)
trap 'rm -rf "$secrets"' EXIT
trap '' HUP PIPE
for name in passphrase credentials; do read -r line; printf %s "$line" | base64 -d >"$secrets/$name"; done
echo '${PROGRESS}downloading the backup of the cluster state'
restored=$(skein cluster restore --context default --format json --from ${shellQuote(location)} --state-dir ${STATE_DIR} \\
  --passphrase-file "$secrets/passphrase" ${credentialsText && '--credentials-file "$secrets/credentials"'} </dev/null 2>"$secrets/errors") ||
  { cat "$secrets/errors" >&2; exit 1; }
# The client may be gone by now.
printf '${RESTORED}%s\\n' "$restored" || true`;
  const input = [passphrase, credentialsText]
    .map((text) => `${Buffer.from(text).toString('base64')}\n`)
    .join('');
  return { action: 'start the first manager', script, input, summary: restoreSummary };
}

/** The plan that follows finishes the manager's set-up, and adds the other servers. */
export async function startFirstManager(
  file: ClusterFile,
  installer: Installer,
  prelude: Prelude | undefined,
): Promise<void> {
  // Another apply may have started a manager meanwhile. Only a restore cannot continue with that.
  const isFounded = ({ members }: Survey): boolean => prelude === undefined && members.length > 0;
  const before = await surveyServers(file);
  if (isFounded(before)) return;
  requireBlank(before);
  await installer.install(before.blank);
  const survey = await surveyServers(file);
  if (isFounded(survey)) return;
  requireBlank(survey);
  const first = survey.blank.find(({ role }) => role === 'manager') ?? assert.fail('no manager');
  const setup = installer.setupOf(
    first,
    prelude === undefined ? { pools: file.settings?.addressPools } : {},
  );
  const { host } = first;
  await markUnfinished(first, true);
  await setup.start(first.facts, 'manager', setup.choose(host, firstAddress(host)), { prelude });
  await setup.untilReady('manager', ({ nodeId }) =>
    withRemote({ addresses: [first.address] }, async ({ control }) => {
      const found = readyAt(await nodeById(control, nodeId), 'manager', setup.givenAddress);
      return typeof found === 'object' ? setup.label(control, nodeId, host) : found;
    }),
  );
}
