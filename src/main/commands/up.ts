/** `skein up`: a cluster on this machine, as a file says. */
import { Args, Command, Flags } from '@oclif/core';
import { printedLines } from '../../shared/kit/message-lines.ts';
import { labelNode } from '../cli/up/node-labels.ts';
import type { DesiredCluster } from '../../shared/stack/cluster-file.ts';
import { problemLines } from '../../shared/stack/problems.ts';
import { asCommandError, CommandError, ExitCode } from '../cli/command-error.ts';
import type { Cluster, Control } from '../../shared/client/cluster.ts';
import { withCluster } from '../cli/connection.ts';
import { buildFlags, scopeOf } from '../cli/images/flags.ts';
import { nodeFlags } from '../cli/flags/node-flags.ts';
import { nodeColumns } from '../cli/present/nodes.ts';
import { nodesInOrder } from '../../shared/client/text/node-text.ts';
import { serviceColumns } from '../cli/present/services.ts';
import { tableOf } from '../cli/present/table.ts';
import { type Progress, progressOn } from '../cli/rollout/progress.ts';
import { waitFlags } from '../cli/service/flags.ts';
import { givenIn, localContextFlag, requireLocal } from '../cli/remote/selection.ts';
import { processTerminal, type Terminal } from '../cli/terminal/terminal.ts';
import { addressLines } from '../cli/up/addresses.ts';
import { bringUp, type BroughtUp } from '../cli/up/bring-up.ts';
import { clusterFiles, desiredCluster } from '../cli/up/cluster-files.ts';
import { commandName, launcherOf } from '../cli/up/launcher.ts';
import { LocalCluster } from '../cli/up/local-cluster.ts';
import { NodeFailures } from '../cli/up/node-failures.ts';
import { poll } from '../cli/up/processes.ts';
import { RpcError } from '../../shared/rpc/errors.ts';
import { shellQuote } from '../../shared/kit/shell-quote.ts';
import { realEnv } from '../env.ts';
import { timeoutMsOf } from '../cli/rollout/wait.ts';
import { serviceRows } from '../../shared/client/lists.ts';
import { followActivity } from '../../shared/client/rollout/activity.ts';
import { routeAddresses } from '../cli/https/addresses.ts';

const SHORT_ID = 12;
const WATCH_PERIOD_MS = 500;
/** A terminal and npm both pass Ctrl-C on: that is one wish, not two. */
const SAME_SIGNAL_MS = 1000;

export const fileArgument = {
  file: Args.string({
    description:
      'Compose file or cluster file (default: cluster.yaml or compose.yaml in the current directory)',
    ignoreStdin: true,
  }),
};

export const stateDirFlag = Flags.string({
  char: 'd',
  description: 'Directory for the cluster state (default: .skein/NAME next to the file)',
});

/** @throws CommandError for `-d` as Compose's users type it, alone or before the file */
function refuseComposeFlag(argv: readonly string[]): void {
  const at = argv.indexOf('-d');
  const file = argv[at + 1] ?? '';
  if (at === -1 || (file !== '' && !/\.ya?ml$/i.test(file))) return;
  const right = `skein up --detach ${file}`.trimEnd();
  throw new CommandError(
    '-d is short for --state-dir and takes a directory; to run the cluster in the background, ' +
      `use: ${right}`,
    ExitCode.USAGE,
  );
}

const short = (id: string): string => id.slice(0, SHORT_ID);

type Up = Pick<BroughtUp, 'services' | 'missing'> & {
  /** The lines that say where the services are found. */
  readonly addresses: string;
};

