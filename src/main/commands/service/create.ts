/** `skein service create`: creates a service, and waits until it runs. */
import { splitAtArgument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { reviewOn } from '../../cli/service/consent.ts';
import { withCluster } from '../../cli/connection.ts';
import { progressOn } from '../../cli/rollout/progress.ts';
import { environmentFilesOf } from '../../cli/service/environment-files.ts';
import { createFlags, waitFlags } from '../../cli/service/flags.ts';
import { withDigest } from '../../../shared/client/image-digests.ts';
import { withHostEngine } from '../../cli/service/image-digests.ts';
import { withReferences } from '../../../shared/client/references.ts';
import { withLogin } from '../../cli/service/registry-auth.ts';
import { refuseCommandless } from '../../../shared/client/runnable.ts';
import { createdSpec } from '../../cli/service/spec-of-flags.ts';
import { timeoutMsOf, waitForServices } from '../../cli/rollout/wait.ts';
import { realEnv } from '../../env.ts';
import { protectionCheck } from '../../../shared/client/deploy/apply/protection.ts';
import { deployWarnings } from '../../../shared/client/deploy/warnings/warnings.ts';
import { warningsOf } from '../../cli/present/plan.ts';
import { createService } from '../../../shared/client/service-writes.ts';
import { type Warning, warningsAmong } from '../../../shared/client/consequences/check.ts';

const SUFFIX_LETTERS = 5;

/** A default service name, such as `busybox-k3v9a` for `docker.io/library/busybox:1.36`. */
function nameFor(image: string): string {
  const last = image.split('/').at(-1) ?? image;
  const base = last.split(/[:@]/)[0]?.replaceAll(/[^A-Za-z0-9_-]/g, '') ?? '';
  return `${base === '' ? 'service' : base}-${realEnv.newId().slice(0, SUFFIX_LETTERS)}`;
}

export class ServiceCreateCommand extends ClientCommand {
  static override summary = 'Create a service';
  static override description =
    'Prints the service ID, then waits until the service has converged. If a task cannot run, ' +
    "the command fails with the task's error. Put flags before IMAGE: everything after IMAGE " +
    'is passed to the container.';

  static override usage = 'service create [FLAGS] IMAGE [ARGUMENT...]';
  static override examples = [
    '<%= config.bin %> <%= command.id %> --name web --replicas 3 --publish 8080:80 nginx:1.27',
    '<%= config.bin %> <%= command.id %> --name hello busybox sh -c "while true; do date; sleep 5; done"',
  ];

  static override names = {
    '--depends-on': 'service',
    '--network': 'network',
    '--secret': 'mounted secret',
    '--config': 'mounted config',
  } as const;
  static override strict = false;
  static override flags = { ...createFlags, ...waitFlags, ...yesFlag };

  async run(): Promise<void> {
    const { baseFlags, flags: own } = ServiceCreateCommand;
    const { own: flagWords, words } = splitAtArgument(this.argv, { ...baseFlags, ...own });
    const { flags } = await this.parse(ServiceCreateCommand, flagWords);
    const [image, ...args] = words;
    if (image === undefined)
      throw new CommandError(
        'missing image; usage: skein service create [FLAGS] IMAGE [ARGUMENT...]',
        ExitCode.USAGE,
      );
    const described = createdSpec(flags, {
      name: flags.name ?? nameFor(image),
      image,
      args,
      environmentFiles: environmentFilesOf(flags['env-file']),
    });
    const warn = (text: string): void => this.terminal.err(text);
    const spec = flags['with-registry-auth'] ? withLogin(described, warn) : described;
    const timeoutMs = timeoutMsOf(flags.timeout);
    await withCluster(flags.socket, async (cluster) => {
      const { control } = cluster;
      await refuseCommandless(control, [spec]);
      const options = { which: flags['resolve-image'], registries: cluster.registries, warn };
      const pinned = await withDigest(
        control,
        { spec, stored: undefined },
        withHostEngine(options),
      );
      const checkProtection = await protectionCheck(cluster, [spec]);
      const review = reviewOn(this.terminal, flags, `create service ${spec.annotations.name}`);
      let known: readonly Warning[] = [];
      const { id } = await createService(
        cluster,
        await withReferences(control, pinned),
        (found) => {
          known = warningsAmong(found);
          return review(found);
        },
      );
      this.print(id);
      const warnings = deployWarnings(cluster, { services: [spec] });
      this.terminal.err(warningsOf(await warnings.ofRoutes()));
      this.terminal.err(warningsOf(await warnings.afterApply([id])));
      if (flags.detach) return;
      const progress = progressOn(this.terminal, flags.quiet);
      await waitForServices(cluster, [{ id, name: spec.annotations.name }], {
        timeoutMs,
        progress,
      });
      this.terminal.err(warningsOf(await warnings.afterRollout(known)));
      await checkProtection();
    });
  }
}
