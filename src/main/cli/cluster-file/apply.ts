/** Makes the servers match the file: plans, asks, changes, and compares again (CFL1). */
import { type StackLock, withStackLock } from '../../../shared/client/deploy/apply/lock.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { listTokens } from '../../../shared/client/tokens.ts';
import type { MemberRow } from '../../../shared/client/nodes/cluster-status.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import { asCommandError, CommandError } from '../command-error.ts';
import { confirm } from '../confirm.ts';
import { withRemote } from '../connection.ts';
import { validTokensText } from '../present/tokens.ts';
import { socketOfContext } from '../remote/selection.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { checkContext, recordContext } from './context.ts';
import type { ClusterFile } from './file.ts';
import {
  checkFounding,
  type FoundingFlags,
  restorePrelude,
  startFirstManager,
} from './founding.ts';
import { type InstallFlags, Installer } from './installer.ts';
import {
  changesText,
  isChange,
  isDifference,
  leftoversText,
  planOf,
  type Verdict,
  verdictOf,
} from './plan.ts';
import type { Change, Item, Session } from './section.ts';
import { programItems } from './servers.ts';
import { findCluster, type Found, type Survey, surveyServers } from './survey.ts';
import { requirePublicKeys } from './tokens.ts';

/** No stack can have this name. */
const LOCK = { stack: 'cluster apply', action: 'deploy', command: 'apply' } as const;

type ApplyFlags = FoundingFlags & InstallFlags & Readonly<Record<'yes' | 'dry-run', boolean>>;

export class Apply {
  readonly #file: ClusterFile;
  readonly #flags: ApplyFlags;
  readonly #terminal: Terminal;
  readonly #installer: Installer;
  readonly #approved: Change[] = [];
  /** What has been changed before the plan of the running cluster. */
  #done: string | undefined;

  constructor(file: ClusterFile, flags: ApplyFlags, terminal: Terminal) {
    this.#file = file;
    this.#flags = flags;
    this.#terminal = terminal;
    this.#installer = new Installer(file, flags, terminal.err);
  }

