/** `skein config create`. */
import { configProblems } from '../../../shared/model/checks/payload-checks.ts';
import type { Problems } from '../../../shared/model/checks/problem.ts';
import { ConfigSpec } from '../../../shared/wire/gen/specs.ts';
import { type NewPayload, PayloadCreateCommand } from '../../cli/base-commands/payload-command.ts';
import type { Control } from '../../../shared/client/cluster.ts';

export class ConfigCreateCommand extends PayloadCreateCommand {
  static override summary = 'Create a config from a file or standard input';
  static override examples = ['<%= config.bin %> <%= command.id %> key ./key.txt'];

  protected override problems(spec: NewPayload): Problems {
    return configProblems(ConfigSpec.create(spec));
  }

  protected override async create(control: Control, spec: NewPayload): Promise<string> {
    return (await control.CreateConfig({ spec })).config?.id ?? '';
  }
}