export class UpCommand extends Command {
  static override summary = 'Run a local cluster from a Compose file or cluster file';
  static override description =
    'Starts a manager and workers on this host, deploys the file, and waits until all ' +
    'services have converged. Ctrl-C stops the cluster. If the cluster is already running, ' +
    'the command starts any node that has exited, and deploys the file.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> examples/hello.yaml',
    '<%= config.bin %> <%= command.id %> --detach --executor process',
  ];

  static override args = fileArgument;
  static override flags = {
    detach: Flags.boolean({
      description: 'Leave the cluster running in the background; stop it with "skein down"',
    }),
    timeout: waitFlags.timeout,
    executor: Flags.string({
      description:
        'Task executor for all nodes: docker, process, simulated, or auto for processes if there is no Docker ' +
        "(default: the file's setting, or docker for a new node)",
    }),
    'engine-addr': nodeFlags['engine-addr'],
    'state-dir': stateDirFlag,
    ...buildFlags,
    ...localContextFlag,
    quiet: waitFlags.quiet,
  };

  terminal: Terminal = processTerminal();

  async run(): Promise<void> {
    refuseComposeFlag(this.argv);
    const { args, flags, raw } = await this.parse(UpCommand);
    const executor = flags.executor;
    if (executor !== undefined && !/^(auto|docker|process|simulated)$/.test(executor)) {
      throw new CommandError(
        `--executor ${executor}: expected auto, docker, process or simulated`,
        ExitCode.USAGE,
      );
    }
    const timeoutMs = timeoutMsOf(flags.timeout);
    const files = await clusterFiles(args.file, flags['state-dir']);
    const desired = desiredCluster(files, scopeOf(flags));
    const given = { ...givenIn(raw), ofFile: desired.context };
    await requireLocal('up', given, 'To deploy there, use "skein stack deploy"');
    for (const line of problemLines(desired.notes)) this.terminal.err(`${line}\n`);
    if (files.kind === 'cluster') this.terminal.err(hintFor(files.path));
    const interrupt = new AbortController();
    const hurry = new AbortController();
    let firstMs: number | undefined;
    const onSignal = (): void => {
      const nowMs = realEnv.nowMs();
      firstMs ??= nowMs;
      if (nowMs - firstMs > SAME_SIGNAL_MS) hurry.abort();
      interrupt.abort();
    };
    for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, onSignal);
    const cluster = await LocalCluster.open({
      files,
      entry: launcherOf(this.config.root),
      desired,
      engineAddress: flags['engine-addr'],
      executor,
      emit: (line) => this.terminal.err(`${line}\n`),
      signal: interrupt.signal,
    });
    const stays = flags.detach || cluster.wasRunning;
    let isUp = false;
    try {
      const up = await this.#bringUp(cluster, {
        desired,
        flags,
        engineAddress: flags['engine-addr'],
        timeoutMs,
        isQuiet: flags.quiet,
        signal: interrupt.signal,
      });
      this.terminal.out(this.#nextSteps(cluster, { file: files.path, stays, up }));
      isUp = true;
      const missing = missingLines(up);
      if (stays && missing.length > 0) throw new CommandError(missing);
      this.terminal.err(printedLines(missing));
      if (!stays) await this.#hold(cluster, flags.quiet, interrupt.signal);
    } catch (error) {
      if (!interrupt.signal.aborted) throw explained(error, cluster, stays);
      if (stays)
        throw new CommandError('interrupted; the cluster keeps running', ExitCode.INTERRUPTED);
      if (!isUp) throw new CommandError('interrupted', ExitCode.INTERRUPTED);
    } finally {
      if (!stays) await this.#stop(cluster, hurry.signal);
      for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.off(name, onSignal);
    }
  }

  async #bringUp(
    cluster: LocalCluster,
    options: Omit<Parameters<typeof bringUp>[1], 'terminal'>,
  ): Promise<Up> {
    await cluster.start();
    return withCluster(cluster.socket, async (clients) => {
      const { control } = clients;
      await labelWorkers(control, options.desired);
      const brought = await bringUp(clients, { ...options, terminal: this.terminal });
      this.terminal.out(await this.#view(clients));
      const { services } = await control.ListServices({});
      const ours = new Set(brought.services.map(({ id }) => id));
      const own = services.filter(({ id }) => ours.has(id));
      const routes = await routeAddresses(
        clients,
        own,
        { detach: false, quiet: false },
        this.terminal,
      );
      if (routes.notes !== '') this.terminal.err(routes.notes);
      const addresses = addressLines(own, routes.links);
      return { addresses, services: brought.services, missing: brought.missing };
    });
  }

  async #view(clients: Cluster): Promise<string> {
    const { control } = clients;
    const { nodes } = await control.ListNodes({});
    const { services } = await control.ListServices({});
    const rows = await serviceRows(clients, services);
    const { columns } = this.terminal;
    return `\n${tableOf(nodesInOrder(nodes), nodeColumns(short), columns)}\n${tableOf(rows, serviceColumns(short), columns)}`;
  }

  #nextSteps(cluster: LocalCluster, options: { file: string; stays: boolean; up: Up }): string {
    const { file, stays, up } = options;
    const { addresses } = up;
    const skein = commandName(launcherOf(this.config.root));
    const name = up.services[0]?.name ?? 'NAME';
    const steps = [
      `export SKEIN_SOCKET=${cluster.socket}`,
      `${skein} console     # opens the web console`,
      `${skein} service ls`,
      `${skein} service ps ${name}`,
      `${skein} service logs --follow ${name}`,
      ...(stays ? [`${skein} down ${file}`] : []),
    ];
    const where = stays ? '' : ', in another terminal';
    const end = stays ? '' : `\n${experimentLine(cluster)}Press Ctrl-C here to stop the cluster.\n`;
    return `\nThe cluster is running. Next${where}:\n\n${steps.map((step) => `    ${step}\n`).join('')}${end}${addresses === '' ? '' : `\n${addresses}`}`;
  }

  /** Shows what becomes of the services and nodes, until a signal or the end of the manager. */
  async #hold(cluster: LocalCluster, isQuiet: boolean, signal: AbortSignal): Promise<void> {
    await withCluster(cluster.socket, async (clients) => {
      const shown = progressOn(this.terminal, isQuiet);
      const over = new AbortController();
      const until = AbortSignal.any([signal, over.signal]);
      const showServices = async (): Promise<void> => {
        for await (const { service, progress } of followActivity(clients, until))
          shown.update(service, progress);
      };
      const both = [showServices(), this.#watchNodes(cluster, clients, shown, until)];
      try {
        await Promise.race(both);
      } finally {
        over.abort();
        await Promise.allSettled(both);
        shown.end();
      }
    });
  }

  /** @throws CommandError when the manager has exited, because it serves the published ports */
  async #watchNodes(
    cluster: LocalCluster,
    { control }: Cluster,
    shown: Progress,
    signal: AbortSignal,
  ): Promise<void> {
    const skein = commandName(launcherOf(this.config.root));
    const failures = new NodeFailures({
      control,
      skein,
      restart: [skein, 'up', ...this.argv.map(shellQuote)].join(' '),
      logFileOf: (name) => cluster.logFileOf(name),
    });
    const isStopped = async (): Promise<true | undefined> => {
      const nodes = await cluster.survey();
      if (nodes === undefined) return undefined;
      if (nodes.manager === 'stopped') return true;
      if (nodes.manager === 'exited')
        throw new CommandError(`manager exited unexpectedly; see ${cluster.logFileOf('manager')}`);
      try {
        const lines = await failures.observe(nodes);
        if (lines.length > 0) shown.note(printedLines(lines));
      } catch (error) {
        // The next round asks again, or finds that the manager has exited.
        if (!(error instanceof RpcError)) throw error;
      }
      return undefined;
    };
    await poll(isStopped, {
      timeoutMs: Number.POSITIVE_INFINITY,
      periodMs: WATCH_PERIOD_MS,
      signal,
    });
  }

  async #stop(cluster: LocalCluster, hurry: AbortSignal): Promise<void> {
    this.terminal.err('\nstopping: tasks first, then workers, then the manager\n');
    await cluster.stop(hurry);
    this.terminal.err('stopped\n');
  }
}