  /** Resolves with the result of the last comparison. */
  async run(): Promise<Verdict> {
    const { name } = this.#file;
    if (!this.#flags['dry-run']) await requirePublicKeys(this.#file.tokens);
    let survey = await surveyServers(this.#file, this.#terminal.err);
    if (survey.members.length === 0 || this.#flags.restore !== undefined) {
      await this.#found(survey);
      if (this.#flags['dry-run']) return { matches: false, uncompared: [] };
      survey = await surveyServers(this.#file);
    }
    const found = await findCluster(survey, (rows) => this.#reconnectManagers(survey, rows));
    this.#terminal.err(await checkContext(name, found, this.#flags.restore !== undefined));
    const rest = await withRemote(found, (cluster) =>
      this.#converge(
        { cluster, socket: socketOfContext(name), err: this.#terminal.err },
        survey,
        found,
      ),
    );
    this.#terminal.out(leftoversText(rest, name));
    return verdictOf(rest, this.#flags['dry-run']);
  }

  async #found(survey: Survey): Promise<void> {
    const { name, servers } = this.#file;
    const { restore } = this.#flags;
    const prelude = restore === undefined ? undefined : await restorePrelude(this.#file, restore);
    await checkFounding(this.#file, survey, this.#flags);
    // What a restored cluster lacks is known only when it runs.
    const items = await planOf(
      restore === undefined ? this.#file : { name, servers },
      survey,
      this.#installer,
    );
    this.#terminal.out(
      restore === undefined
        ? `Create the empty cluster ${name}:\n`
        : `Restore cluster ${name} from the newest backup in ${restore}, then compare it with the rest of the file:\n`,
    );
    if (restore !== undefined) {
      this.#terminal.err(
        "Warning: the restored cluster sends the original's alerts. " +
          `It sends no heartbeats and accepts no restored token until you run "skein backup resume --context ${name}"\n`,
      );
    }
    if (this.#flags['dry-run']) return this.#terminal.out(changesText(items));
    await this.#approve(items);
    await startFirstManager(this.#file, this.#installer, prelude);
    this.#done = 'the first manager runs';
  }

  /** For a cluster without a leader. It takes no lock, because that needs one (CFL14). */
  async #reconnectManagers(survey: Survey, rows: readonly MemberRow[]): Promise<void> {
    const { name } = this.#file;
    const managerIds = rows.map(({ nodeId }) => nodeId);
    const managers = survey.members.filter(({ identity }) => managerIds.includes(identity.nodeId));
    const addresses = managers.map(({ address }) => address);
    const found = { addresses, managerIds, clusterId: managers[0]?.identity.clusterId };
    await checkContext(name, found, this.#flags.restore !== undefined);
    await this.#installer.check(survey);
    const ports = await this.#installer.ports.ofManagers(survey, rows);
    const opening = ports.find((item) => 'run' in item);
    if (opening !== undefined && !this.#flags['dry-run']) {
      await this.#approve(ports);
      await opening.run();
      this.#done = "the managers' ports were opened";
      return this.#terminal.out(leftoversText(ports, name));
    }
    const items = [...ports, ...programItems(survey, this.#installer)];
    this.#terminal.out(changesText(items) + leftoversText(items, name));
    if (opening !== undefined)
      throw new CommandError(
        'cannot compare the rest of the file: the managers cannot reach each other; apply without --dry-run to open their ports',
      );
  }

  /** Returns the last comparison. */
  async #converge(session: Session, survey: Survey, found: Found): Promise<readonly Item[]> {
    const { cluster, err } = session;
    const onNote = (line: string): void => err(`${line}\n`);
    const plan = (now: Survey): Promise<readonly Item[]> =>
      resuming(cluster, () => planOf(this.#file, now, this.#installer, session), { onNote });
    if (this.#flags.restore !== undefined)
      err(validTokensText(await listTokens(cluster), cluster.clock.nowMs(), this.#file.name));
    const shown = await plan(survey);
    const { create, 'dry-run': isDryRun } = this.#flags;
    const hasWork = !isDryRun && shown.some(isChange);
    if (hasWork) await this.#approve(shown);
    else this.#terminal.out(changesText(shown));
    if (isDryRun) return shown;
    await recordContext(this.#file.name, survey, found, create);
    if (create) err(`The current context is now ${this.#file.name}.\n`);
    if (!hasWork) return shown;
    return withStackLock(cluster, { ...LOCK, onNote }, async (lock) => {
      const items = await plan(await surveyServers(this.#file));
      await this.#approve(items);
      const changes = items.filter(isChange);
      for (const change of changes) await carryOut(change, session, lock);
      if (!changes.some(isDifference)) return items;
      const rest = await plan(await surveyServers(this.#file));
      const undone = rest.filter(isChange).filter(isDifference);
      if (undone.length > 0)
        this.#terminal.out(`Apply again for these changes:\n${changesText(undone)}`);
      return rest;
    });
  }

  /** Asks about the changes that the user has not seen. */
  async #approve(items: readonly Item[]): Promise<void> {
    const isApproved = ({ kind, subject, danger }: Change): boolean =>
      this.#approved.some(
        (each) =>
          each.subject === subject &&
          (danger ?? each.danger) === each.danger &&
          (each.kind !== 'resend' || kind === 'resend'),
      );
    const unseen = items.filter((item) => !isChange(item) || !isApproved(item));
    if (!unseen.some(isChange)) return;
    this.#terminal.out(
      `${this.#approved.length > 0 ? 'Further changes:\n' : ''}${changesText(unseen)}`,
    );
    const outcome = this.#done && `${this.#done}; continue with "skein cluster apply"`;
    await confirm(this.#flags, `This applies the plan to cluster ${this.#file.name}.`, outcome);
    this.#approved.push(...unseen.filter(isChange));
  }
}

async function carryOut(
  { kind, subject, run, hasFailed }: Change,
  session: Session,
  lock: StackLock,
): Promise<void> {
  await resuming(session.cluster, lock.confirm, lock);
  try {
    await run(session);
  } catch (error) {
    const known =
      error instanceof RpcError ? new CommandError(error.message) : asCommandError(error);
    if (known === undefined) throw error;
    const advice = `Stopped at ${subject}. The earlier changes stay; "skein cluster apply" continues from here`;
    throw new CommandError([...known.lines, advice], known.exitCode);
  }
  if (kind !== 'resend' && hasFailed?.() !== true) session.err(`Done: ${subject}\n`);
}
