/** `skein takeover`: Skein's managers in place of Docker's, and back. */
import { networkInterfaces } from 'node:os';
import { Args, Flags } from '@oclif/core';
import type { Wait } from '../../shared/client/nodes/roles.ts';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../cli/command-error.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import { withCluster } from '../cli/connection.ts';
import { serviceColumns } from '../cli/present/services.ts';
import { tableOf } from '../cli/present/table.ts';
import { serviceRows } from '../../shared/client/lists.ts';
import { equipNotes } from '../cli/takeover/companions.ts';
import { obstacles } from '../cli/takeover/core/obstacles.ts';
import { serviceNotes } from '../cli/takeover/core/service-findings.ts';
import type { EngineSwarm, ManagingEngine } from '../cli/takeover/engine-api.ts';
import { Journey } from '../cli/takeover/journey.ts';
import { looseVolumeNotes } from '../cli/takeover/notes.ts';
import { restartPending } from '../cli/takeover/socket-handover.ts';
import { demoteEngines, untilJoined } from '../cli/takeover/take-over.ts';
import { type Outcome, outcomeOf, workloadOf } from '../cli/takeover/tasks.ts';
import { handBack } from '../cli/takeover/way-back.ts';
import { timeoutMsOf } from '../cli/rollout/wait.ts';
import { untilGone } from './leave.ts';

const SHORT_ID = 12;
/** While an engine manages on the same machine, the usual one is taken. */
const PORT = 2378;

type Common = { readonly socket: string; readonly force: boolean };
type Forward = Common & {
  readonly check: boolean;
  readonly managers?: number | undefined;
};
type Back = Common & { readonly node?: readonly string[] | undefined };