/** Empty if no other worker node could take over. */
const experimentLine = ({ workers: [first, second] }: LocalCluster): string =>
  first === undefined || second === undefined
    ? ''
    : `To see a failure and its repair, kill ${first.name} and watch this terminal: kill -9 ${first.pid}\n`;

/** A cluster file goes on working; others than Skein read the other kind. */
const hintFor = (path: string): string =>
  `${path} is a cluster file; to convert it to a Compose file, run: skein stack config -c ` +
  `${path} > compose.yaml\n`;

/** The services that are not running, and why; empty if all are. */
const missingLines = ({ missing }: Up): readonly string[] =>
  missing.length === 0 ? [] : ['some services are not running:', ...missing];

async function labelWorkers(control: Control, { workers }: DesiredCluster): Promise<void> {
  const { nodes } = await control.ListNodes({});
  for (const { name, labels } of workers) {
    const node = nodes.find(({ description }) => description?.hostname === name);
    if (node !== undefined) await labelNode(control, node.id, labels);
  }
}

/** With what to do, where the reason is a known one. */
function explained(thrown: unknown, cluster: LocalCluster, stays: boolean): unknown {
  const error = asCommandError(thrown);
  if (error === undefined) return thrown;
  const hints: string[] = [];
  if (/no such image|pull|manifest|registry|repository does not exist/i.test(error.message)) {
    hints.push(
      'The Docker Engine does not have the image and cannot pull it. Run "docker login" for a ' +
        'private image, fetch it with "docker pull" or "docker load", or run the file without ' +
        'containers: skein up --executor process',
    );
  }
  if (stays)
    hints.push(`The cluster is still running; connect to it with SKEIN_SOCKET=${cluster.socket}`);
  return hints.length === 0 ? error : new CommandError([...error.lines, ...hints], error.exitCode);
}
