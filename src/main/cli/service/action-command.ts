/** The base of `service restart`, `stop` and `start`. */
import { Flags } from '@oclif/core';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { findService } from '../../../shared/client/lookup.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { ServiceActionResponse } from '../../../shared/wire/gen/operator.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { ClientCommand } from '../base-commands/client-command.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { withCluster } from '../connection.ts';
import { progressOn } from '../rollout/progress.ts';
import { changeAndWait, timeoutMsOf, type ChangeWait } from '../rollout/wait.ts';
import { waitFlags } from './flags.ts';
import { checkChange } from '../../../shared/client/consequences/check.ts';
import type { CheckOptions } from '../../../shared/client/service-writes.ts';
import { yesFlag } from '../confirm.ts';
import { reviewOn } from './consent.ts';

export abstract class ServiceActionCommand extends ClientCommand {
  static override names = { '...': 'service' } as const;
  static override strict = false;
  static override flags = {
    ...waitFlags,
    ...yesFlag,
    format: Flags.string({
      description: 'Output format: text, or json (one object per service)',
      options: ['text', 'json'],
      default: 'text',
    }),
  };

  protected abstract readonly verb: 'restart' | 'stop' | 'start';
  /** What the command does to a spec. It throws for a service that the manager would refuse. */
  protected abstract readonly preview: (spec: ServiceSpec) => ServiceSpec;
  protected abstract readonly act: (
    cluster: Cluster,
    id: string,
    options: CheckOptions,
  ) => Promise<ServiceActionResponse>;
  /** The note for a service that was already in the requested state. */
  protected readonly unchanged: string = 'is unchanged';

  /** What else the user should know about a service after the change. */
  protected noteOf?(service: Service): string | undefined;

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(ServiceActionCommand);
    if (argv.length === 0) {
      const text = `specify at least one service, e.g. skein service ${this.verb} web`;
      throw new CommandError(text, ExitCode.USAGE);
    }
    const timeoutMs = timeoutMsOf(flags.timeout);
    await withCluster(flags.socket, async (cluster) => {
      const change = async ({ id }: Service): Promise<Service> => {
        const { service, changed } = await this.act(cluster, id, { acceptsDangers: true });
        const { name } = service.spec.annotations;
        this.print(flags.format === 'json' ? JSON.stringify({ id, name, changed }) : name);
        if (!changed) this.terminal.err(`Service ${name} ${this.unchanged}\n`);
        const note = this.noteOf?.(service);
        if (note !== undefined) this.terminal.err(`${note}\n`);
        return service;
      };
      const named = await this.#checked(cluster, argv.map(String), flags);
      const progress = progressOn(this.terminal, flags.quiet);
      await this.changeAll(cluster, named, change, {
        timeoutMs,
        progress,
        isDetached: flags.detach,
      });
    });
  }

  /** Checks all services before any is changed. */
  async #checked(
    cluster: Cluster,
    references: readonly string[],
    flags: { readonly yes: boolean },
  ): Promise<readonly Service[]> {
    const services = new Map<string, Service>();
    for (const reference of references) {
      const service = await findService(cluster.control, reference);
      this.preview(service.spec);
      services.set(service.id, service);
    }
    const actions = Array.from(services.keys(), (service) => ({ service, verb: this.verb }));
    const review = reviewOn(this.terminal, flags, `${this.verb} ${references.join(', ')}`);
    await review(await checkChange(cluster, { actions }));
    return [...services.values()];
  }

  protected changeAll(
    cluster: Cluster,
    services: readonly Service[],
    change: (service: Service) => Promise<Service>,
    options: ChangeWait,
  ): Promise<void> {
    const verb = this.verb === 'restart' ? 'restart' : 'start';
    const serviceIds = services.map(({ id }) => id);
    const store = () => Array.fromAsync(services, change);
    return changeAndWait(cluster, { verb, serviceIds, store }, options);
  }
}
