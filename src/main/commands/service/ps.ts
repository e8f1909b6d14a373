/** `skein service ps`: lists the tasks of services, and why any of them does not run. */
import { Flags } from '@oclif/core';
import { listFlags } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { PortMesh } from '../../../shared/client/diagnosis/published-ports.ts';
import { findService } from '../../../shared/client/lookup.ts';
import { listMixedImages, mixedImageText } from '../../../shared/client/registries.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { TASK_FILTERS } from '../../cli/flags/task-filters.ts';
import { TasksCommand } from '../../cli/base-commands/tasks-command.ts';
import { scheduleText } from '../../cli/present/schedule.ts';
import { filtersOf } from '../../cli/flags/filters.ts';
import { realEnv } from '../../env.ts';
import { pausedMigrations } from '../../../shared/client/diagnosis/diagnose-update.ts';
import { noteLines, updateNote } from '../../cli/present/diagnoses.ts';
import { diagnoseReach } from '../../../shared/client/diagnosis/diagnose.ts';
import { diagnoseVirtualIps } from '../../../shared/client/diagnosis/diagnose-virtual-ips.ts';
import { leftBehindNotes } from '../../../shared/client/data-notes.ts';
import { serviceConditions } from '../../../shared/client/service-conditions.ts';
import { failingLines } from '../../cli/present/conditions.ts';
import { warningsOf } from '../../cli/present/plan.ts';

export class ServicePsCommand extends TasksCommand {
  static override summary = 'List the tasks of services';
  static override description = `Filters: ${TASK_FILTERS.join(', ')}.`;
  static override usage = 'service ps [FLAGS] SERVICE...';
  static override examples = [
    '<%= config.bin %> <%= command.id %> web',
    '<%= config.bin %> <%= command.id %> --filter desired-state=running web',
  ];
  static override names = { '...': 'service' } as const;
  static override strict = false;
  static override flags = {
    ...listFlags,
    all: Flags.boolean({
      char: 'a',
      description: 'Include tasks that have been shut down (default: true)',
      default: true,
      allowNo: true,
    }),
  };

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(ServicePsCommand);
    if (argv.length === 0) throw new CommandError('specify at least one service', ExitCode.USAGE);
    const filters = filtersOf(flags.filter, TASK_FILTERS);
    await withCluster(flags.socket, async (cluster) => {
      const { control } = cluster;
      const services = await Promise.all(argv.map((word) => findService(control, String(word))));
      const serviceIds = services.map(({ id }) => id);
      const rows = await this.showTasks(control, flags, { filters, serviceIds, all: flags.all });
      const specs = services.map(({ spec }) => spec);
      this.terminal.err(warningsOf(await leftBehindNotes(cluster, specs)));
      for (const mixed of rows.length < 2 ? [] : await listMixedImages(cluster, serviceIds)) {
        const name = services.find(({ id }) => id === mixed.serviceId)?.spec.annotations.name;
        this.terminal.err(printedLines([`${name}: ${mixedImageText(mixed)}`]));
      }
      const [mesh, conditions, migrations] = await Promise.all([
        PortMesh.of(cluster),
        serviceConditions(cluster, { serviceIds }),
        pausedMigrations(control, services),
      ]);
      for (const service of services) {
        const unreached = diagnoseReach(service, rows, mesh);
        this.terminal.err(noteLines(unreached));
        this.terminal.err(failingLines(conditions?.get(service.id), unreached));
        this.terminal.err(noteLines(diagnoseVirtualIps(service, rows)));
        this.terminal.err(updateNote(service, migrations.has(service.id)));
        this.terminal.err(scheduleText(service, realEnv.nowMs()));
      }
    });
  }
}
