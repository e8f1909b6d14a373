/** `skein service scale`: sets the number of replicas. */
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { retryingConflicts } from '../../../shared/rpc/errors.ts';
import { withCluster } from '../../cli/connection.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { progressOn } from '../../cli/rollout/progress.ts';
import { waitFlags } from '../../cli/service/flags.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { VALUES } from '../../../shared/spec/values.ts';
import { SyntaxProblem } from '../../../shared/spec/syntax/problem.ts';
import { changeAndWait, timeoutMsOf } from '../../cli/rollout/wait.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { reviewOn } from '../../cli/service/consent.ts';
import { checkUpdate, unchecked } from '../../../shared/client/service-writes.ts';

type ScaleRequest = { readonly reference: string; readonly replicas: string };

function scaleRequestOf(text: string): ScaleRequest {
  const match = /^([^=]+)=(\d+)$/.exec(text);
  if (match === null) {
    throw new CommandError(`"${text}" is not SERVICE=REPLICAS; for example: web=5`, ExitCode.USAGE);
  }
  return { reference: match[1] ?? '', replicas: match[2] ?? '' };
}

export class ServiceScaleCommand extends ClientCommand {
  static override summary = 'Set the number of replicas of services';
  static override usage = 'service scale [FLAGS] SERVICE=REPLICAS...';
  static override examples = ['<%= config.bin %> <%= command.id %> web=5 db=1'];
  static override names = { '...': 'service=value' } as const;
  static override strict = false;
  static override flags = { ...waitFlags, ...yesFlag };

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(ServiceScaleCommand);
    const requests = argv.map((word) => scaleRequestOf(String(word)));
    if (requests.length === 0) {
      throw new CommandError(
        'specify at least one service, e.g. skein service scale web=5',
        ExitCode.USAGE,
      );
    }
    const timeoutMs = timeoutMsOf(flags.timeout);
    await withCluster(flags.socket, async (cluster) => {
      const { control } = cluster;
      const serviceIds: string[] = [];
      // A refusal must come before the first change.
      for (const { reference, replicas } of requests) {
        const stored = await findService(control, reference);
        const review = reviewOn(
          this.terminal,
          flags,
          `scale service ${stored.spec.annotations.name}`,
        );
        await checkUpdate(cluster, stored, { spec: scaled(stored.spec, replicas) }, review);
        serviceIds.push(stored.id);
      }
      const store = () =>
        Array.fromAsync(requests, async ({ reference, replicas }) => {
          const service = await retryingConflicts(async () => {
            const stored = await findService(control, reference);
            return await unchecked.update(cluster, stored, { spec: scaled(stored.spec, replicas) });
          });
          this.print(`${service.spec.annotations.name} scaled to ${replicas}`);
          return service;
        });
      const change = { verb: 'scale', serviceIds, store } as const;
      const progress = progressOn(this.terminal, flags.quiet);
      await changeAndWait(cluster, change, { timeoutMs, progress, isDetached: flags.detach });
    });
  }
}

function scaled(spec: ServiceSpec, replicas: string): ServiceSpec {
  try {
    return VALUES.replicas.set(spec, VALUES.replicas.read(replicas));
  } catch (error) {
    if (error instanceof SyntaxProblem)
      throw new CommandError(`${spec.annotations.name}: ${error.message}`);
    throw error;
  }
}