export class TakeoverCommand extends ClientCommand {
  static override summary =
    "Replace a Docker swarm's managers with Skein managers, or hand the swarm back";
  static override description =
    'Checks the swarm for problems that block a takeover, prints the command that starts a ' +
    'Skein manager, waits until the Skein managers have joined and replicated the raft log, ' +
    'and then demotes the Docker Engine managers one at a time. Services that mount the ' +
    "Docker socket are restarted, one at a time, to get Skein's. No other container is " +
    'restarted.\n\n' +
    'You can interrupt the command at any point and run it again to resume. Run it on a host ' +
    'with a Skein manager: it connects to the manager at --socket.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> --check',
    '<%= config.bin %> <%= command.id %> unix:///var/run/docker.sock',
    '<%= config.bin %> <%= command.id %> --back',
  ];

  static override args = {
    engine: Args.string({
      description:
        'Address of a Docker Engine that is a swarm manager, as for "docker -H" (default: the ' +
        'local engine)',
      ignoreStdin: true,
    }),
  };

  static override flags = {
    check: Flags.boolean({
      description: 'Only check whether the swarm can be taken over; change nothing',
    }),
    managers: Flags.integer({
      description:
        'Number of Skein managers to wait for before demoting the engines (default: the ' +
        'number of Docker Engine managers)',
      min: 1,
    }),
    force: Flags.boolean({
      description:
        'Continue even if the checks find problems; with --back, even if tasks would stop',
    }),
    back: Flags.boolean({
      description: 'Hand the swarm back to Docker Engine managers, and remove this node from it',
      exclusive: ['check', 'managers'],
    }),
    node: Flags.string({
      description:
        'With --back, a Docker Engine node to promote; repeatable (default: the former managers)',
      multiple: true,
      multipleNonGreedy: true,
      dependsOn: ['back'],
    }),
    timeout: Flags.string({
      description: 'Maximum time to wait for each step, e.g. 5m; 0 waits indefinitely',
      default: '0',
    }),
  };

  protected override readonly scope = 'host';

  async run(): Promise<void> {
    const { args, flags } = await this.parse(TakeoverCommand);
    const interrupted = new AbortController();
    const onInterrupt = (): void => interrupted.abort();
    process.once('SIGINT', onInterrupt);
    const wait = { timeoutMs: timeoutMsOf(flags.timeout), signal: interrupted.signal };
    try {
      if (flags.back) await this.#back(flags, wait);
      else await this.#takeOver(args.engine, flags, wait);
    } catch (error) {
      if (!interrupted.signal.aborted) throw error;
      const text = 'interrupted; the swarm keeps running. Run the same command again to resume';
      throw new CommandError(text, ExitCode.INTERRUPTED);
    } finally {
      process.off('SIGINT', onInterrupt);
    }
  }

  async #takeOver(address: string | undefined, flags: Forward, wait: Wait): Promise<void> {
    // Loaded where it is needed: it is much.
    const { inspectEngine } = await import('../cli/takeover/engine-api.ts');
    const swarm = await inspectEngine(address);
    if (swarm.state === 'manager') this.#judge(swarm, flags);
    else if (flags.check)
      throw new CommandError(
        'cannot check the swarm: this engine is a worker; give the address of a manager',
      );
    if (flags.check) return;
    const wanted = flags.managers ?? (swarm.state === 'manager' ? swarm.facts.managers.length : 1);
    await untilJoined({
      socketPath: flags.socket,
      clusterId: swarm.state === 'manager' ? swarm.clusterId : undefined,
      wanted,
      wait,
      report: this.#report,
      explain: () => this.#report(howToStart(swarm, wanted, flags.socket)),
    });
    const { result: restartErrors, failure } = await this.#journey(
      flags.socket,
      wait,
      async (journey) => {
        if (!(await journey.nodes()).some(({ id }) => id === swarm.nodeId)) {
          throw new CommandError(
            `cannot take over the swarm: the manager at ${flags.socket} belongs to another ` +
              'cluster; select another manager with --socket',
          );
        }
        await demoteEngines(journey, flags.force);
        this.#report('Skein manages the swarm.');
        return restartPending(journey);
      },
    );
    const notes = await withCluster(flags.socket, async (cluster) => [
      ...(await looseVolumeNotes(cluster.control)),
      ...(await equipNotes(cluster)),
    ]);
    for (const line of notes) this.#report(line);
    if (failure !== undefined) throw stoppedTasksError(failure, 'skein');
    if (restartErrors.length > 0) throw restartError(restartErrors);
  }

  async #back(flags: Back, wait: Wait): Promise<void> {
    const { result, failure } = await this.#journey(flags.socket, wait, (journey) =>
      handBack(journey, flags.node ?? [], flags.force),
    );
    const { others, restartErrors } = result;
    await withCluster(flags.socket, ({ operations }) => operations.Leave({ force: true }));
    await untilGone(flags.socket);
    const rest =
      others.length === 0 ? '' : `; run "skein leave" on ${others.join(', ')} to remove them too`;
    this.#report(`Docker manages the swarm. This node has left it${rest}.`);
    if (failure !== undefined) throw stoppedTasksError(failure, 'docker');
    if (restartErrors.length > 0) throw restartError(restartErrors);
  }

  readonly #report = (line: string): void => this.terminal.err(`${line}\n`);

  /** Runs the steps, then shows the services and reports which tasks ended meanwhile. */
  #journey<T>(
    socket: string,
    wait: Wait,
    walk: (journey: Journey) => Promise<T>,
  ): Promise<Outcome & { readonly result: T }> {
    return withCluster(socket, async (cluster) => {
      const before = await workloadOf(cluster.control);
      const result = await walk(new Journey({ cluster, wait, report: this.#report }));
      await this.#show(cluster);
      const outcome = await outcomeOf(cluster.control, before);
      this.#report(outcome.summary);
      return { ...outcome, result };
    });
  }

  async #show(cluster: Cluster): Promise<void> {
    const { services } = await cluster.control.ListServices({});
    const rows = await serviceRows(cluster, services);
    const columns = serviceColumns((id) => id.slice(0, SHORT_ID));
    this.terminal.out(tableOf(rows, columns, this.terminal.columns));
  }

  /** @throws CommandError that names all that stands in the way */
  #judge({ clusterId, facts }: ManagingEngine, { force }: Forward): void {
    const names = facts.managers.map(({ name, version }) => `${name} (${version})`).join(', ');
    this.#report(`Swarm ${clusterId}, managed by ${names}`);
    const found = obstacles(facts);
    const text = found.map((line) => `  - ${line}`).join('\n');
    for (const line of serviceNotes(facts.services)) this.#report(line);
    if (found.length === 0) this.#report('No problems found.');
    else if (force) this.#report(`Continuing despite these problems:\n${text}`);
    else
      throw new CommandError([
        'cannot take over the swarm; fix these problems or use --force:',
        ...text.split('\n'),
      ]);
  }
}

const stoppedTasksError = (tasks: string, program: 'skein' | 'docker'): CommandError =>
  new CommandError(
    `the managers were replaced, but tasks stopped in the meantime: ${tasks}; see "${program} ` +
      'service ps SERVICE"',
  );

const restartError = (errors: readonly string[]): CommandError =>
  new CommandError([
    'the managers were replaced, but services that mount the Docker socket failed to restart:',
    ...errors.flatMap((error) => error.split('\n')),
  ]);

/** What to type where Skein's managers are to run. */
function howToStart(swarm: EngineSwarm, wanted: number, socket: string): string {
  if (swarm.state !== 'manager') return `Waiting for a Skein manager at ${socket}`;
  const { joinAddress, managerToken } = swarm;
  const host = joinAddress.replace(/:\d+$/, '');
  const here = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  const isHere = here.some(({ address }) => host.replaceAll(/[[\]]/g, '') === address);
  const own = isHere ? host : 'ADDRESS';
  const each =
    wanted === 1 ? 'Start a manager' : `Start ${wanted} managers, each on a different host`;
  return `
${each}, as a system service or in another terminal:

    skein manager --executor none --publish-addr none --listen-remote-api ${own}:${PORT} \\
      --join-addr ${joinAddress} --join-token ${managerToken}

${isHere ? `${own} is this host's address; on other hosts, use their own.` : "Replace ADDRESS with the address at which the swarm's nodes can reach the host."}
This command continues once the managers have joined. You can also stop it and run it again.
`;
}
