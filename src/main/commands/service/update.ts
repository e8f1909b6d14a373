/** `skein service update`: changes a service, and waits until it has converged. */
import { argument } from '../../cli/flags/arguments.ts';
import type { Warning } from '../../../shared/client/consequences/check.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { progressOn } from '../../cli/rollout/progress.ts';
import { containerOf, withContainer, withPlacement, withTask } from '../../../shared/spec/edit.ts';
import { unpinned } from '../../../shared/spec/image-names.ts';
import { environmentFilesOf } from '../../cli/service/environment-files.ts';
import { updateFlags, waitFlags } from '../../cli/service/flags.ts';
import { withDigest } from '../../../shared/client/image-digests.ts';
import { withHostEngine } from '../../cli/service/image-digests.ts';
import { networksByName } from '../../cli/service/network-flags.ts';
import { withNetworkNames, withReferences } from '../../../shared/client/references.ts';
import { withLogin } from '../../cli/service/registry-auth.ts';
import { updatedSpec } from '../../cli/service/spec-of-flags.ts';
import { shellWords } from '../../../shared/spec/syntax/words.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { reviewOn } from '../../cli/service/consent.ts';
import { changeAndWait, NotConverged, timeoutMsOf } from '../../cli/rollout/wait.ts';
import { linesOnceOn, warningsOf } from '../../cli/present/plan.ts';
import {
  protectionCheck,
  rollbackWarnings,
  undoneWarnings,
} from '../../../shared/client/deploy/apply/protection.ts';
import { deployWarnings } from '../../../shared/client/deploy/warnings/warnings.ts';
import { listedImage } from '../../cli/images/listed-image.ts';
import { updateService, withLatestService } from '../../../shared/client/service-writes.ts';
import { knownRisks } from '../../../shared/client/data-notes.ts';

export class ServiceUpdateCommand extends ClientCommand {
  static override summary = 'Update a service';
  static override description =
    'Prints the service ID, then waits until the update has converged. A setting keeps its ' +
    'current value unless you give its flag; the defaults shown are those of a new service.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> --image nginx:1.28 web',
    '<%= config.bin %> <%= command.id %> --env-add LEVEL=debug --publish-rm 80 web',
    '<%= config.bin %> <%= command.id %> --rollback web',
  ];

  static override names = {
    service: 'service',
    '--depends-on': 'service',
    '--depends-on-add': 'service',
    '--depends-on-rm': 'service',
    '--network': 'network',
    '--network-add': 'network',
    '--network-rm': 'network',
    '--secret': 'mounted secret',
    '--secret-add': 'mounted secret',
    '--secret-rm': 'secret',
    '--config': 'mounted config',
    '--config-add': 'mounted config',
    '--config-rm': 'config',
  } as const;
  static override args = {
    service: argument('Name or ID of the service'),
  };
  static override flags = { ...updateFlags, ...waitFlags, ...yesFlag };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(ServiceUpdateCommand);
    if (flags.rollback) refuseChanges(flags);
    const timeoutMs = timeoutMsOf(flags.timeout);
    const environmentFiles = environmentFilesOf(flags['env-file']);
    await withCluster(flags.socket, async (cluster) => {
      const { control } = cluster;
      const first = await findService(control, args.service);
      const { id } = first;
      if (flags.image !== undefined) flags.image = await listedImage(cluster, flags.image);
      const warnOnce = linesOnceOn(this.terminal);
      const action = `${flags.rollback ? 'roll back' : 'update'} service ${first.spec.annotations.name}`;
      const review = reviewOn(this.terminal, flags, action);
      const withFlags = async (stored: ServiceSpec): Promise<ServiceSpec> => {
        let spec = updatedSpec(
          await withNetworkNames(control, stored),
          await networksByName(control, flags),
          environmentFiles,
        );
        if (flags.args !== undefined) spec = withContainer(spec, { args: shellWords(flags.args) });
        const which = flags['resolve-image'];
        const image = flags.image ?? (which === 'always' ? tagOf(spec) : undefined);
        if (image !== undefined) {
          const candidate = { spec: withImage(spec, image), stored, isNamed: true };
          spec = await withDigest(
            control,
            candidate,
            withHostEngine({
              which,
              registries: cluster.registries,
              warn: warnOnce,
            }),
          );
        }
        if (flags['with-registry-auth']) spec = withLogin(spec, warnOnce);
        if (flags.force) spec = withTask(spec, { forceUpdate: spec.task.forceUpdate + 1 });
        return await withReferences(control, spec);
      };
      const warn = (found: readonly Warning[]): void => this.terminal.err(warningsOf(found));
      const write = async (service: Service) => {
        const spec = await withFlags(service.spec);
        if (!flags.rollback && deepEqual(spec, service.spec))
          throw new CommandError('no changes detected');
        const next = flags.rollback ? (service.previousSpec ?? spec) : spec;
        const known = await knownRisks(cluster, [next]);
        const checkProtection = await protectionCheck(cluster, [next]);
        const update = { spec, rollback: flags.rollback };
        const stored = await updateService(cluster, service, update, review);
        const warnings = deployWarnings(cluster, { services: [spec] });
        return { service, stored, spec, next, known, checkProtection, warnings };
      };
      let written: Awaited<ReturnType<typeof write>> | undefined;
      const store = async () => {
        written = await withLatestService(cluster, first, flags, write);
        const { service, stored, spec, next, warnings } = written;
        this.print(id);
        if (flags.rollback) warn(rollbackWarnings([service.spec], [next]));
        warn(await warnings.ofRoutes());
        if (!deepEqual(spec.endpoint, service.spec.endpoint)) warn(await warnings.afterApply([id]));
        return [stored];
      };
      const verb = flags.rollback ? 'rollback' : flags.force ? 'restart' : 'update';
      const progress = progressOn(this.terminal, flags.quiet);
      const options = { timeoutMs, progress, isDetached: flags.detach };
      try {
        await changeAndWait(cluster, { verb, serviceIds: [id], store }, options);
      } catch (error) {
        if (written && error instanceof NotConverged)
          warn(await undoneWarnings(cluster, [written.next]));
        throw error;
      }
      if (written && !flags.rollback) warn(await written.warnings.afterRollout(written.known));
      if (!flags.detach) await written?.checkProtection();
    });
  }
}

const isChange = (name: string): boolean => name !== 'rollback' && name !== 'with-registry-auth';

/** A rollback restores the previous spec, and would silently ignore other flags. */
function refuseChanges(flags: Readonly<Record<string, unknown>>): void {
  const given = Object.keys(updateFlags).filter(
    (name) => isChange(name) && flags[name] !== undefined,
  );
  if (given.length === 0) return;
  const names = given.map((name) => `--${name}`).join(', ');
  throw new CommandError(
    `--rollback cannot be combined with other changes; remove ${names}`,
    ExitCode.USAGE,
  );
}

const tagOf = (spec: ServiceSpec): string => unpinned(containerOf(spec).image);

/** The platforms that were stored with a digest do not apply to another image. */
function withImage(spec: ServiceSpec, image: string): ServiceSpec {
  const old = containerOf(spec).image;
  if (image === old) return spec;
  const changed = withContainer(spec, { image });
  const hasPlatforms = old.includes('@') && (spec.task.placement?.platforms.length ?? 0) > 0;
  return hasPlatforms ? withPlacement(changed, { platforms: [] }) : changed;
}
